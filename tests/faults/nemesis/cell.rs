//! Runs one cell of the test matrix, that is, one fault on one target: start the load, inject the fault, heal
//! it, wait until idle, and check the history.

use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use stint_checkers::{Call, CallKind, CallResult};
use stint_test_rng::Rng;

use crate::faults::crons::counters::{assert_each_tick_once, put_every_second};
use crate::faults::fencing::heartbeats::Heartbeats;
use crate::support::program::STINT;
use crate::support::records::{is_finished, parse_id};
use crate::support::wait_for;
use crate::support::watcher::{Watcher, now};

use super::call_log::{CallLog, Outcome, summary};
use super::checks::Observations;
use super::deployment::Deployment;
use super::injection::InjectedFault;
use super::load::{Caller, Load};
use super::matrix::{Cell, FaultTarget, name_of};
use super::workflows::{self, WorkflowLoad};

/// How long a fault lasts. It exceeds lease and election timeouts.
const FAULT_DURATION: Duration = Duration::from_secs(4);

/// The heartbeat jobs that run during a fault, with their worker selectors. The `disconnect_timeout` of
/// `brief` expires during a fault, and that of `lasting` does not.
const HEARTBEAT_JOBS: [(&str, &str); 6] = [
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
    heartbeats: Heartbeats,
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
        let heartbeats = Heartbeats::new(dir.path());
        let deployment = Deployment::start(&heartbeats);
        let commits = Watcher::start(Caller::new(&deployment).client(), &[]);
        let put = |(action, missed)| put_every_second(&deployment.cluster, action, missed);
        let crons = [("tick", "all"), ("tock", "one")].map(put).into();
        Self { deployment, heartbeats, commits, crons, _dir: dir }
    }

    /// Runs a cell and returns a summary.
    pub(super) fn run_cell(&mut self, cell: Cell, seed: u64) -> String {
        let mut rng = Rng::new(seed);
        let caller = Caller::new(&self.deployment);
        let name = format!("{}.{seed}", name_of(cell));
        let heartbeat_jobs = self.start_heartbeat_jobs(&caller, &name);
        let first_event = self.commits.events().len();
        let workflow_load = WorkflowLoad::start(&self.deployment.cluster, &caller, seed);
        let mut load = Load::start(&caller, &name, seed);
        wait_for("the clients to be served", || match load.call_log.accepted_jobs().len() {
            0..5 => Err("not yet"),
            _ => Ok(()),
        });

        let injected = InjectedFault::new(&mut self.deployment, cell, &mut rng);
        let deadline = Instant::now() + FAULT_DURATION;
        let victims = injected.victims.clone();
        let change = self.change_members(&caller, deadline);
        thread::sleep(deadline.saturating_duration_since(Instant::now()));
        injected.heal(&mut self.deployment);
        let healed = Instant::now();
        wait_for_writes(&caller);
        let recovery_time = healed.elapsed();

        self.finish_member_change(&caller, &change);
        self.deployment.cluster.wait_until_healthy();
        for remote in &self.deployment.remotes {
            remote.wait_for_status(&self.deployment.cluster, "running");
        }
        load.stop();
        self.cancel_heartbeat_jobs(&heartbeat_jobs, &load.call_log);
        workflow_load.finish(&self.deployment.cluster);
        self.wait_until_idle(&caller, &name);
        let recorded = self.commits.events().clone();
        let observations = Observations {
            cluster: &self.deployment.cluster,
            recorded: &recorded,
            call_log: &load.call_log,
            name: &name,
            // Jobs fail when their guardians are killed.
            may_fail: cell.1 == FaultTarget::Worker,
        };
        let (runs, mut violations) =
            workflows::check(&self.deployment.cluster, &recorded[first_event..]);
        violations.extend(observations.violations());
        self.assert_no_violations(&violations, &heartbeat_jobs);
        let change = match change {
            Change::Join(_) => "one joined",
            Change::Leave => "one left",
        };
        format!(
            "victims {victims:?}, {change}, {}, {runs} workflow runs, writes after {:.1} s, {} events with {} gaps",
            summary(&load.call_log.calls()),
            recovery_time.as_secs_f32(),
            recorded.len(),
            recorded.iter().filter(|(_, event)| event.is_none()).count(),
        )
    }

    /// Asserts that the checkers found nothing, that runs were fenced, and that each tick is accounted for.
    fn assert_no_violations(&self, violations: &[String], heartbeat_jobs: &[String]) {
        let first = violations[..violations.len().min(20)].join("\n");
        assert!(violations.is_empty(), "{} violations:\n{first}", violations.len());
        for id in heartbeat_jobs {
            self.heartbeats.assert_no_overlap(id);
            assert_eq!(
                self.heartbeats.alive(id),
                Vec::<String>::new(),
                "finished job {id} still has processes"
            );
        }
        for cron in &self.crons {
            assert_each_tick_once(&self.deployment.cluster, cron);
        }
    }

    pub(super) fn stop(self) {
        self.commits.stop();
    }

    /// Tries to add a fourth replica during the fault, or to remove it if there is one.
    fn change_members(&mut self, caller: &Caller, deadline: Instant) -> Change {
        if self.deployment.count() == 4 {
            let path = format!(
                "/api/v0/meta/members/{}?force=true",
                self.deployment.cluster.replicas[3].id
            );
            caller.retry_until(deadline, "DELETE", &path, "");
            return Change::Leave;
        }
        self.deployment.prepare_fourth();
        let invitation = invite(caller, deadline).ok();
        if let Some(invitation) = &invitation {
            let mut join = self.join(invitation);
            while Instant::now() < deadline && matches!(join.try_wait(), Ok(None)) {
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
    fn finish_member_change(&mut self, caller: &Caller, change: &Change) {
        match change {
            Change::Leave => self.deployment.remove_fourth(),
            Change::Join(invitation) => {
                let new_invitation =
                    || wait_for("an invitation", || invite(caller, Instant::now()));
                let invitation = invitation.clone().unwrap_or_else(new_invitation);
                wait_for("the fourth replica to join", || {
                    let joined = self.deployment.cluster.join(3, &invitation);
                    if joined.code == Some(0) { Ok(()) } else { Err(joined) }
                });
                self.deployment.cluster.start_as_voter(0, 3);
            }
        }
    }

    fn start_heartbeat_jobs(&self, caller: &Caller, name: &str) -> Vec<String> {
        let start_job = |(n, (action, selector))| {
            let (capacity, cell) = (json!({"slots": 1}), json!({"CELL": name}));
            let job = json!({"action": action, "where": selector, "capacityMap": capacity, "parameters": cell});
            let id = caller.submit(&format!("beat-{n}-{name}"), &job.to_string());
            self.heartbeats.wait_for(&id);
            id
        };
        HEARTBEAT_JOBS.into_iter().enumerate().map(start_job).collect()
    }

    /// Cancels the heartbeat jobs and waits until they have finished.
    fn cancel_heartbeat_jobs(&self, heartbeat_jobs: &[String], call_log: &CallLog) {
        for job in heartbeat_jobs {
            let (via, kind, result) = (String::new(), CallKind::Cancel, CallResult::Unknown);
            call_log.add(Call {
                via,
                started: now(),
                ended: now(),
                job: Some(parse_id(job)),
                kind,
                result,
            });
            wait_for("a heartbeat job to finish", || {
                let record = self.deployment.cluster.job(0, job);
                if is_finished(&record) {
                    return Ok(());
                }
                let path = format!("/api/v0/jobs/{job}/cancel");
                self.deployment.cluster.post(0, &path, "").map_err(Value::from)?;
                Err(record)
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
        match caller.retry_until(Instant::now(), "POST", "/api/v0/jobs", r#"{"action":"noop"}"#) {
            Outcome::Success(_) => Ok(()),
            other @ (Outcome::Rejected(..) | Outcome::Unknown(_)) => Err(other),
        }
    });
}

/// Asks the replicas in turn for an invitation, until the deadline.
fn invite(caller: &Caller, deadline: Instant) -> Result<String, Outcome> {
    match caller.retry_until(deadline, "POST", "/api/v0/meta/invitations", r#"{"expiresIn":"10m"}"#)
    {
        Outcome::Success(response) => {
            Ok(response["invitation"].as_str().expect("no invitation").to_owned())
        }
        other @ (Outcome::Rejected(..) | Outcome::Unknown(_)) => Err(other),
    }
}
