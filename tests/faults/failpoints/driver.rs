//! Drives one replica to a failpoint and checks the outcome.

use std::fs;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use crate::support::program::failpoints_program;
use crate::support::{Cluster, Options, TIMEOUT, text, wait_for};

use super::catalog::{Failpoint, FailpointTarget, OnError, Trigger};
use super::newcomer::Newcomer;

/// How often the action that leads to the failpoint is repeated.
const TRIGGER_INTERVAL: Duration = Duration::from_millis(300);

/// How long to wait for a slow trigger before restarting it.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// The failpoint actions, in the order in which they are tried.
pub(super) const FAIL_ACTIONS: [&str; 3] = ["pause", "error", "crash"];

/// Forces a checkpoint, however little was written.
const CHECKPOINT: &str = "consensus::upkeep::checkpoint=return(error)\n";
/// Forces a purge of the log up to the last checkpoint.
const PURGE: &str = "consensus::upkeep::purge=return(error)\n";

/// A cluster in which one replica at a time hits failpoints.
pub(super) struct Driver {
    pub(super) cluster: Cluster,
    pub(super) options: Options,
    triggered_at: Option<Instant>,
    slow_trigger_at: Option<Instant>,
    /// Whether SIGTERM was sent. A second one would end the replica immediately.
    is_stopping: bool,
    paused: Option<usize>,
    /// The replica that needs a snapshot, and an index that it lacks.
    behind: Option<(usize, f64)>,
    backup: Option<Child>,
    backups_taken: usize,
    pub(super) newcomer: Option<Newcomer>,
    pub(super) newest_replica: usize,
}

impl Drop for Driver {
    fn drop(&mut self) {
        self.kill_backup();
    }
}

impl Driver {
    /// Prepares a cluster of the failpoint program without starting it.
    pub(super) fn prepare(options: Options) -> Self {
        let mut cluster = Cluster::prepare(&options);
        for replica in &mut cluster.replicas {
            replica.program = failpoints_program();
        }
        Self {
            cluster,
            options,
            triggered_at: None,
            slow_trigger_at: None,
            is_stopping: false,
            paused: None,
            behind: None,
            backup: None,
            backups_taken: 0,
            newcomer: None,
            newest_replica: 3,
        }
    }

    /// Prepares and starts the cluster.
    pub(super) fn start(options: Options) -> Self {
        let mut driver = Self::prepare(options);
        driver.cluster.spawn_all();
        driver
    }

    /// Makes a replica pause, fail and crash at the failpoint, in this order.
    pub(super) fn exercise(&mut self, failpoint: &Failpoint) {
        let target = match failpoint.target {
            FailpointTarget::Leader => self.cluster.leader().min(2),
            FailpointTarget::Follower => (self.cluster.leader() + 1) % 3,
            FailpointTarget::First => 0,
        };
        let log_offset = self.cluster.log(target).len();
        let rounds: &[&[&str]] = match failpoint.error {
            OnError::Continues => &[&FAIL_ACTIONS],
            // Use separate rounds, or the replica might crash before the error stops it.
            OnError::Stops | OnError::MayStop => &[&["pause", "error"], &["crash"]],
        };
        let mut expected_hits = 0;
        for round in rounds {
            if expected_hits > 0 && failpoint.error == OnError::MayStop {
                // The replica may or may not be about to exit, so use a new process for the next round.
                self.cluster.kill(target);
                self.set_failpoints(target, "");
                self.cluster.spawn(target);
            }
            expected_hits += round.len();
            self.round(failpoint, target, log_offset, expected_hits);
        }
        self.set_failpoints(target, "");
        self.clean_up(failpoint);
        self.cluster.wait_until_ready(target);
    }

