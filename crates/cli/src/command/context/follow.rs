//! Keeps the addresses of a saved context current as replicas join, move and leave.

use std::fs::File;
use std::time::SystemTime;

use futures_util::StreamExt as _;
use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use stint_client::v0::GetClusterStatusResponse;
use stint_console::args::Global;
use stint_console::connect::client_builder;
use stint_console::contexts::{self, split_scheme};
use stint_console::runtime::block_on;

use crate::limits::{CONTEXT_CHECK_INTERVAL, CONTEXT_CHECK_TIMEOUT};
use crate::print;

/// Updates the context that a command has just used, unless that was done a moment ago.
pub fn after_command(global: &Global) {
    if followed_context(global).is_none() || start_check().is_none() {
        return;
    }
    drop(block_on(async {
        let mut answers: FuturesUnordered<_> =
            global.address.iter().map(|address| status_at(global, address)).collect();
        while let Some(answer) = answers.next().await {
            if let Some(status) = answer.filter(|status| !status.leader.is_empty()) {
                return update(global, &status).await;
            }
        }
    }));
}

/// Returns the context that provided the addresses, unless the token came from a pipe, which cannot be read again.
fn followed_context(global: &Global) -> Option<&String> {
    let has_token = global.token_file.as_ref().is_none_or(|file| file.is_file());
    global.address_context.as_ref().filter(|_| has_token)
}

/// Records a check in the file's modification time. Returns `None` if none is due, or the file is read-only.
fn start_check() -> Option<()> {
    let file = File::options().append(true).open(contexts::file().ok()?).ok()?;
    let age = file.metadata().ok()?.modified().ok()?.elapsed();
    if age.is_ok_and(|age| age < CONTEXT_CHECK_INTERVAL) {
        return None;
    }
    file.set_modified(SystemTime::now()).ok()
}

/// Gives the context that provided the addresses, if any, the members in `status`. A failure is only reported.
pub(crate) async fn update(global: &Global, status: &GetClusterStatusResponse) {
    let Some(name) = followed_context(global) else { return };
    let Some(addresses) = current_addresses(global, status).await else { return };
    if addresses == global.address {
        return;
    }
    let saved = contexts::edit(|all, _| {
        // Another command may have replaced the context since it was read.
        let unchanged = all.contexts.get_mut(name).filter(|one| one.addresses == global.address);
        if let Some(context) = unchanged {
            context.addresses = addresses;
        }
        Ok(())
    });
    if let Err(error) = saved {
        print::note(&format!("cannot update the addresses of the context {name}: {error:#}"));
    }
}

/// Returns the members' addresses, and the other saved ones that still answer. Returns `None` if no saved address is a
/// member's: they are probably load balancers or tunnels, and the replicas may not be directly reachable.
async fn current_addresses(
    global: &Global,
    status: &GetClusterStatusResponse,
) -> Option<Vec<String>> {
    let members = || status.members.iter().map(|member| member.client_address.as_str());
    let is_member = |address: &str| members().any(|member| member == split_scheme(address).1);
    let (scheme, _) = split_scheme(global.address.iter().find(|address| is_member(address))?);
    // A replica without a leader may have outdated members.
    let keeps_all = status.leader.is_empty();
    let kept = global.address.iter().map(async |address| {
        let is_kept = keeps_all || is_member(address) || status_at(global, address).await.is_some();
        is_kept.then(|| address.clone())
    });
    let is_new = |member: &&str| global.address.iter().all(|it| split_scheme(it).1 != *member);
    let new = members().filter(is_new).map(|member| format!("{scheme}{member}"));
    Some(join_all(kept).await.into_iter().flatten().chain(new).collect())
}

async fn status_at(global: &Global, address: &str) -> Option<GetClusterStatusResponse> {
    let (ca, token) = (global.ca.as_deref(), global.token().ok()?);
    let builder =
        client_builder(&[address.to_owned()], ca, token.as_deref(), Some(CONTEXT_CHECK_TIMEOUT));
    builder.absence(std::time::Duration::ZERO).build().ok()?.cluster_status().await.ok()
}
