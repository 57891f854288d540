//! Runs one cell of the test matrix, that is, one fault on one target: start the load, inject the fault, heal
//! it, wait until idle, and check the history.

use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use stint_checkers::{Call, CallKind, CallResult};
use stint_test_rng::Rng;

use crate::faults::crons::counted::{assert_each_tick_once, put_every_second};
use crate::faults::fencing::beats::Beats;
use crate::support::program::STINT;
use crate::support::records::{is_finished, parse_id};
use crate::support::wait_for;
use crate::support::watcher::{Watcher, now};

use super::call_log::{CallLog, Outcome, summary};
use super::deployment::Deployment;
use super::injection::InjectedFault;
use super::load::{Caller, Load};
use super::matrix::{Cell, Target, name_of};
use super::verdict::Observations;

/// How long a fault lasts. It exceeds lease and election timeouts.
const FAULT_DURATION: Duration = Duration::from_secs(4);

/// The heartbeat jobs that run during a fault, with their worker selectors. The `disconnect_timeout` of
/// `brief` expires during a fault, and that of `lasting` does not.
const BEATS: [(&str, &str); 6] = [
    ("beat", "!machine"),
    ("brief", "!machine"),
    ("lasting", "!machine"),
    ("beat", "machine"),
    ("brief", "machine"),
    ("lasting", "machine"),
];

/// Runs the cells of the test matrix (one fault on one target each) in sequence on one cluster.
pub(super) struct CellRunner {
    deployment: Deployment,
    beats: Beats,
    commits: Watcher,
    crons: Vec<Value>,
    _dir: tempfile::TempDir,
}

/// The membership change that is attempted during the fault.
enum Change {
    /// A replica joins. Holds the invitation, if one could be created.
    Join(Option<String>),
    Leave,
}

impl CellRunner {
    pub(super) fn new() -> Self {
        let dir = tempfile::tempdir().expect("no temp dir");
        let beats = Beats::new(dir.path());
        let deployment = Deployment::start(&beats);
        let commits = Watcher::start(Caller::of(&deployment).client(), &[]);
        let put = |(action, missed)| put_every_second(&deployment.cluster, action, missed);
        let crons = [("tick", "all"), ("tock", "one")].map(put).into();
        Self { deployment, beats, commits, crons, _dir: dir }
    }

    /// Runs a cell and returns a summary.
    pub(super) fn run_cell(&mut self, cell: Cell, seed: u64) -> String {
        let mut rng = Rng::new(seed);
        let caller = Caller::of(&self.deployment);
        let name = format!("{}.{seed}", name_of(cell));
        let beating = self.start_beats(&caller, &name);
        let mut load = Load::start(&caller, &name, seed);
        wait_for("the clients to be served", || match load.call_log.known().len() {
            0..5 => Err("not yet"),
            _ => Ok(()),
        });

        let injected = InjectedFault::new(&mut self.deployment, cell, &mut rng);
        let until = Instant::now() + FAULT_DURATION;
        let victims = injected.victims.clone();
        let change = self.change_members(&caller, until);
        thread::sleep(until.saturating_duration_since(Instant::now()));
        injected.heal(&mut self.deployment);
        let healed = Instant::now();
        wait_for_writes(&caller);
        let silence = healed.elapsed();

        self.settle_members(&caller, &change);
        self.deployment.cluster.wait_until_healthy();
        for remote in &self.deployment.remotes {
            remote.wait_for_status(&self.deployment.cluster, "running");
        }
        load.stop();
        self.end_beats(&beating, &load.call_log);
        self.wait_until_idle(&caller, &name);
        let recorded = self.commits.events().clone();
        let found = Observations {
            cluster: &self.deployment.cluster,
            recorded: &recorded,
            call_log: &load.call_log,
            name: &name,
            // Jobs fail when their guardians are killed.
            may_fail: cell.1 == Target::Worker,
        };
        let errors = found.judge();
        let shown: Vec<_> = errors.iter().take(20).map(String::as_str).collect();
        assert!(errors.is_empty(), "{} violations:\n{}", errors.len(), shown.join("\n"));
        for id in &beating {
            self.beats.assert_no_overlap(id);
            assert_eq!(
                self.beats.alive(id),
                Vec::<String>::new(),
                "finished job {id} still has processes"
            );
        }
        for cron in &self.crons {
            assert_each_tick_once(&self.deployment.cluster, cron);
        }
        let change = match change {
            Change::Join(_) => "one joined",
            Change::Leave => "one left",
        };
        format!(
            "victims {victims:?}, {change}, {}, writes after {:.1} s, {} events with {} gaps",
            summary(&load.call_log.calls()),
            silence.as_secs_f32(),
            recorded.len(),
            recorded.iter().filter(|(_, event)| event.is_none()).count(),
        )
    }

