//! Runs with a `disconnect_timeout` survive outages, and stay fenced.

mod clones;
mod outage;
mod waiting;

use serde_json::{Value, json};

use crate::faults::fencing::heartbeats::Heartbeats;
use crate::support::remote::RemoteWorker;
use crate::support::{Cluster, Options};

/// Starts a cluster whose replicas run no jobs.
fn cluster(replicas: usize) -> Cluster {
    Cluster::for_remote_workers(Options { replicas, ..Options::default() }).start_replicas()
}

/// Starts a remote worker with this label, a short lease, and the action `beat` with these extra keys.
fn heartbeat_worker(
    cluster: &Cluster,
    heartbeats: &Heartbeats,
    label: &str,
    keys: &str,
) -> RemoteWorker {
    let worker =
        format!("[worker]\nlease_ttl = '3s'\ndeclared_actions = true\nlabels.{label} = ''\n");
    RemoteWorker::new(cluster, &(worker + &heartbeats.action() + keys)).start(cluster)
}

fn submit(cluster: &Cluster, job: &Value) -> String {
    cluster.submit(cluster.running_replica(), &job.to_string())
}

/// Submits a `beat` job for the workers that match, and waits until it runs.
fn start_heartbeat_job(cluster: &Cluster, heartbeats: &Heartbeats, selector: &str) -> String {
    let id = submit(cluster, &json!({"action": "beat", "where": selector}));
    heartbeats.wait_for(&id);
    id
}

#[track_caller]
fn assert_first_attempt(job: &Value, status: &str) {
    assert!(job["status"] == status && job["attempt"] == 1, "{job}");
}
