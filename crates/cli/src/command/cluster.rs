//! `stint cluster`.

mod reset_time;

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::bail;
use futures_util::future::join_all;
use stint_client::v0::GetClusterStatusResponse;
use stint_console::args::Global;
use stint_console::args::cluster::Command;
use stint_console::connect::POLL_INTERVAL;
use stint_console::exit::Exit;
use tokio::time::Instant;

use super::{Caller, ReplicaChecks, client, context, drill, ids};
use crate::print::{self, ClusterView};

/// Timeout for the other replicas once one has responded.
const OTHERS_TIMEOUT: Duration = Duration::from_secs(2);

pub(crate) async fn run(
    global: &Global,
    caller: &Caller,
    command: Command,
    checks: ReplicaChecks,
) -> anyhow::Result<Exit> {
    match command {
        Command::Status { strict } => {
            let view = gather_status(caller).await?;
            context::follow::update(global, &view.status).await;
            let issues = &view.status.current_issues;
            let exit =
                if issues.iter().any(|it| it.critical || strict) || view.status.leader.is_empty() {
                    Exit::Failed
                } else {
                    Exit::Done
                };
            return super::status::keep_exit(caller.printer.cluster(&view), exit);
        }
        Command::Drill(args) => return Box::pin(drill::run(global, caller, *args)).await,
        Command::Statistics { since } => {
            caller.printer.statistics(&caller.client.statistics(Some(since)).await?)?;
        }
        Command::Invite { expires_in } => {
            caller.printer.invitation(&caller.client.invite_replica(&expires_in).await?)?;
        }
        Command::Invitations => {
            caller.printer.invitations(&caller.client.list_invitations().await?)?;
        }
        Command::RevokeInvitation { id } => {
            caller.client.revoke_invitation(id.trim()).await?;
            caller.printer.done(&format!("revoked invitation {id}"));
        }
        Command::Authority => {
            let authority = caller.client.authority().await?;
            if authority.certificates.is_empty() {
                bail!("this cluster does not manage its own certificates");
            }
            caller.printer.authority(&authority)?;
        }
        Command::RotateAuthority { wait } => return rotate_authority(caller, wait).await,
        Command::ResetTime { yes } => return reset_time::run(caller, yes).await,
        Command::Remove { id, force } => {
            let id = ids::worker(&id);
            if force {
                caller.client.force_remove_replica(&id).await?;
            } else {
                super::worker::remove_replica(caller, &id).await?;
            }
            caller.printer.done(&format!("removed replica {id}"));
            warn_of_even_voters(caller, checks).await;
        }
        Command::TransferLeader { id } => {
            let id = ids::worker(&id);
            caller.client.transfer_leader(&id).await?;
            caller.printer.done(&format!("replica {id} is now the leader"));
        }
        Command::Create(_) | Command::Join(_) | Command::Readdress(_) => {
            unreachable!("handled without a cluster client")
        }
    }
    Ok(Exit::Done)
}

async fn rotate_authority(caller: &Caller, wait: bool) -> anyhow::Result<Exit> {
    let started = caller.client.rotate_authority().await?;
    if !wait {
        caller
            .printer
            .done("the rotation has started; `stint cluster authority` shows its progress");
        return Ok(Exit::Done);
    }
    let end = caller.wait_timeout.map(|timeout| Instant::now() + timeout);
    let mut current = started.clone();
    // Another replica may answer before it has received the new authority.
    while current.is_rotating || (started.is_rotating && current.fingerprint == started.fingerprint)
    {
        if end.is_some_and(|end| Instant::now() >= end) {
            print::note(
                "the rotation continues; `stint cluster status` shows what it is waiting for",
            );
            return Ok(Exit::TimedOut);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
        current = caller.client.authority().await?;
    }
    caller.printer.done(&format!(
        "the authority is now {}; update the clients' copies with: stint cluster authority",
        current.fingerprint
    ));
    Ok(Exit::Done)
}

/// Warns if the cluster now has an even number of voters.
async fn warn_of_even_voters(caller: &Caller, checks: ReplicaChecks) {
    if let Ok(status) = caller.client.cluster_status().await {
        let voters = status.members.iter().filter(|member| member.is_voter).count();
        if let Some(warning) = (checks.even_voters_warning)(voters) {
            print::note(&warning);
        }
    }
}

/// Gets the status from one replica, then from every member that it lists.
pub(super) async fn gather_status(caller: &Caller) -> Result<ClusterView, stint_client::Error> {
    let status = caller.client.cluster_status().await?;
    let others = status.members.iter().filter(|member| member.id != status.replica);
    let requests = join_all(others.map(|member| replica_status(caller, &member.client_address)));
    let workers = tokio::time::timeout(OTHERS_TIMEOUT, caller.client.list_workers());
    let (responses, workers) = tokio::join!(requests, workers);
    // A member that was repaired leads another cluster, which does not list the first replica.
    let is_same_cluster = |it: &GetClusterStatusResponse| {
        let is_other_leader = it.leader == it.replica && it.leader != status.leader;
        !is_other_leader || it.members.iter().any(|member| member.id == status.replica)
    };
    let mut own: BTreeMap<_, _> = responses
        .into_iter()
        .flatten()
        .filter(is_same_cluster)
        .map(|response| (response.replica.clone(), response))
        .collect();
    own.insert(status.replica.clone(), status.clone());
    // Only the leader knows which replicas are reachable and how far they lag.
    // It is found even if the first replica is cut off from it.
    let leaders = own.values().filter(|it| it.leader == it.replica);
    let leader_status =
        leaders.max_by_key(|it| it.term).filter(|it| it.term >= status.term).cloned();
    let workers = workers.ok().and_then(Result::ok).unwrap_or_default();
    Ok(ClusterView { status: leader_status.unwrap_or(status), own, workers })
}

/// Returns the status of the replica at `address`, if it is reachable.
async fn replica_status(caller: &Caller, address: &String) -> Option<GetClusterStatusResponse> {
    let (ca, token) = (caller.ca.as_deref(), caller.token.as_deref());
    let client = client(std::slice::from_ref(address), ca, token, Some(OTHERS_TIMEOUT)).ok()?;
    client.cluster_status().await.ok()
}
