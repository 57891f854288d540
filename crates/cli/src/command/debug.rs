//! `stint debug bundle`: collects a cluster's diagnostics into one archive that can be shared.
//!
//! It must work on a broken cluster, so every request has a timeout and missing parts are listed with the
//! reason.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::Context as _;
use futures_util::future::join_all;
use stint_client::Timestamp;
use stint_client::v0::{DiagnosticsResponse, GetClusterStatusResponse, Member};
use stint_console::args::debug::Command;
use stint_console::exit::Exit;

use super::{Caller, client, cluster};
use crate::print::{self, ClusterView, documents};

mod archive;

use archive::{Archive, Part};

/// Timeout for each request. On a broken cluster, most are answered either immediately or never.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) async fn run(caller: &Caller, command: Command) -> anyhow::Result<Exit> {
    match command {
        Command::Bundle { file } => Box::pin(bundle(caller, file)).await,
    }
}

async fn bundle(caller: &Caller, file: Option<PathBuf>) -> anyhow::Result<Exit> {
    let now = Timestamp::from(std::time::SystemTime::now());
    let name = format!("stint-debug-{}", compact_timestamp(&now));
    let file = file.unwrap_or_else(|| PathBuf::from(format!("{name}.tar.gz")));
    // Create the file first, to fail early if it is not writable.
    let mut archive = Archive::create(&file, &name, caller.token.as_deref())?;
    let gathered = Box::pin(gather(caller, &now.to_string())).await;
    let written = match gathered {
        Ok(parts) => parts.iter().try_for_each(|part| archive.add(part)).map(|()| parts),
        Err(error) => Err(error),
    };
    let parts = match written.and_then(|parts| archive.finish().map(|()| parts)) {
        Ok(parts) => parts,
        Err(error) => {
            // The partial file is useless, and failing to remove it must not hide the real error.
            drop(std::fs::remove_file(&file));
            return Err(error.context(format!("{}: archive not written", file.display())));
        }
    };
    let missing = missing(&parts);
    for (what, why) in &missing {
        print::note(&format!("not collected: {what}: {why}"));
    }
    caller.printer.done(&format!("{}: {} files", file.display(), parts.len() - missing.len()));
    Ok(Exit::Done)
}

/// Collects all parts: the summary, the cluster-wide state and each replica's diagnostics.
async fn gather(caller: &Caller, at: &str) -> anyhow::Result<Vec<Part>> {
    let view = cluster::gather_status(caller).await.context(
        "cannot get the member list from any replica; check the replicas' logs (journalctl -u \
         stint) and their configuration (`stint config show`)",
    )?;
    let replicas =
        join_all(view.status.members.iter().map(|member| replica(caller, &view, member)));
    let (replicas, cluster_parts) = tokio::join!(replicas, cluster_parts(caller, &view));
    let mut parts: Vec<_> = cluster_parts;
    parts.extend(replicas.into_iter().flatten());
    parts.insert(0, Part::collected("SUMMARY.txt", summary(at, &view, &parts)));
    Ok(parts)
}

/// Collects the cluster-wide state, which any replica can provide.
async fn cluster_parts(caller: &Caller, view: &ClusterView) -> Vec<Part> {
    let address = view.own.get(&view.status.replica).map(|own| own.replica.as_str());
    let member = view.status.members.iter().find(|member| Some(member.id.as_str()) == address);
    let mut parts = vec![
        Part::collected("cluster.txt", documents::cluster_table(view)),
        Part::collected("cluster.json", documents::text(&view.status)),
    ];
    let request =
        member.map_or_else(|| Ok(caller.client.clone()), |member| client_for(caller, member));
    let client = match request {
        Ok(client) => client,
        Err(error) => {
            parts.push(Part::missing("workers.json", error.to_string()));
            return parts;
        }
    };
    let (workers, queues, crons, settings) = tokio::join!(
        with_timeout(client.list_workers()),
        with_timeout(client.list_queues()),
        with_timeout(client.list_all_crons()),
        with_timeout(client.settings()),
    );
    parts.extend([
        Part::of("workers.json", workers.map(|workers| documents::list("workers", &workers))),
        Part::of("queues.json", queues.map(|queues| documents::list("queues", &queues))),
        Part::of("crons.json", crons.map(|crons| documents::crons(&crons))),
        Part::of("settings.json", settings.map(|settings| documents::text(&settings))),
    ]);
    parts
}

