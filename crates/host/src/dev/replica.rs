//! A replica process started by `stint dev`.

use std::fs::{self, File};
use std::path::PathBuf;
use std::process::{ExitStatus, Stdio};

use anyhow::Context as _;
use rustix::process::{Pid, Signal, kill_process};
use tokio::process::{Child, ChildStdin, Command};

use super::plan::ReplicaLayout;

/// Log lines to show when a replica exits.
const TAIL_LINES: usize = 10;

/// The variable that adds to the developer's variables that jobs get.
const PASS_ENVIRONMENT: &str = "STINT_WORKER__PASS_ENVIRONMENT";

/// A handle to the child process.
pub(super) struct Replica {
    id: String,
    pid: Option<u32>,
    log: PathBuf,
    child: Option<Child>,
    /// Closing this stops the replica.
    stdin: Option<ChildStdin>,
}

/// How a replica exited.
#[derive(Debug)]
pub(super) struct ReplicaExit {
    pub(super) id: String,
    pub(super) status: ExitStatus,
    pub(super) log_tail: String,
}

impl Replica {
    /// Starts the replica, appending its log to its log file.
    pub(super) fn spawn(layout: &ReplicaLayout) -> anyhow::Result<Self> {
        let program =
            std::env::current_exe().context("cannot determine the path of this program")?;
        let log = File::options()
            .create(true)
            .append(true)
            .open(&layout.log)
            .with_context(|| format!("cannot write {}", layout.log.display()))?;
        let mut command = Command::new(&program);
        // The environment must not override the generated configuration, which lacks this key.
        for name in
            stint_server::config::variables().filter(|it| it != "STINT_REPLICA__ALLOWED_ORIGINS")
        {
            command.env_remove(name);
        }
        if let Ok(list) = std::env::var(PASS_ENVIRONMENT) {
            command.env(PASS_ENVIRONMENT, list.replacen('[', "[\"PATH\",", 1));
        }
        let mut child = command
            .args(["serve", "--stop-on-stdin-eof", "--config"])
            .arg(&layout.config)
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(log)
            // Use a separate process group, so that Ctrl-C only reaches this process, which then stops the
            // replicas.
            .process_group(0)
            .spawn()
            .with_context(|| format!("cannot run {}", program.display()))?;
        Ok(Self {
            id: layout.id.clone(),
            pid: child.id(),
            log: layout.log.clone(),
            stdin: child.stdin.take(),
            child: Some(child),
        })
    }

    pub(super) fn id(&self) -> &str {
        &self.id
    }

    /// Returns the process ID for display.
    pub(super) fn pid(&self) -> String {
        self.pid.map_or("-".to_owned(), |pid| pid.to_string())
    }

    pub(super) fn is_alive(&self) -> bool {
        self.child.is_some()
    }

    /// Waits for the replica to exit. This is cancellation safe.
    pub(super) async fn wait_for_exit(&mut self) -> ReplicaExit {
        let Some(child) = &mut self.child else { return std::future::pending().await };
        // Waiting only fails for a child that was already reaped.
        let status = child.wait().await.unwrap_or_default();
        self.child = None;
        ReplicaExit { id: self.id.clone(), status, log_tail: self.log_tail() }
    }

    /// Requests a graceful shutdown.
    pub(super) fn stop(&mut self) {
        self.stdin = None;
    }

    /// Makes the replica reload its configuration.
    pub(super) fn reload(&self) -> std::io::Result<()> {
        self.signal(Signal::HUP)
    }

    /// Returns the process ID until the replica has exited, so that a reused ID is never signaled.
    pub(super) fn live_pid(&self) -> Option<i32> {
        i32::try_from(self.child.as_ref()?.id()?).ok()
    }

    pub(super) fn signal(&self, signal: Signal) -> std::io::Result<()> {
        let Some(pid) = self.live_pid().and_then(Pid::from_raw) else { return Ok(()) };
        Ok(kill_process(pid, signal)?)
    }

    /// Sends SIGKILL.
    pub(super) async fn kill(&mut self) -> std::io::Result<()> {
        match self.child.take() {
            Some(mut child) => child.kill().await,
            None => Ok(()),
        }
    }

    fn log_tail(&self) -> String {
        let text = fs::read_to_string(&self.log).unwrap_or_default();
        let first = text.lines().count().saturating_sub(TAIL_LINES);
        text.lines().skip(first).flat_map(|line| ["  ", line, "\n"]).collect()
    }
}
