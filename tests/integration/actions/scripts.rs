//! Runs a script that is passed as a job parameter, and collects the outcome.

use serde_json::{Value, json};

use crate::support::{Cluster, wait_for};

/// A finished job and its output.
#[derive(Debug)]
pub(crate) struct FinishedJob {
    pub(crate) job: Value,
    /// The stdout lines.
    pub(crate) out: Vec<String>,
    /// All other lines.
    pub(crate) rest: String,
}

impl FinishedJob {
    #[track_caller]
    pub(crate) fn assert_failed(&self, expected: &str) {
        let reason = self.job["attempts"][0]["reason"].as_str().unwrap_or_default();
        assert!(
            self.job["status"] == "error" && reason.contains(expected),
            "not \"{expected}\": {self:?}"
        );
    }
}

pub(crate) fn run(cluster: &Cluster, action: &str, script: &str) -> FinishedJob {
    let body = json!({"action": action, "parameters": {"script": script}});
    wait_for_finish(cluster, &cluster.submit(0, &body.to_string()))
}

/// Submits a job and waits for its first line of output.
pub(crate) fn start_job(cluster: &Cluster, body: &Value) -> String {
    let id = cluster.submit(0, &body.to_string());
    wait_for("the first output line", || {
        page(cluster, &id, 0).pop().ok_or_else(|| cluster.job(0, &id))
    });
    id
}

pub(crate) fn wait_for_finish(cluster: &Cluster, id: &str) -> FinishedJob {
    let job = cluster.wait_for_finish(0, id);
    let (mut out, mut rest) = (Vec::new(), Vec::new());
    loop {
        let lines = page(cluster, id, out.len() + rest.len());
        if lines.is_empty() {
            return FinishedJob { job, out, rest: rest.join("\n") };
        }
        for line in lines {
            let stream = if line["source"] == "stdout" { &mut out } else { &mut rest };
            stream.push(line["data"].as_str().expect("not a string").to_owned());
        }
    }
}

fn page(cluster: &Cluster, id: &str, start: usize) -> Vec<Value> {
    wait_for("the job's output", || {
        let response = cluster.get(0, &format!("/api/v0/jobs/{id}/logs?offset={start}"))?.json();
        response.as_array().cloned().ok_or_else(|| response.to_string())
    })
}