    /// Triggers the failpoint until `expected_hits` actions have happened.
    fn round(
        &mut self,
        failpoint: &Failpoint,
        target: usize,
        log_offset: usize,
        expected_hits: usize,
    ) {
        let deadline = Instant::now() + TIMEOUT;
        (self.triggered_at, self.slow_trigger_at, self.is_stopping) = (None, None, false);
        self.behind = None;
        let mut has_stopped = false;
        self.arm(target, failpoint, log_offset, expected_hits);
        loop {
            if let Some(exit) = self.cluster.try_wait(target) {
                let hits = self.hits(target, failpoint, log_offset);
                has_stopped =
                    self.check_exit(failpoint, target, exit.code(), hits) && hits >= expected_hits;
                self.arm(target, failpoint, log_offset, expected_hits);
                self.cluster.spawn(target);
                self.is_stopping = false;
            }
            let hits = self.hits(target, failpoint, log_offset);
            let last = FAIL_ACTIONS[expected_hits - 1];
            let should_exit =
                last == "crash" || (last == "error" && failpoint.error == OnError::Stops);
            if hits >= expected_hits
                && (!should_exit
                    || has_stopped
                    || self.has_restarted(target, failpoint, log_offset))
            {
                return;
            }
            assert!(
                Instant::now() < deadline,
                "{}: {hits} of {expected_hits} actions happened: {}",
                failpoint.name,
                self.cluster.log_tail(target)
            );
            if self.triggered_at.is_none_or(|at| at.elapsed() >= TRIGGER_INTERVAL) {
                self.trigger(failpoint, target, log_offset, expected_hits);
                self.triggered_at = Some(Instant::now());
            }
            std::thread::sleep(Duration::from_millis(20));
        }
    }

    /// Asserts that the last action explains the replica's exit. Returns false for a clean exit on SIGTERM.
    fn check_exit(
        &self,
        failpoint: &Failpoint,
        target: usize,
        code: Option<i32>,
        hits: usize,
    ) -> bool {
        let last = hits.checked_sub(1).map(|last| FAIL_ACTIONS[last]);
        let is_expected = match (last, code) {
            (Some("crash"), None) => true,
            (Some("error"), Some(code)) if code != 0 => failpoint.error != OnError::Continues,
            (_, Some(0)) if failpoint.trigger == Trigger::Stop => return false,
            _ => false,
        };
        let (name, tail) = (failpoint.name, self.cluster.log_tail(target));
        assert!(is_expected, "{name}: after {last:?} the replica ended with {code:?}: {tail}");
        true
    }

    /// Configures the remaining actions of the failpoint, and any failpoints that lead to it.
    fn arm(&self, target: usize, failpoint: &Failpoint, log_offset: usize, expected_hits: usize) {
        let hits = self.hits(target, failpoint, log_offset);
        let remaining: Vec<_> = FAIL_ACTIONS.get(hits..expected_hits).unwrap_or_default().to_vec();
        let remaining: Vec<_> =
            remaining.iter().map(|action| format!("1*return({action})")).collect();
        let mut text = format!("{}={}\n", failpoint.name, remaining.join("->"));
        if remaining.is_empty() {
            text.clear();
        }
        if matches!(failpoint.trigger, Trigger::Checkpoint | Trigger::Purge) {
            text.push_str(CHECKPOINT);
        }
        if failpoint.trigger == Trigger::Purge {
            text.push_str(PURGE);
        }
        self.set_failpoints(target, &text);
    }

    /// Replaces a replica's failpoint configuration.
    pub(super) fn set_failpoints(&self, i: usize, text: &str) {
        let path = self.cluster.replicas[i].config.with_extension("failpoints");
        let temporary = path.with_extension("failpoints.new");
        fs::write(&temporary, text).expect("I/O error");
        fs::rename(&temporary, &path).expect("I/O error");
    }

    /// Counts the actions that have happened at the failpoint, in the configured order.
    fn hits(&self, target: usize, failpoint: &Failpoint, log_offset: usize) -> usize {
        let log = self.cluster.log(target);
        let prefix = format!("failpoint {}: ", failpoint.name);
        let lines = log[log_offset..].lines().filter_map(|line| line.split_once(&prefix));
        let mut hits = 0;
        for (_, action) in lines {
            if FAIL_ACTIONS.get(hits) == Some(&action.trim()) {
                hits += 1;
            }
        }
        hits
    }

    /// Returns whether the replica has restarted since it last hit the failpoint. Forcing a snapshot restarts
    /// replicas, possibly just when one exits by itself.
    fn has_restarted(&self, target: usize, failpoint: &Failpoint, log_offset: usize) -> bool {
        let log = self.cluster.log(target);
        let since = log[log_offset..].rsplit_once(&format!("failpoint {}: ", failpoint.name));
        since.is_some_and(|(_, since)| since.contains("stint::serve: starting"))
    }

