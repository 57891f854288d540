//! Reports the lines of this replica's shared secrets, so that the cluster can retire those that all replicas have dropped.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::path::PathBuf;

use stint_consensus::{Replica, blocking};
use stint_core::{Command, SecretsChange, SharedSecretKind, SharedSecretLines};
use stint_tls::SharedSecret;

use crate::limits::PEERS_POLL_INTERVAL;

/// Keeps the cluster's record of a secret's `file` current, and warns while the file has a retired line.
pub(super) async fn follow(
    replica: &Replica,
    kind: SharedSecretKind,
    file: impl Fn() -> Option<PathBuf>,
) -> Infallible {
    let key = match kind {
        SharedSecretKind::Cluster => "cluster.secret_file",
        SharedSecretKind::Worker => "cluster.worker_secret_file",
    };
    loop {
        // The users of a file report that it is unreadable.
        if let Ok(ids) = read(file()).await {
            let retired =
                replica.with_state(|state| ids.iter().filter(|id| state.is_retired(**id)).count());
            let warning = (retired > 0).then(|| {
                format!(
                    "{key} on {} has a secret that was replaced, and is ignored; put the current secret or a \
                     new one in it",
                    host(replica)
                )
            });
            replica.notice(key, warning.into_iter().collect());
            // A file that is entirely outdated does not replace the lines that it had before.
            if retired == 0 || retired < ids.len() {
                report(replica, SharedSecretLines { replica: replica.id(), kind, ids }).await;
            }
        }
        tokio::time::sleep(PEERS_POLL_INTERVAL).await;
    }
}

/// Returns the address by which a warning names this replica's host.
pub(super) fn host(replica: &Replica) -> String {
    let own = replica.status().members.into_iter().find(|member| member.id == replica.id());
    own.map_or_else(|| "this host".to_owned(), |own| own.member.peer_address)
}

async fn read(file: Option<PathBuf>) -> anyhow::Result<BTreeSet<[u8; 16]>> {
    let Some(file) = file else { return Ok(BTreeSet::new()) };
    Ok(blocking(move || SharedSecret::read(&file)).await??.ids().collect())
}

/// Proposes the lines if the cluster has others. The next poll repeats a proposal that fails.
async fn report(replica: &Replica, lines: SharedSecretLines) {
    if replica.with_state(|state| state.reported_lines(lines.kind, lines.replica)) == lines.ids {
        return;
    }
    let kind = lines.kind;
    match replica.propose(Command::Secrets(Box::new(SecretsChange::ReportLines(lines)))).await {
        Ok(Ok(_)) => tracing::info!(?kind, "recorded the lines of a shared secret"),
        outcome => tracing::debug!(?kind, ?outcome, "cannot record a shared secret yet"),
    }
}
