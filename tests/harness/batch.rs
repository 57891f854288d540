//! Many jobs, for tests that are about what becomes of them.

use serde_json::{Value, json};

use super::{Cluster, wait_for};

/// Few enough for an entry that a busy machine commits in time.
const BATCH_JOBS: usize = 256;

impl Cluster {
    /// Submits the same job so many times. Their keys let a batch be sent again until it is accepted.
    pub(crate) fn submit_many(&self, count: usize, job: &Value) {
        let keyed = |n| {
            let mut job = job.clone();
            job["idempotencyKey"] = format!("many-{n}").into();
            job
        };
        let jobs: Vec<_> = (0..count).map(keyed).collect();
        for batch in jobs.chunks(BATCH_JOBS) {
            let body = json!({ "jobs": batch }).to_string();
            wait_for("a batch to be accepted", || {
                let answer = self.post(0, "/api/v0/jobs/batch", &body)?;
                assert!([202, 503].contains(&answer.status), "{answer:?}");
                if answer.status == 202 { Ok(()) } else { Err(format!("{answer:?}")) }
            });
        }
    }
}