/// Collects one replica's status and diagnostics.
async fn replica(caller: &Caller, view: &ClusterView, member: &Member) -> Vec<Part> {
    let dir = format!("replicas/{}", file_name(&member.id));
    let status = Part::of(
        format!("{dir}/status.json"),
        view.own
            .get(&member.id)
            .map(documents::text)
            .ok_or_else(|| "it did not report its status".to_owned()),
    );
    let diagnostics_result = match client_for(caller, member) {
        Ok(client) => with_timeout(client.diagnostics()).await,
        Err(error) => Err(error.to_string()),
    };
    let mut parts = vec![status];
    match diagnostics_result {
        Ok(found) if found.replica != member.id => {
            let other = format!("{} responded as replica {}", member.client_address, found.replica);
            parts.push(Part::missing(dir, other));
        }
        Ok(found) => parts.extend(diagnostics_parts(&dir, found)),
        Err(why) => parts.push(Part::missing(dir, format!("{} ({why})", member.client_address))),
    }
    parts
}

fn diagnostics_parts(dir: &str, found: DiagnosticsResponse) -> Vec<Part> {
    let log = match found.log_lines_before {
        0 => String::new(),
        before => format!("({before} earlier lines were dropped)\n"),
    };
    let log = log + &found.log.join("\n") + "\n";
    let at = found.at.as_ref().map_or_else(String::new, ToString::to_string);
    let health =
        format!("version {}\ncluster time {at}\n/readyz: {}\n", found.version, found.readiness);
    let mut parts = vec![
        Part::collected(format!("{dir}/health.txt"), health),
        Part::collected(format!("{dir}/log.txt"), log),
        Part::collected(format!("{dir}/metrics.txt"), found.metrics),
        Part::collected(format!("{dir}/configuration.toml"), found.configuration),
    ];
    parts.extend(found.machine.into_iter().map(|(name, text)| {
        Part::collected(format!("{dir}/machine/{}.txt", file_name(&name)), text)
    }));
    parts
}

/// Builds a client that only talks to this replica.
fn client_for(
    caller: &Caller,
    member: &Member,
) -> Result<stint_client::Client, stint_client::Error> {
    let (ca, token) = (caller.ca.as_deref(), caller.token.as_deref());
    client(std::slice::from_ref(&member.client_address), ca, token, Some(REQUEST_TIMEOUT))
}

/// Awaits a request with a timeout, and turns a failure into a message.
async fn with_timeout<T>(
    request: impl Future<Output = Result<T, stint_client::Error>>,
) -> Result<T, String> {
    match tokio::time::timeout(REQUEST_TIMEOUT, request).await {
        Ok(Ok(answer)) => Ok(answer),
        Ok(Err(error)) => Err(error.to_string()),
        Err(_) => Err(format!("no answer within {} s", REQUEST_TIMEOUT.as_secs())),
    }
}

/// Returns the text of `SUMMARY.txt`, which lists the collected and the missing parts.
fn summary(at: &str, view: &ClusterView, parts: &[Part]) -> String {
    let GetClusterStatusResponse { replica, leader, .. } = &view.status;
    let leader = if leader.is_empty() { "none" } else { leader };
    let mut text = format!(
        "Collected by stint {} at {at}.\nMember list from replica {replica}; leader: {leader}.\n",
        env!("CARGO_PKG_VERSION"),
    );
    text += "Contains no tokens, keys, job parameters or job output.\n\nNot collected:\n";
    let missing = missing(parts);
    if missing.is_empty() {
        text += "  nothing\n";
    }
    text.extend(missing.into_iter().map(|(what, why)| format!("  {what}: {why}\n")));
    text += "\nContents:\n";
    let collected = parts.iter().filter(|part| part.content.is_ok());
    text.extend(collected.map(|part| format!("  {}\n", part.name)));
    text
}

fn missing(parts: &[Part]) -> Vec<(&str, &str)> {
    let why = parts.iter().filter_map(|part| Some((&*part.name, &**part.content.as_ref().err()?)));
    why.collect()
}

/// Formats a timestamp for use in a file name.
fn compact_timestamp(at: &Timestamp) -> String {
    at.to_string()
        .chars()
        .filter(char::is_ascii_alphanumeric)
        .take("20261126T154000".len())
        .collect()
}

/// Sanitizes a name received from a replica, so that it cannot escape its directory.
fn file_name(name: &str) -> String {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '_';
    name.chars().take(64).map(|c| if is_allowed(c) { c } else { '_' }).collect()
}
