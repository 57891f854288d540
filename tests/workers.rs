//! Workers without a vote, from their invitation to their end. The replicas here run no jobs.

pub(crate) mod abilities;
mod configuration;
mod failover;
mod fleet;
mod joining;
mod leaving;
mod placement;

use serde_json::Value;

use crate::harness::{Cluster, Options, wait_for};

/// One replica, where more would show nothing more.
fn small() -> Cluster {
    Cluster::for_machines(Options { replicas: 1, ..Options::default() }).started()
}

/// Submits a job, and gives it when it has this status.
fn job_that_is(cluster: &Cluster, status: &str, job: &Value) -> Value {
    let id = cluster.submit(cluster.any(), &job.to_string());
    cluster.wait_for_status(cluster.any(), &id, status)
}

/// Waits until `stint worker list` says this.
fn list_says(cluster: &Cluster, words: &str) {
    wait_for(words, || {
        let run = cluster.stint(&["worker", "list"]);
        if run.out.contains(words) || run.err.contains(words) { Ok(()) } else { Err(run) }
    });
}

/// Waits until so many workers may run this action.
fn is_offered(cluster: &Cluster, action: &str, count: usize) {
    wait_for("workers to offer it", || {
        let answer = cluster.get(0, &format!("/api/v0/actions/{action}"))?;
        if answer.json()["workerCount"] == count { Ok(()) } else { Err(answer.body) }
    });
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_else(|| panic!("{value} is no text"))
}
