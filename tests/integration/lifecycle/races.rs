//! Races cancel and delete against the end of a job, and checks that the resulting record is valid.

#![cfg(all_tests)]

use std::thread;
use std::time::Duration;

use serde_json::{Value, json};

use super::attempt_outcomes;
use crate::support::{Cluster, Options, wait_for};

const ACTIONS: &str = "[actions.short]\ncommand = [\"sleep\", \"{param:SECONDS}\"]\n";

/// Number of races of each kind.
const ROUNDS: u32 = 40;

/// The job's head start on its cancel. It moves toward a tie, which depends on the host and its load.
#[derive(Default)]
struct Lead {
    /// Delays the cancel if positive, and lengthens the job if negative.
    ms: i64,
    /// The last change. It doubles while the same side wins.
    step_ms: i64,
}

impl Lead {
    fn job_seconds(&self) -> String {
        Duration::from_millis(50 + self.ms.min(0).unsigned_abs()).as_secs_f64().to_string()
    }

    fn cancel_delay(&self) -> Duration {
        Duration::from_millis(self.ms.max(0).unsigned_abs())
    }

    fn help_the_loser(&mut self, has_job_won: bool) {
        let direction = if has_job_won { -1 } else { 1 };
        self.step_ms = direction * (2 * direction * self.step_ms).clamp(5, 200);
        self.ms += self.step_ms;
    }
}

/// Checks a job's record against the HTTP status that its cancel request got.
fn check_canceled(job: &Value, response: u16) {
    let outcome = attempt_outcomes(job);
    let is_possible = match (job["status"].as_str(), response) {
        // The job had already ended with its own result, and the cancel was rejected.
        (Some("done"), 409) => outcome == ["exited"],
        // The cancel was committed first, but the process exited by itself.
        (Some("done"), 204) => outcome == ["exited"] && job["attempts"][0]["exitCode"] == 0,
        // The job was canceled before it was claimed, or by its worker.
        (Some("cancel"), 204) => outcome.is_empty() || outcome == ["canceled"],
        _ => false,
    };
    assert!(is_possible, "the cancel returned {response}, but the job is {job}");
    check_record(job);
}

/// Checks the invariants of a finished job's record.
fn check_record(job: &Value) {
    assert_eq!(job["attempt"], attempt_outcomes(job).len(), "{job}");
    for attempt in job["attempts"].as_array().expect("no attempts") {
        assert!(attempt["endedAt"].is_string(), "a finished job has an unfinished attempt: {job}");
        assert_eq!(attempt["end"] == "exited", attempt["exitCode"].is_number(), "{job}");
    }
    assert!(job["waitReason"].is_null(), "{job}");
}

/// Submits a job and cancels it twice at once. Returns its final status.
fn race_cancel(cluster: &Cluster, job_seconds: &str, delay: Duration) -> String {
    let body = json!({"action": "short", "parameters": {"SECONDS": job_seconds}});
    let id = cluster.submit(0, &body.to_string());
    thread::sleep(delay);
    let path = &format!("/api/v0/jobs/{id}/cancel");
    let responses: Vec<_> = thread::scope(|scope| {
        let send =
            |i| scope.spawn(move || cluster.post(i, path, "").expect("request failed").status);
        let requests: Vec<_> = (0..2).map(send).collect();
        requests.into_iter().map(|request| request.join().expect("request failed")).collect()
    });
    let response = *responses.iter().min().expect("no responses");
    let job = cluster.wait_for_finish(2, &id);
    check_canceled(&job, response);
    // A finished record never changes.
    assert_eq!(cluster.job(1, &id), job);
    job["status"].as_str().expect("no status").to_owned()
}

#[test]
fn cancel_racing_with_exit_leaves_a_consistent_record() {
    let cluster = Cluster::start(&Options { actions: ACTIONS, ..Options::default() });
    let mut statuses = std::collections::BTreeSet::new();
    let mut lead = Lead::default();
    for round in 0..ROUNDS {
        // On an idle host, these delays range from before the claim to after the end.
        race_cancel(&cluster, "0.05", Duration::from_millis(u64::from(round) * 5));
        let status = race_cancel(&cluster, &lead.job_seconds(), lead.cancel_delay());
        lead.help_the_loser(status == "done");
        statuses.insert(status);
    }
    assert_eq!(statuses.len(), 2, "one side always won, so there was no race: {statuses:?}");
}

#[test]
fn delete_racing_with_exit_leaves_a_tombstone() {
    let cluster = Cluster::start(&Options { actions: ACTIONS, ..Options::default() });
    for round in 0..ROUNDS {
        let id = cluster.submit(0, r#"{"action":"short","parameters":{"SECONDS":"0.05"}}"#);
        thread::sleep(Duration::from_millis(u64::from(round) * 5));
        let path = format!("/api/v0/jobs/{id}");
        assert_eq!(cluster.delete(1, &path).expect("request failed").status, 204);
        let job = cluster.wait_for_status(2, &id, "deleted");
        assert!(
            attempt_outcomes(&job).iter().all(|outcome| ["exited", "canceled"].contains(outcome)),
            "{job}"
        );
        check_record(&job);
        let listed = cluster.get(0, "/api/v0/jobs?limit=0").expect("request failed").body;
        assert!(!listed.contains(&id), "a deleted job is in the list");
    }
    wait_for("all workers to be idle", || {
        let workers = cluster.get_json(0, "/api/v0/workers");
        let all = workers["workers"].as_array().expect("no workers").clone();
        if all.iter().all(|worker| worker["running"] == 0) { Ok(()) } else { Err(all) }
    });
}