    pub(super) fn stop(self) {
        self.commits.stop();
    }

    /// Tries to add a fourth replica during the fault, or to remove it if there is one.
    fn change_members(&mut self, caller: &Caller, until: Instant) -> Change {
        if self.deployment.count() == 4 {
            let path = format!("/api/v0/meta/members/{}", self.deployment.cluster.replicas[3].id);
            caller.until(until, "DELETE", &path, "");
            return Change::Leave;
        }
        self.deployment.prepare_fourth();
        let invitation = invite(caller, until).ok();
        if let Some(invitation) = &invitation {
            let mut join = self.join(invitation);
            while Instant::now() < until && matches!(join.try_wait(), Ok(None)) {
                thread::sleep(Duration::from_millis(10));
            }
            join.kill().expect("kill failed");
            join.wait().expect("wait failed");
        }
        Change::Join(invitation)
    }

    fn join(&self, invitation: &str) -> Child {
        let mut join = Command::new(STINT);
        join.args(["cluster", "join", "--invitation", invitation, "--config"]);
        join.arg(&self.deployment.cluster.replicas[3].config);
        join.stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("spawn failed")
    }

    /// Completes the membership change.
    fn settle_members(&mut self, caller: &Caller, change: &Change) {
        match change {
            Change::Leave => self.deployment.remove_fourth(),
            Change::Join(invitation) => {
                let again = || wait_for("an invitation", || invite(caller, Instant::now()));
                let invitation = invitation.clone().unwrap_or_else(again);
                wait_for("the fourth replica to join", || {
                    let joined = self.deployment.cluster.join(3, &invitation);
                    if joined.code == Some(0) { Ok(()) } else { Err(joined) }
                });
                self.deployment.cluster.start_as_voter(0, 3);
            }
        }
    }

    fn start_beats(&self, caller: &Caller, name: &str) -> Vec<String> {
        let beat = |(n, (action, place))| {
            let (needs, cell) = (json!({"slots": 1}), json!({"CELL": name}));
            let job =
                json!({"action": action, "where": place, "capacityMap": needs, "parameters": cell});
            let id = caller.submit(&format!("beat-{n}-{name}"), &job.to_string());
            self.beats.wait_for(&id);
            id
        };
        BEATS.into_iter().enumerate().map(beat).collect()
    }

    /// Cancels the heartbeat jobs and waits until they have finished.
    fn end_beats(&self, beating: &[String], call_log: &CallLog) {
        for job in beating {
            let (via, kind, result) = (String::new(), CallKind::Cancel, CallResult::Unknown);
            call_log.add(Call {
                via,
                began: now(),
                ended: now(),
                job: Some(parse_id(job)),
                kind,
                result,
            });
            wait_for("a heartbeat job to finish", || {
                let now = self.deployment.cluster.job(0, job);
                if is_finished(&now) {
                    return Ok(());
                }
                let path = format!("/api/v0/jobs/{job}/cancel");
                self.deployment.cluster.post(0, &path, "").map_err(Value::from)?;
                Err(now)
            });
        }
    }

    /// Waits until all jobs of this cell have finished and the watch has caught up.
    fn wait_until_idle(&self, caller: &Caller, name: &str) {
        wait_for("all jobs of the cell to finish", || {
            let jobs = self.deployment.cluster.list(0, &format!("text={name}"))?;
            let live: Vec<_> = jobs.iter().filter(|job| !is_finished(job)).collect();
            if live.is_empty() { Ok(()) } else { Err(format!("{live:?}")) }
        });
        let marker = caller.submit(&format!("marker-{name}"), r#"{"action":"noop"}"#);
        wait_for("the watch to catch up", || {
            let recorded = self.commits.events();
            let mut events = recorded.iter().rev().filter_map(|(_, event)| event.as_ref());
            let has_ended = events.any(|event| event.name == marker && event.kind == "job_ended");
            if has_ended { Ok(()) } else { Err(recorded.len()) }
        });
    }
}

/// Waits until some replica accepts a job.
fn wait_for_writes(caller: &Caller) {
    wait_for("writes to resume", || {
        match caller.until(Instant::now(), "POST", "/api/v0/jobs", r#"{"action":"noop"}"#) {
            Outcome::Done(_) => Ok(()),
            other @ (Outcome::Refused(..) | Outcome::Unknown(_)) => Err(other),
        }
    });
}

/// Asks the replicas in turn for an invitation, until the deadline.
fn invite(caller: &Caller, until: Instant) -> Result<String, Outcome> {
    match caller.until(until, "POST", "/api/v0/meta/invitations", r#"{"expiresIn":"10m"}"#) {
        Outcome::Done(response) => {
            Ok(response["invitation"].as_str().expect("no invitation").to_owned())
        }
        other @ (Outcome::Refused(..) | Outcome::Unknown(_)) => Err(other),
    }
}