    /// Performs the action that leads to the failpoint.
    fn trigger(
        &mut self,
        failpoint: &Failpoint,
        target: usize,
        log_offset: usize,
        expected_hits: usize,
    ) {
        if failpoint.target == FailpointTarget::Leader && failpoint.trigger != Trigger::Transfer {
            self.ensure_leader(target);
        }
        if failpoint.target == FailpointTarget::Follower
            && !matches!(failpoint.trigger, Trigger::Transfer | Trigger::Snapshot)
        {
            self.ensure_follower(target);
        }
        let is_due = self
            .slow_trigger_at
            .is_none_or(|slow_trigger_at| slow_trigger_at.elapsed() >= RETRY_INTERVAL);
        match failpoint.trigger {
            Trigger::Transfer => self.transfer(failpoint, target),
            Trigger::LeaseExpiry => self.toggle_pause(target, is_due),
            Trigger::Backup => self.back_up(target),
            Trigger::Read => drop(self.cluster.get(target, "/api/v0/jobs?limit=1")),
            Trigger::Compaction if is_due => {
                self.slow_trigger_at = Some(Instant::now());
                self.compact((target + 1) % 3);
            }
            Trigger::Sighup => self.cluster.send_sighup(target),
            Trigger::Stop if !self.is_stopping && self.cluster.check_ready(target).is_ok() => {
                self.is_stopping = true;
                self.cluster.send_sigterm(target);
            }
            // Another kill would interrupt the snapshot, or hide one that is stuck.
            Trigger::Snapshot if self.is_catching_up() => {
                self.slow_trigger_at = Some(Instant::now());
            }
            Trigger::Snapshot if is_due => {
                self.force_snapshot(failpoint, target, log_offset, expected_hits);
                self.slow_trigger_at = Some(Instant::now());
            }
            Trigger::Load
            | Trigger::Checkpoint
            | Trigger::Purge
            | Trigger::Compaction
            | Trigger::Stop
            | Trigger::Snapshot => {}
            Trigger::Join => self.step_newcomer(target),
        }
    }

    /// Asks replica `via` to transfer leadership to replica `to`. Errors are ignored, because either may be
    /// down.
    fn request_transfer(&self, via: usize, to: usize) {
        let id = &self.cluster.replicas[to].id;
        drop(self.cluster.post(via, &format!("/api/v0/meta/members/{id}/lead"), ""));
    }

    fn ensure_leader(&self, target: usize) {
        if let Some(leader) = self.known_leader()
            && leader != target
        {
            self.request_transfer(leader, target);
        }
    }

    fn ensure_follower(&self, target: usize) {
        if self.known_leader() == Some(target) {
            self.request_transfer((target + 1) % 3, (target + 2) % 3);
        }
    }

    fn known_leader(&self) -> Option<usize> {
        let replicas = self.cluster.replicas.iter().enumerate();
        // Skip the paused replica, which would accept the request but not respond.
        let mut running =
            replicas.filter(|(i, replica)| replica.is_running() && self.paused != Some(*i));
        running.find_map(|(i, replica)| {
            let response = self.cluster.get(i, "/api/v0/meta/cluster_status").ok()?;
            (response.status == 200 && response.json()["leaderID"] == replica.id.as_str())
                .then_some(i)
        })
    }

    fn transfer(&self, failpoint: &Failpoint, target: usize) {
        let Some(leader) = self.known_leader() else { return };
        let other = (0..3).find(|i| *i != leader && *i != target);
        if failpoint.target == FailpointTarget::Leader && leader != target {
            self.request_transfer(leader, target);
        } else {
            self.request_transfer(leader, other.unwrap_or((leader + 1) % 3));
        }
    }

    /// Alternately pauses another replica for longer than its worker's lease, and resumes it.
    fn toggle_pause(&mut self, target: usize, is_due: bool) {
        if !is_due {
            return;
        }
        self.slow_trigger_at = Some(Instant::now());
        if let Some(paused) = self.paused.take() {
            self.cluster.resume(paused);
        } else {
            let paused = (target + 1) % 3;
            self.cluster.pause(paused);
            self.paused = Some(paused);
        }
    }

