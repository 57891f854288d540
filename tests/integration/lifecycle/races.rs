//! Races cancel and delete against the end of a job, and checks that the resulting record is valid.

use std::thread;
use std::time::Duration;

use serde_json::Value;

use super::attempt_outcomes;
use crate::support::{Cluster, Options, wait_for};

const ACTIONS: &str = "[actions.short]\ncommand = [\"sleep\", \"{param:SECONDS}\"]\n";

/// Number of races of each kind. Each round sends its request a little later.
const ROUNDS: u32 = 40;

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

#[test]
fn cancel_racing_with_exit_leaves_a_consistent_record() {
    let cluster = Cluster::start(&Options { actions: ACTIONS, ..Options::default() });
    let mut statuses = std::collections::BTreeSet::new();
    for round in 0..ROUNDS {
        let body = r#"{"action":"short","parameters":{"SECONDS":"0.05"}}"#;
        let id = cluster.submit(0, body);
        // The delays range from before the claim to after the end.
        thread::sleep(Duration::from_millis(u64::from(round) * 5));
        let path = format!("/api/v0/jobs/{id}/cancel");
        let responses: Vec<_> = thread::scope(|scope| {
            let send = |i| {
                scope.spawn({
                    let (cluster, path) = (&cluster, &path);
                    move || cluster.post(i, path, "").expect("request failed").status
                })
            };
            let requests: Vec<_> = (0..2).map(send).collect();
            requests.into_iter().map(|request| request.join().expect("request failed")).collect()
        });
        let response = *responses.iter().min().expect("no responses");
        let job = cluster.wait_for_finish(2, &id);
        check_canceled(&job, response);
        statuses.insert(job["status"].as_str().expect("no status").to_owned());
        // A finished record never changes.
        assert_eq!(cluster.job(1, &id), job);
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
