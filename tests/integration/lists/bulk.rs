//! Bulk operations on many jobs.

use std::collections::BTreeSet;
use std::thread;

use rustix::process::Signal;
use serde_json::{Value, json};

use crate::support::program::signal;
use crate::support::{Cluster, Options, wait_for};

/// Ten times the number of jobs that one log entry changes.
const JOBS: usize = 2_560;

fn list_jobs(cluster: &Cluster, i: usize, query: &str) -> Vec<Value> {
    cluster.list(i, query).expect("no list")
}

fn ids_of(jobs: &[Value], name: &str) -> BTreeSet<String> {
    jobs.iter().map(|job| job[name].as_str().expect("no ID").to_owned()).collect()
}

#[cfg(all_tests)]
#[test]
fn bulk_operations_apply_once_across_a_leader_kill() {
    let mut cluster = Cluster::start(&Options::default());
    cluster.post(0, "/api/v0/queues/noop/pause", "").expect("request failed");
    cluster.submit_many(JOBS, &json!({"action": "noop", "parameters": {"WHY": "the bulk"}}));
    let unmatched = cluster.submit(0, r#"{"action":"noop","parameters":{"WHY":"another thing"}}"#);
    let job_command = |args: &[&str]| cluster.stint_json(&[&["job"], args].concat());
    let filter = ["--action", "noop", "--text", "the bulk"];
    let dry_run = job_command(&[&["cancel", "--dry-run"], &filter[..]].concat());
    assert_eq!((&dry_run["matched"], &dry_run["changed"]), (&JOBS.into(), &0.into()), "{dry_run}");
    assert_eq!(
        list_jobs(&cluster, 0, "status=waiting").len(),
        JOBS + 1,
        "a dry run changes nothing"
    );

    let done = job_command(&[&["cancel"], &filter[..]].concat());
    assert_eq!((&done["matched"], &done["changed"]), (&JOBS.into(), &JOBS.into()), "{done}");
    let canceled = list_jobs(&cluster, 1, "status=cancel");
    assert_eq!(ids_of(&canceled, "id").len(), JOBS);

    let leader = cluster.leader();
    let survivor = (leader + 1) % 3;
    let retry = thread::scope(|scope| {
        let retry =
            scope.spawn(|| job_command(&["retry", "--status", "cancel", "--action", "noop"]));
        wait_for("some jobs to be retried", || {
            let queues = cluster.get(survivor, "/api/v0/queues")?.json();
            let queues = queues["queues"].as_array().cloned().unwrap_or_default();
            let due =
                queues.iter().find(|queue| queue["action"] == "noop").map(|queue| &queue["due"]);
            let due = due.and_then(Value::as_u64).unwrap_or_default();
            if due > 500 { Ok(()) } else { Err(format!("{due} are due")) }
        });
        signal(cluster.pid(leader), Signal::KILL);
        retry.join().expect("thread panicked")
    });
    cluster.kill(leader);
    assert_eq!(retry["refused"], 0, "{retry}");
    let waiting = list_jobs(&cluster, survivor, "status=waiting");
    let retries: Vec<_> =
        waiting.into_iter().filter(|job| job["id"] != unmatched.as_str()).collect();
    assert_eq!(retries.len(), JOBS, "{retry}");
    assert_eq!(
        ids_of(&retries, "retryFromID"),
        ids_of(&canceled, "id"),
        "each job should be retried once"
    );
    let originals = list_jobs(&cluster, survivor, "status=cancel");
    assert_eq!(ids_of(&originals, "retriedByID"), ids_of(&retries, "id"));
}

#[test]
fn permanently_failed_jobs_can_be_retried_in_bulk() {
    let cluster = Cluster::start(&Options::one_replica());
    let job_command = |args: &[&str]| cluster.stint_json(&[&["job"], args].concat());
    let body = r#"{"action":"false","retries":1}"#;
    let first: BTreeSet<_> = (0..3).map(|_| cluster.submit(0, body)).collect();
    let done = cluster.run_job(0, r#"{"action":"noop"}"#);
    let failed =
        || job_command(&["list", "--failed"])["jobs"].as_array().cloned().expect("no jobs");
    wait_for("the retries to fail", || if failed().len() == 3 { Ok(()) } else { Err(failed()) });
    let last = failed();
    assert!(
        ids_of(&last, "id").is_disjoint(&first),
        "a job that was retried has not failed permanently"
    );
    assert_eq!(ids_of(&last, "retryFromID"), first);
    assert_eq!(
        job_command(&["list", "--status", "error"])["jobs"].as_array().map(Vec::len),
        Some(6)
    );

    let dry = job_command(&["retry", "--failed", "--dry-run"]);
    assert_eq!((&dry["matched"], &dry["changed"]), (&3.into(), &0.into()), "{dry}");
    let matched =
        dry["ids"].as_array().expect("no IDs").iter().map(|id| id.as_str().expect("no ID"));
    assert_eq!(matched.map(str::to_owned).collect::<BTreeSet<_>>(), ids_of(&last, "id"));
    let none = job_command(&["retry", "--failed", "--action", "noop"]);
    assert_eq!(none["matched"], 0, "{none}");
    let retried = job_command(&["retry", "--failed", "--action", "false"]);
    assert_eq!((&retried["matched"], &retried["changed"]), (&3.into(), &3.into()), "{retried}");
    wait_for("the new retries to fail", || {
        let again: Vec<_> = failed();
        let is_new = ids_of(&again, "id").is_disjoint(&ids_of(&last, "id"));
        if again.len() == 3 && is_new { Ok(()) } else { Err(again) }
    });

    let single = job_command(&["retry", "--again", &done]);
    assert_eq!(single["retryFromID"], done.as_str(), "{single}");
    let deleted = cluster.stint(&["job", "delete", "--status", "error"]);
    assert!(
        deleted.code == Some(0) && deleted.out.starts_with("delete: 12 of 12 jobs"),
        "{deleted:?}"
    );
    assert_eq!(
        job_command(&["list", "--action", "false"])["jobs"].as_array().map(Vec::len),
        Some(0)
    );
}
