//! The job lifecycle: child jobs, drains, capacity changes and all the ways in which a job can end.

mod capacity;
mod children;
mod drain;
mod encrypted;
mod ends;
mod flood;
mod guardian;
mod races;
mod token;

use serde_json::Value;

use crate::support::program::{Run, stint};
use crate::support::records::{is_finished, lines};
use crate::support::{Cluster, wait_for};

/// Fetches a worker from replica `i`.
fn worker(cluster: &Cluster, i: usize, id: &str) -> Value {
    let response = cluster.get(i, "/api/v0/workers").expect("request failed");
    let json = response.json();
    let workers = json["workers"].as_array().expect("no workers");
    workers.iter().find(|worker| worker["id"] == id).expect("no worker").clone()
}

/// Returns how each attempt of a job ended, in order.
fn ends(job: &Value) -> Vec<&str> {
    let attempts = job["attempts"].as_array().expect("no attempts");
    attempts.iter().map(|attempt| attempt["end"].as_str().expect("no end")).collect()
}

/// Runs the CLI against the cluster.
fn cli(cluster: &Cluster, args: &[&str]) -> Run {
    let addresses = cluster.addresses();
    stint(&[&["--address", addresses.as_str()], args].concat())
}

/// Waits until replica `i` reports the job as finished, and returns it.
fn wait_for_finish(cluster: &Cluster, i: usize, id: &str) -> Value {
    wait_for("the job to finish", || {
        let job = cluster.job(i, id);
        if is_finished(&job) { Ok(job) } else { Err(job) }
    })
}