    fn back_up(&mut self, target: usize) {
        let is_busy = |child: &mut Child| matches!(child.try_wait(), Ok(None));
        if self.backup.as_mut().is_some_and(is_busy) {
            return;
        }
        self.backups_taken += 1;
        let file = self.cluster.dir().join(format!("{}.backup", self.backups_taken));
        let child = Command::new(failpoints_program())
            .arg("backup")
            .arg(file)
            .args(["--address", &self.cluster.replicas[target].address])
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn();
        self.backup = Some(child.expect("spawn failed"));
    }

    fn kill_backup(&mut self) {
        if let Some(mut child) = self.backup.take() {
            // The backup has finished or is no longer needed.
            child.kill().ok();
            child.wait().ok();
        }
    }

    /// Runs some jobs, then compacts the history.
    fn compact(&self, via: usize) {
        for _ in 0..8 {
            drop(self.cluster.post(via, "/api/v0/jobs", r#"{"action":"say","retries":5}"#));
        }
        let settings = r#"{"jobHistoryCompactionEnabled":true,"jobHistoryToKeep":3}"#;
        drop(self.cluster.post(via, "/api/v0/meta/settings", settings));
        std::thread::sleep(TRIGGER_INTERVAL);
        drop(self.cluster.post(via, "/api/v0/jobs", r#"{"action":"onlinegc_joblogs"}"#));
    }

    /// Keeps a follower down until the others have purged entries that it needs, then restarts it.
    fn force_snapshot(
        &mut self,
        failpoint: &Failpoint,
        target: usize,
        log_offset: usize,
        expected_hits: usize,
    ) {
        let behind = if failpoint.target == FailpointTarget::Follower {
            target
        } else {
            (0..3).find(|i| *i != target && self.known_leader() != Some(*i)).unwrap_or(0)
        };
        let others: Vec<_> = (0..3).filter(|i| *i != behind).collect();
        if self.cluster.has_exited(behind) {
            // It exited at the failpoint, and the caller handles that exit.
            return;
        }
        self.cluster.kill(behind);
        let missed: f64 = wait_for("an index that the follower lacks", || {
            let last_indexes = others.iter().map(|i| self.log_index(*i, "last"));
            last_indexes
                .collect::<Result<Vec<f64>, String>>()
                .map(|last_indexes| last_indexes[0].max(last_indexes[1]) + 1.0)
        });
        for i in &others {
            self.set_failpoints(*i, &format!("{CHECKPOINT}{PURGE}"));
        }
        for i in &others {
            wait_for("the log to be purged", || match self.log_index(*i, "purged") {
                Ok(purged) if purged >= missed => Ok(()),
                other => Err(format!("{other:?} of {missed}")),
            });
            self.set_failpoints(*i, "");
        }
        self.arm(target, failpoint, log_offset, expected_hits);
        self.cluster.spawn(behind);
        self.behind = Some((behind, missed));
    }

    fn is_catching_up(&self) -> bool {
        self.behind.is_some_and(|(i, missed)| {
            !self.log_index(i, "applied").is_ok_and(|applied| applied >= missed)
        })
    }

    fn log_index(&self, i: usize, kind: &str) -> Result<f64, String> {
        let (page, name) =
            (self.cluster.get(i, "/metrics")?.body, format!("stint_log_{kind}_index "));
        let value = page.lines().find_map(|line| line.strip_prefix(&name)?.parse().ok());
        value.ok_or(page)
    }

    /// Undoes the actions that led to the failpoint.
    fn clean_up(&mut self, failpoint: &Failpoint) {
        if let Some(paused) = self.paused.take() {
            self.cluster.resume(paused);
        }
        self.kill_backup();
        if failpoint.trigger == Trigger::Join {
            self.remove_newcomer();
        }
    }

    /// Asserts that each replica accepts a job and that the job finishes.
    pub(super) fn assert_runs_jobs(&self) {
        for i in 0..3 {
            let body = r#"{"action":"noop","retries":5}"#;
            let job = self.cluster.post_until(i, "/api/v0/jobs", body, 202).json();
            self.cluster.wait_for_status((i + 1) % 3, text(&job["id"]), "done");
        }
    }
}
