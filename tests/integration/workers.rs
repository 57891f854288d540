//! Remote workers, from invitation to removal. The replicas in these tests run no jobs.

pub(crate) mod capabilities;
mod configuration;
mod failover;
mod finishing;
mod fleet;
mod homes;
mod isolation;
mod joining;
mod leaving;
mod names;
mod placement;
mod reuse;

use serde_json::Value;

use crate::support::{Cluster, Options, wait_for};

/// Starts a cluster of one replica, for tests that need no more.
fn small_cluster() -> Cluster {
    Cluster::for_remote_workers(Options::one_replica()).start_replicas()
}

/// Submits a job and returns it once it has this status.
fn submit_and_wait(cluster: &Cluster, status: &str, job: &Value) -> Value {
    let id = cluster.submit(cluster.running_replica(), &job.to_string());
    cluster.wait_for_status(cluster.running_replica(), &id, status)
}

/// Waits until the output of `stint worker list` contains `expected_text`.
fn wait_for_list_text(cluster: &Cluster, expected_text: &str) {
    wait_for(expected_text, || {
        let run = cluster.stint(&["worker", "list"]);
        if run.out.contains(expected_text) || run.err.contains(expected_text) {
            Ok(())
        } else {
            Err(run)
        }
    });
}

/// Waits until `count` workers offer this action.
fn wait_until_offered(cluster: &Cluster, action: &str, count: usize) {
    wait_for("workers to offer the action", || {
        let response = cluster.get(0, &format!("/api/v0/actions/{action}"))?;
        if response.json()["workerCount"] == count { Ok(()) } else { Err(response.body) }
    });
}
