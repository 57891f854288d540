//! The v0 API as existing scripts use it: the example from its troubleshooting page, and a scheduled job.

use std::fs;
use std::time::Duration;

use jiff::Timestamp;
use serde_json::json;

use crate::support::records::parse_time;
use crate::support::{Cluster, Options};

/// Starts a cluster in which one worker has one `scan` and one `scanCheck`. Each job runs until the test
/// creates its gate file.
fn cluster() -> (Cluster, std::path::PathBuf) {
    let gates = tempfile::tempdir().expect("no temp dir").keep();
    // As in the example, only one worker has capacity. The other replicas only replicate.
    let actions = format!(
        "[actions.gated]\ncommand = [\"sh\", \"-c\", \"until [ -e {}/$1 ]; do sleep 0.02; done\", \"--\", \"{{param:GATE}}\"]\n",
        gates.display()
    );
    let options = Options {
        capacity: "{ scan = 1, scanCheck = 1 }",
        actions: Box::leak(actions.into_boxed_str()),
        replicas: 3,
        ..Options::default()
    };
    let cluster = Cluster::start(&options);
    for replica in &cluster.replicas[1..] {
        let path = format!("/api/v0/workers/{}/capacity", replica.id);
        cluster.assert_post(0, &path, r#"{"capacityMap":{}}"#, 202);
    }
    (cluster, gates)
}

fn submit(cluster: &Cluster, capacity: &str, gate: &str) -> String {
    let body = json!({
        "action": "gated",
        "parameters": {"GATE": gate},
        "capacityMap": {capacity: 1},
        "retries": 0,
        "deadline": "",
        "stopTimeout": "",
        "scheduledAt": "",
    });
    cluster.submit(1, &body.to_string())
}

#[test]
fn job_waits_until_its_capacity_is_free() {
    let (cluster, gates) = cluster();
    let worker = cluster.replicas[0].id.clone();
    let jobs = [
        submit(&cluster, "scan", "0"),
        submit(&cluster, "scan", "1"),
        submit(&cluster, "scanCheck", "2"),
    ];
    for id in [&jobs[0], &jobs[2]] {
        let job = cluster.wait_for_status(2, id, "running");
        assert_eq!(job["workerID"], worker.as_str(), "{job}");
    }
    let waiting = cluster.job(0, &jobs[1]);
    assert_eq!(waiting["status"], "waiting", "{waiting}");
    assert_eq!(waiting["workerID"], "", "{waiting}");
    assert_eq!(waiting["waitReason"], "the capacity scan: 1 is in use", "{waiting}");
    let response = cluster.get(1, "/api/v0/jobs?running=true").expect("request failed");
    let running = response.json();
    assert_eq!(running["jobs"].as_array().map(Vec::len), Some(2), "{running}");

    fs::write(gates.join("0"), "").expect("I/O error");
    cluster.wait_for_status(1, &jobs[0], "done");
    cluster.wait_for_status(1, &jobs[1], "running");
    for gate in ["1", "2"] {
        fs::write(gates.join(gate), "").expect("I/O error");
    }
    for id in &jobs {
        let job = cluster.wait_for_status(0, id, "done");
        assert_eq!(job["workerID"], worker.as_str(), "{job}");
    }
    fs::remove_dir_all(gates).expect("I/O error");
}

#[test]
fn unplaceable_job_reports_a_reason_and_blocks_no_other() {
    let (cluster, gates) = cluster();
    let stuck = submit(&cluster, "gpu", "never");
    let next = submit(&cluster, "scan", "next");
    cluster.wait_for_status(0, &next, "running");
    let job = cluster.job(0, &stuck);
    assert_eq!(job["status"], "waiting", "{job}");
    assert_eq!(job["waitReason"], "no live worker has the capacity gpu: 1", "{job}");
    let path = format!("/api/v0/workers/{}/capacity/", cluster.replicas[2].id);
    cluster.post(0, &path, r#"{"capacityMap":{"gpu":1}}"#).expect("request failed");
    fs::write(gates.join("never"), "").expect("I/O error");
    let job = cluster.wait_for_status(0, &stuck, "done");
    assert_eq!(job["workerID"], cluster.replicas[2].id.as_str(), "{job}");
    fs::write(gates.join("next"), "").expect("I/O error");
    cluster.wait_for_status(1, &next, "done");
    fs::remove_dir_all(gates).expect("I/O error");
}

#[test]
fn scheduled_job_does_not_start_early() {
    let cluster = Cluster::start(&Options::default());
    let scheduled_at = format!("{:.3}", Timestamp::now() + Duration::from_secs(2));
    let id = cluster.submit(0, &json!({"action": "noop", "scheduledAt": scheduled_at}).to_string());
    let job = cluster.wait_for_status(0, &id, "done");
    let started = parse_time(&job["attempts"][0]["startedAt"]);
    assert!(started >= parse_time(&scheduled_at.into()), "{job}");
}
