//! Runs random workflows during one cell of the test matrix, and checks how their steps were released.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Instant;

use serde_json::{Value, json};
use stint_checkers::{History, NO_WORKFLOWS, STEPS, WORKFLOW, check_history, random_workflows};
use stint_core::{CapacityMap, Step, StepKind, When, Workflow};
use stint_test_rng::Rng;

use super::call_log::Outcome;
use super::load::{Caller, pause};
use crate::support::records::{entries, is_finished, parse_id};
use crate::support::watcher::WatchRecord;
use crate::support::{Cluster, text, wait_for};

/// A client that applies and prunes workflows, and submits and cancels their runs.
pub(super) struct WorkflowLoad {
    should_stop: Arc<AtomicBool>,
    client: Option<JoinHandle<()>>,
}

impl WorkflowLoad {
    /// Submits a first run, so that every cell has one, and then starts the client.
    pub(super) fn start(cluster: &Cluster, caller: &Caller, seed: u64) -> Self {
        let mut rng = Rng::stream(seed, 1);
        let file = json!({"text": random_workflows(&mut rng), "prune": true, "takeOver": true});
        cluster.post_until(0, "/api/v0/declarations", &file.to_string(), 200);
        let first_run = cluster.submit(0, &json!({"action": WORKFLOW}).to_string());
        let should_stop = Arc::new(AtomicBool::new(false));
        let client = thread::spawn({
            let (caller, should_stop) = (caller.clone(), Arc::clone(&should_stop));
            move || send_requests(&caller, rng, first_run, &should_stop)
        });
        Self { should_stop, client: Some(client) }
    }

    /// Stops the client and waits until all runs have finished.
    pub(super) fn finish(mut self, cluster: &Cluster) {
        self.should_stop.store(true, Ordering::Relaxed);
        self.client.take().expect("the client runs").join().expect("client failed");
        wait_for("all workflow runs to finish", || {
            let runs = cluster.list(0, &format!("action={WORKFLOW}"))?;
            runs.iter().find(|run| !is_finished(run)).map_or(Ok(()), |run| Err(run.to_string()))
        });
    }
}

impl Drop for WorkflowLoad {
    fn drop(&mut self) {
        self.should_stop.store(true, Ordering::Relaxed);
    }
}

/// Sends random requests. Failures are ignored, because the checker needs only the log.
fn send_requests(caller: &Caller, mut rng: Rng, mut last_run: String, should_stop: &AtomicBool) {
    let post = |path: &str, body: Value| {
        caller.retry_until(Instant::now(), "POST", &format!("/api/v0/{path}"), &body.to_string())
    };
    let apply = |text: &str| {
        drop(post("declarations", json!({"text": text, "prune": true, "takeOver": true})));
    };
    while !should_stop.load(Ordering::Relaxed) {
        match rng.below(8) {
            0 => apply(&random_workflows(&mut rng)),
            1 => {
                apply(NO_WORKFLOWS);
                thread::sleep(pause());
                apply(&random_workflows(&mut rng));
            }
            2 => drop(post(&format!("jobs/{last_run}/cancel?force={}", rng.one_in(2)), json!({}))),
            _ => {
                if let Outcome::Success(run) = post("jobs", json!({"action": WORKFLOW})) {
                    text(&run["id"]).clone_into(&mut last_run);
                }
            }
        }
        thread::sleep(rng.ms(200, 800));
    }
}

/// Checks the runs that were submitted in this part of the watch. Returns their number and the violations.
pub(super) fn check(cluster: &Cluster, recorded: &[WatchRecord]) -> (usize, Vec<String>) {
    let events = recorded.iter().filter_map(|(_, event)| event.as_ref());
    let submitted =
        events.filter(|event| event.kind == "job_submitted").filter_map(|event| event.job.as_ref());
    let runs = submitted.filter(|job| job.role == "run");
    let history = History {
        entries: entries(recorded, &CapacityMap::default()),
        graphs: runs.map(|run| (parse_id(&run.id), fetch_graph(cluster, &run.id))).collect(),
        is_from_watch: true,
        ..History::default()
    };
    (history.graphs.len(), check_history(&history, &[STEPS]))
}

/// Fetches the graph of a run, with the parts of each step that decide its release.
fn fetch_graph(cluster: &Cluster, run: &str) -> Arc<Workflow> {
    let response = cluster.get_with_retry(0, &format!("/api/v0/jobs/{run}/steps"));
    let steps = response["steps"].as_array().expect("no steps").iter().map(|step| {
        let definition = &step["definition"];
        let after = definition["after"].as_array().into_iter().flatten();
        Step {
            after: after.map(|name| text(name).to_owned()).collect(),
            when: When::named(text(&definition["when"])).expect("unknown condition"),
            may_fail: definition["mayFail"] == true,
            ..Step::new(text(&definition["name"]), StepKind::Action, "noop")
        }
    });
    Arc::new(Workflow::new(steps.collect()).expect("invalid graph"))
}
