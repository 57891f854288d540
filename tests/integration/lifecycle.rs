//! The job lifecycle: child jobs, drains, capacity changes and all the ways in which a job can end.

mod capacity;
mod children;
mod drain;
mod encrypted;
mod flood;
mod follow_ups;
mod guardian;
mod outcomes;
mod races;
mod retry_control;
mod submission_options;
mod token;
mod waiters;

use serde_json::Value;

use crate::support::records::{output_lines, unix_ms};
use crate::support::{Cluster, Options};

/// Starts one replica and declares a jobs file.
fn declared(text: &str) -> Cluster {
    let cluster =
        Cluster::start(&Options { worker: "declared_actions = true", ..Options::one_replica() });
    cluster.wait_for_newest_level();
    cluster.apply(text);
    cluster
}

/// Submits a job, and returns it once it has finished.
fn finished(cluster: &Cluster, job: &Value) -> Value {
    cluster.wait_for_finish(0, &cluster.submit(0, &job.to_string()))
}

/// Returns the output of a job as one text.
fn output(cluster: &Cluster, job: &Value) -> String {
    output_lines(cluster, 0, job["id"].as_str().expect("no ID")).join("\n")
}

fn ms_between(start: &Value, end: &Value) -> u64 {
    let [start, end] = [start, end].map(|time| unix_ms(time.as_str().expect("no time")));
    end - start
}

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
