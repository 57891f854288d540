//! The job lifecycle: child jobs, drains, capacity changes and all the ways in which a job can end.

mod capacity;
mod children;
mod drain;
mod encrypted;
mod flood;
mod guardian;
mod outcomes;
mod races;
mod token;

use serde_json::Value;

use crate::support::Cluster;
use crate::support::records::output_lines;

/// Fetches a worker from replica `i`.
fn worker(cluster: &Cluster, i: usize, id: &str) -> Value {
    let response = cluster.get(i, "/api/v0/workers").expect("request failed");
    let json = response.json();
    let workers = json["workers"].as_array().expect("no workers");
    workers.iter().find(|worker| worker["id"] == id).expect("no worker").clone()
}

/// Returns how each attempt of a job ended, in order.
fn attempt_outcomes(job: &Value) -> Vec<&str> {
    let attempts = job["attempts"].as_array().expect("no attempts");
    attempts.iter().map(|attempt| attempt["end"].as_str().expect("no end")).collect()
}
