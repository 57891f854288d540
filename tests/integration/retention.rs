//! History compaction keeps what the settings say, identically on every replica, and removes the rest.

mod killed;
mod replicas;
mod ticks;
mod wiped;

use std::path::Path;

use serde_json::Value;

use crate::support::Cluster;
use crate::support::records::output_lines;
use crate::support::requests::wait_for_response;

const PATH: &str = "/api/v0/meta/settings";

/// An action whose output is unique to each job.
const ACTIONS: &str = r#"
[actions.say]
command = ["sh", "-c", "echo the mark of $STINT_PARAM_N.; echo and more"]
"#;

fn settings(cluster: &Cluster, body: &str) {
    cluster.assert_post(0, PATH, body, 202);
}

/// Runs a compaction, and returns its job and output.
fn compact(cluster: &Cluster) -> (Value, Vec<String>) {
    let id = cluster.submit(0, r#"{"action":"onlinegc_joblogs"}"#);
    let job = cluster.wait_for_status(0, &id, "done");
    (job, output_lines(cluster, 0, &id))
}

/// Fetches the raw first page of the job list.
fn list(cluster: &Cluster, i: usize) -> String {
    let path = "/api/v0/jobs?limit=0";
    wait_for_response(path, 200, || cluster.get(i, path)).body
}

/// Asserts that all replicas return the same list, and returns its jobs.
fn agreed_jobs(cluster: &Cluster) -> Vec<Value> {
    let first = list(cluster, 0);
    for i in 1..cluster.replicas.len() {
        assert_eq!(list(cluster, i), first, "replica {i} has a different list");
    }
    let json: Value = serde_json::from_str(&first).expect("invalid JSON");
    json["jobs"].as_array().expect("no jobs").clone()
}

/// Returns whether any file under `dir` contains these bytes.
fn is_on_disk(dir: &Path, bytes: &[u8]) -> bool {
    let Ok(entries) = std::fs::read_dir(dir) else { return false };
    entries.flatten().any(|entry| {
        let path = entry.path();
        if path.is_dir() {
            return is_on_disk(&path, bytes);
        }
        // The file may have been removed meanwhile.
        let file = std::fs::read(&path).unwrap_or_default();
        file.windows(bytes.len()).any(|window| window == bytes)
    })
}
