//! Verifies that the new program can take over, before the running one stops anything.
//!
//! The new program is run with the same arguments plus `--check-upgrade`. It loads the configuration, reads a
//! request from standard input, and prints a fixed confirmation line. Exit code 0 is not enough, because
//! executing an empty file also succeeds.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::path::Path;
use std::process::Stdio;

use anyhow::{Context as _, bail};
use serde::{Deserialize, Serialize};
use stint_consensus::VERSION;
use stint_core::Level;
use stint_storage::Store;
use stint_worker::Handover;
use tokio::io::AsyncWriteExt as _;
use tokio::process::Command;

use crate::config::{Config, RemoteWorker};
use crate::limits::UPGRADE_CHECK_TIMEOUT;

const ACCEPTED: &str = "stint accepts the handover";

/// The configuration keys that an upgrade cannot change, with their values. A changed identity would lose the
/// runs, and binding a changed address could fail after the old program is gone.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct ImmutableSettings(BTreeMap<String, String>);

#[derive(Serialize, Deserialize)]
struct CheckRequest {
    format: u32,
    pinned: ImmutableSettings,
}

impl ImmutableSettings {
    pub(crate) fn of_replica(config: &Config) -> Self {
        Self::new([
            ("replica.id", config.id.to_string()),
            ("cluster.id", hex::encode(config.cluster)),
            ("replica.data_dir", config.data_dir.display().to_string()),
            ("replica.client_address", config.client_address.to_string()),
            ("replica.peer_address", config.peer_address.to_string()),
            ("worker.enabled", config.worker.is_some().to_string()),
        ])
    }

    pub(crate) fn of_remote_worker(config: &RemoteWorker) -> Self {
        Self::new([("machine.data_dir", config.worker.data_dir.display().to_string())])
    }

    fn new<const N: usize>(pairs: [(&str, String); N]) -> Self {
        Self(pairs.map(|(key, value)| (key.to_owned(), value)).into())
    }
}

/// Asks `program` whether it can take over from this process.
pub(super) async fn check_new_program(
    program: &Path,
    pinned: &ImmutableSettings,
) -> anyhow::Result<()> {
    let name = program.display();
    let mut child = Command::new(program)
        .args(std::env::args_os().skip(1))
        .arg("--check-upgrade")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .with_context(|| format!("cannot run {name}"))?;
    let request = CheckRequest { format: Handover::FORMAT, pinned: pinned.clone() };
    let request = serde_json::to_vec(&request)?;
    let exchange = async {
        if let Some(mut stdin) = child.stdin.take() {
            // Ignore write errors: a failing program may exit without reading, and its exit status is
            // reported below.
            stdin.write_all(&request).await.ok();
        }
        child.wait_with_output().await
    };
    let Ok(output) = tokio::time::timeout(UPGRADE_CHECK_TIMEOUT, exchange).await else {
        bail!("{name} did not finish checking the configuration within {UPGRADE_CHECK_TIMEOUT:?}");
    };
    let output = output.with_context(|| format!("cannot wait for {name}"))?;
    if output.status.success() && String::from_utf8_lossy(&output.stdout).trim() == ACCEPTED {
        return Ok(());
    }
    let stderr = String::from_utf8_lossy(&output.stderr);
    let reason = match stderr.trim() {
        "" => "it gave no answer",
        text => text.strip_prefix("stint: ").unwrap_or(text),
    };
    bail!("{name} cannot take over ({}): {reason}", output.status)
}

/// Fails if the replica's cluster is below the floor. The new program would exit at once, and its runs would be lost.
pub(crate) fn check_floor(config: &Config) -> anyhow::Result<()> {
    let level = Level::new(Store::level_of(&config.data_dir)?);
    if level < Level::FLOOR {
        bail!(
            "a cluster upgrades in place from feature level {} on, and this one has {level}: stop all replicas, \
             start version {VERSION} on each, and then upgrade the workers",
            Level::FLOOR
        );
    }
    Ok(())
}

/// Fails if the worker would stop running declared actions. A process keeps the sandbox that it has started with.
pub(crate) fn check_isolation(worker: &stint_worker::Config) -> anyhow::Result<()> {
    let Some(obstacle) = stint_worker::Worker::isolation_obstacle(worker) else { return Ok(()) };
    bail!("{obstacle}. If its unit has changed since it started, restart it instead")
}

/// Handles `--check-upgrade` in the new program. The caller has validated the configuration that `pinned` is
/// from.
pub(crate) fn accept(pinned: &ImmutableSettings) -> anyhow::Result<()> {
    let request: CheckRequest = serde_json::from_reader(std::io::stdin().lock())
        .context("cannot read the request of the running program")?;
    if request.format != Handover::FORMAT {
        bail!(
            "the running program writes handover format {}, and this one reads format {}, so the switch needs a restart",
            request.format,
            Handover::FORMAT
        );
    }
    for (key, old) in &request.pinned.0 {
        if let Some(new) = pinned.0.get(key).filter(|new| *new != old) {
            bail!("{key} has changed from {old} to {new}, which needs a restart");
        }
    }
    writeln!(std::io::stdout(), "{ACCEPTED}").context("cannot answer the running program")
}
