//! Kills replicas in the middle of a compaction.

#![cfg(all_tests)]

use serde_json::json;

use crate::support::{Cluster, Options, wait_for};

use super::{agreed_jobs, settings};

/// Enough jobs for a compaction to take several steps.
const JOBS: usize = 1_200;

/// Number of jobs to keep.
const KEPT: usize = 20;

/// Number of tries, because on a busy machine the test can miss the running compaction.
const CLUSTERS_MAX: usize = 8;

fn submit_all(cluster: &Cluster) {
    cluster.submit_many(JOBS, &json!({"action": "noop"}));
    wait_for("all jobs to finish", || {
        let response = cluster.get(0, &format!("/api/v0/jobs?start={}&limit=1", JOBS - 1))?;
        let running = cluster.get(0, "/api/v0/jobs?running=true")?;
        let job = &response.json()["jobs"][0];
        let is_finished = job["status"] == "done" && running.json()["jobs"] == json!([]);
        if is_finished { Ok(()) } else { Err(format!("{response:?} {running:?}")) }
    });
}

#[test]
fn compaction_survives_worker_and_leader_kills() {
    assert!(
        (0..CLUSTERS_MAX).any(|_| compact_with_kills()),
        "the compaction always finished before the first kill"
    );
}

/// Asserts that a compaction finishes correctly despite two kills. Returns whether the first kill interrupted
/// it.
fn compact_with_kills() -> bool {
    let mut cluster = Cluster::start(&Options { lease_ttl: "2s", ..Options::default() });
    submit_all(&cluster);
    // Run them one at a time, so that the jobs scheduled last also finish last.
    let mut newest = Vec::new();
    for _ in 0..KEPT {
        let id = cluster.run_job(0, r#"{"action":"noop"}"#);
        newest.insert(0, id);
    }
    let keep = format!(r#"{{"jobHistoryCompactionEnabled":true,"jobHistoryToKeep":{KEPT}}}"#);
    settings(&cluster, &keep);
    let compaction = cluster.submit(0, r#"{"action":"onlinegc_joblogs"}"#);
    let mut killed = Vec::new();
    for round in 0..2 {
        let alive = (0..3).find(|i| !killed.contains(i)).expect("no live replica");
        let job = wait_for("the compaction to run", || {
            let job = cluster.job(alive, &compaction);
            if job["status"] == "running" || job["status"] == "done" { Ok(job) } else { Err(job) }
        });
        let victim = if round == 0 { cluster.replica_running(&job) } else { cluster.leader() };
        cluster.kill(victim);
        killed = vec![victim];
        if round == 0 {
            // Restart the replica while another worker continues the compaction.
            cluster.spawn(victim);
            killed.clear();
        }
    }
    let alive = (0..3).find(|i| !killed.contains(i)).expect("no live replica");
    let job = cluster.wait_for_status(alive, &compaction, "done");
    cluster.spawn(killed[0]);
    cluster.wait_until_healthy();
    let remaining = agreed_jobs(&cluster);
    let ids = remaining.iter().map(|job| job["id"].as_str().expect("no ID"));
    let remaining: Vec<_> = ids.filter(|id| *id != compaction).collect();
    assert_eq!(remaining, newest, "{job}");
    job["attempt"].as_u64() >= Some(2)
}
