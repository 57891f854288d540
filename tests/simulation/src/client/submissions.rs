//! Submits single jobs and batches. Some jobs belong to teams, and some wait for earlier jobs.

use std::time::Duration;

use http::{Method, StatusCode};
use serde_json::{Value, json};
use stint_checkers::{CallKind, CallResult, KEY};

use super::admin::DECLARED_ACTIONS;
use super::{Client, classify, id_of};
use crate::replica::{ACTION, CAPACITY, SERIES_ACTION};
use crate::waits::AWAITS;

const TRIES_MAX: usize = 8;
const PAUSE: Duration = Duration::from_millis(300);

impl Client {
    pub(super) async fn submit(&mut self, key: &str) {
        let job = self.random_job(key);
        let path = if self.rng.one_in(4) { "/jobs?wait=200ms" } else { "/jobs" };
        self.submit_until_answered(path, job, &[key.to_owned()]).await;
    }

    /// Submits enough jobs for a series. Some are so slow that those behind them go back.
    pub(super) async fn submit_series(&mut self, key: &str) {
        let keys: Vec<_> = (0..5).map(|at| format!("{key}.{at}")).collect();
        let job = |key: &String| {
            let (ms, lines) =
                (*self.rng.one_of(&["0", "20", "300", "1200"]), *self.rng.one_of(&["0", "1"]));
            let parameters = json!({"ms": ms, "lines": lines, "code": "0", KEY: key});
            json!({"action": SERIES_ACTION, "parameters": parameters, "capacityMap": {CAPACITY.0: 1}})
        };
        let jobs: Vec<_> = keys.iter().map(job).collect();
        self.submit_until_answered("/jobs/batch", json!({"jobs": jobs}), &keys).await;
    }

    /// Submits a delayed job, and enough jobs that wait for it to take the capacity of all workers.
    pub(super) async fn submit_waiters(&mut self, key: &str) {
        let job = |key: &str, awaited: &str, delay: &str| {
            let parameters =
                json!({"ms": "0", "lines": "0", "code": "0", KEY: key, AWAITS: awaited});
            json!({"action": ACTION, "parameters": parameters, "capacityMap": {CAPACITY.0: CAPACITY.1}, "delay": delay})
        };
        let known = self.jobs.len();
        self.submit_until_answered("/jobs", job(key, "", "2s"), &[key.to_owned()]).await;
        let Some(awaited) = self.jobs.get(known).map(ToString::to_string) else { return };
        let keys: Vec<_> = (0..6).map(|at| format!("{key}.{at}")).collect();
        let jobs: Vec<_> = keys.iter().map(|key| job(key, &awaited, "")).collect();
        self.submit_until_answered("/jobs/batch", json!({"jobs": jobs}), &keys).await;
    }

    /// Submits a batch. In some batches, the cluster must refuse the last job and therefore all.
    pub(super) async fn submit_batch(&mut self, key: &str) {
        let keys: Vec<_> = (0..self.rng.between(2, 3)).map(|at| format!("{key}.{at}")).collect();
        let mut jobs: Vec<_> = keys.iter().map(|key| self.random_job(key)).collect();
        if self.rng.one_in(4)
            && let Some(action) = jobs.last_mut().and_then(|job| job.get_mut("action"))
        {
            *action = json!("unknown");
        }
        self.trace.observations().batches.push(keys.clone());
        match self.submit_until_answered("/jobs/batch", json!({"jobs": jobs}), &keys).await {
            CallResult::Success(_) => self.trace.count("batch accepted"),
            CallResult::NotFound | CallResult::Rejected(_) => self.trace.count("batch refused"),
            _ => {}
        }
    }

    fn random_job(&mut self, key: &str) -> Value {
        let ms = *self.rng.one_of(&[0, 50, 500, 2_000, 2_500, 6_000]);
        let lines = *self.rng.one_of(&[0, 1, 2, 3, 5, 12]);
        let code = u64::from(self.rng.one_in(5));
        let parameters = json!({
            "ms": ms.to_string(), "lines": lines.to_string(), "code": code.to_string(), KEY: key,
        });
        let action = if self.rng.one_in(3) { *self.rng.one_of(&DECLARED_ACTIONS) } else { ACTION };
        let count = *self.rng.one_of(&[0, 0, 0, 0, 1, 2]);
        let after: Vec<_> =
            (0..count).filter_map(|_| Some(self.pick_recent_job()?.to_string())).collect();
        let when = *self.rng.one_of(&["success", "success", "failure", "always"]);
        json!({
            "action": action, "parameters": parameters, "retries": self.rng.below(2),
            "capacityMap": {CAPACITY.0: 1}, "after": after, "when": if after.is_empty() { "" } else { when },
        })
    }

    /// Sends the submission of the jobs with these keys, and repeats it a few times with the same idempotency key.
    /// Returns the last result.
    async fn submit_until_answered(
        &mut self,
        path: &str,
        body: Value,
        keys: &[String],
    ) -> CallResult {
        let mut result = self.submit_once(path, &body, keys).await;
        for _ in 1..TRIES_MAX {
            let is_answered = match result {
                // Sometimes repeat an accepted submission to test idempotency.
                CallResult::Success(_) => !self.rng.one_in(6),
                CallResult::NotFound => true,
                CallResult::Rejected(_) => self.rng.one_in(2),
                _ => false,
            };
            if is_answered {
                break;
            }
            tokio::time::sleep(PAUSE).await;
            self.trace.count("repeated submission");
            result = self.submit_once(path, &body, keys).await;
        }
        result
    }

    /// Sends a submission, and records one call for each of its jobs.
    async fn submit_once(&mut self, path: &str, body: &Value, keys: &[String]) -> CallResult {
        let idempotency_key = keys.first().map(String::as_str);
        let (start, response) =
            self.send(Method::POST, path, Some(body.clone()), idempotency_key).await;
        let result = classify(&response, StatusCode::ACCEPTED);
        let (status, answer) = response.unwrap_or_default();
        if status == StatusCode::TOO_MANY_REQUESTS && answer.to_string().contains("max_waiting") {
            self.trace.count("team queue full");
        }
        for (index, key) in keys.iter().enumerate() {
            let id = id_of(answer.pointer(&format!("/jobs/{index}")).unwrap_or(&answer));
            self.record_call(start.clone(), id, CallKind::Submit(key.clone()), result.clone());
            if matches!(result, CallResult::Success(_)) {
                let id = id.expect("a job that was accepted has an id");
                if !self.jobs.contains(&id) {
                    self.jobs.push(id);
                }
            }
        }
        result
    }
}
