//! Kills the leader with SIGKILL while jobs run.

#![cfg(all_tests)]

use std::collections::BTreeMap;

use serde_json::Value;

use crate::support::{Cluster, Options, wait_for};

const JOBS: usize = 200;

#[test]
fn jobs_finish_exactly_once_across_a_leader_kill() {
    let mut cluster = Cluster::start(&Options {
        actions: "[actions.work]\ncommand = [\"sleep\", \"1\"]\n",
        ..Options::default()
    });
    let leader = cluster.leader();
    let ids: Vec<_> = (0..JOBS).map(|i| cluster.submit(i % 3, r#"{"action":"work"}"#)).collect();
    let dead = cluster.replicas[leader].id.clone();
    wait_for("the leader's worker to run a job", || {
        let path = format!("/api/v0/jobs?running=true&worker={dead}&limit=0");
        let jobs = cluster.get(leader, &path)?.json();
        let count = jobs["jobs"].as_array().map_or(0, Vec::len);
        if count > 0 { Ok(()) } else { Err(jobs.to_string()) }
    });
    cluster.kill(leader);
    let other = (leader + 1) % 3;
    let mut attempts_by_outcome: BTreeMap<String, usize> = BTreeMap::new();
    for id in &ids {
        let job = cluster.wait_for_status(other, id, "done");
        assert_done_once(&job);
        for attempt in job["attempts"].as_array().expect("no attempts") {
            let end = attempt["end"].as_str().expect("no end").to_owned();
            if end == "worker_dead" {
                assert_eq!(attempt["workerID"], dead.as_str(), "{job}");
            }
            *attempts_by_outcome.entry(end).or_default() += 1;
        }
        if job["attempts"].as_array().is_some_and(|attempts| attempts.len() > 1) {
            assert_ne!(job["workerID"], dead.as_str(), "{job}");
        }
    }
    assert_eq!(attempts_by_outcome.get("exited"), Some(&JOBS), "{attempts_by_outcome:?}");
    assert!(
        attempts_by_outcome.contains_key("worker_dead"),
        "the dead worker ran nothing: {attempts_by_outcome:?}"
    );
}

/// Asserts that only the last attempt exited, and that leases increase.
fn assert_done_once(job: &Value) {
    let attempts = job["attempts"].as_array().expect("no attempts");
    let exited = attempts.iter().filter(|attempt| attempt["end"] == "exited").count();
    assert_eq!(exited, 1, "{job}");
    assert_eq!(attempts.last().map(|attempt| &attempt["end"]), Some(&"exited".into()), "{job}");
    let leases: Vec<_> = attempts.iter().map(|attempt| attempt["lease"].as_u64()).collect();
    assert!(leases.windows(2).all(|pair| pair[0] < pair[1]), "{job}");
}

#[test]
fn accepted_jobs_survive_repeated_leader_kills() {
    let mut cluster = Cluster::start(&Options::default());
    let later = r#"{"action":"noop","scheduledAt":"2099-01-01T00:00:00Z"}"#;
    let mut accepted = Vec::new();
    for _ in 0..4 {
        let leader = cluster.leader();
        for i in 0..30 {
            if i == 15 {
                cluster.kill(leader);
            }
            let address = &cluster.replicas[(leader + i) % 3].address;
            if let Ok(response) = crate::support::http::post(address, "/api/v0/jobs", later)
                && response.status == 202
            {
                accepted.push(response.json()["id"].as_str().expect("no ID").to_owned());
            }
        }
        cluster.spawn(leader);
        cluster.wait_until_healthy();
    }
    assert!(accepted.len() > 60, "only {} were accepted", accepted.len());
    for id in &accepted {
        for i in 0..3 {
            assert_eq!(cluster.job(i, id)["status"], "waiting");
        }
    }
}
