//! A client that applies random workflows, submits runs of them, and interferes with those runs.

use std::time::Duration;

use http::{Method, StatusCode};
use serde_json::{Value, json};
use stint_checkers::{CallKind, KEY, NO_WORKFLOWS, WORKFLOW, random_workflows};
use stint_core::JobId;

use super::{Client, classify, id_of};
use crate::trace::now;

impl Client {
    /// Sends random requests about workflows until the given time.
    pub(crate) async fn run_workflows(mut self, until: Duration) {
        let (mut runs, mut is_declared) = (Vec::new(), false);
        while now() < until {
            let run = runs.iter().rev().nth(self.rng.index(3)).copied();
            match (self.rng.below(24), run) {
                _ if !is_declared => is_declared = self.apply_random_workflows().await,
                (0 | 1, _) => is_declared = self.apply_random_workflows().await,
                (2, Some(_)) => is_declared = !self.apply(NO_WORKFLOWS, "workflows pruned").await,
                (3 | 4, Some(run)) => self.cancel_run(run).await,
                (5..=7, Some(run)) => self.resume_run(run).await,
                (8..=11, Some(run)) => self.learn_steps(run).await,
                (12 | 13, _) => self.cancel_or_delete(CallKind::Cancel).await,
                (14, _) => self.cancel_or_delete(CallKind::Delete).await,
                (15 | 16, _) => self.read().await,
                _ => runs.extend(self.submit_run().await),
            }
            let pause = self.rng.ms(100, 900);
            tokio::time::sleep(pause).await;
        }
    }

    async fn apply_random_workflows(&mut self) -> bool {
        let text = random_workflows(&mut self.rng);
        self.apply(&text, "workflows declared").await
    }

    /// Applies a jobs file with pruning. Returns whether that definitely succeeded.
    async fn apply(&mut self, text: &str, counter: &'static str) -> bool {
        let body = json!({"text": text, "prune": true});
        let (_, response) = self.send(Method::POST, "/declarations", Some(body), None).await;
        let is_applied = response.is_ok_and(|(status, _)| status == StatusCode::OK);
        if is_applied {
            self.trace.count(counter);
        }
        is_applied
    }

    async fn submit_run(&mut self) -> Option<JobId> {
        let key = format!("{}-{}", self.name, now().as_millis());
        let deadline = if self.rng.one_in(6) { "1s" } else { "" };
        let body = json!({"action": WORKFLOW, "parameters": {KEY: key}, "deadline": deadline});
        let (start, response) = self.send(Method::POST, "/jobs", Some(body), Some(&key)).await;
        let run = response.as_ref().ok().and_then(|(_, job)| id_of(job));
        self.record_call(
            start,
            run,
            CallKind::Submit(key),
            classify(&response, StatusCode::ACCEPTED),
        );
        self.jobs.extend(run);
        run
    }

    async fn cancel_run(&mut self, run: JobId) {
        let path = format!("/jobs/{run}/cancel?force={}", self.rng.one_in(3));
        let (start, response) = self.send(Method::POST, &path, None, None).await;
        self.record_call(
            start,
            Some(run),
            CallKind::Cancel,
            classify(&response, StatusCode::NO_CONTENT),
        );
    }

    /// Resumes a run. The cluster rejects this unless the run has failed or was canceled.
    async fn resume_run(&mut self, run: JobId) {
        let path = format!("/jobs/{run}/resume");
        let (_, response) = self.send(Method::POST, &path, Some(json!({})), None).await;
        if response.is_ok_and(|(status, _)| status.is_success()) {
            self.trace.count("run resumed");
        }
    }

    /// Adds the steps of a run to the jobs that this client reads, cancels and deletes.
    async fn learn_steps(&mut self, run: JobId) {
        let (_, response) =
            self.send(Method::GET, &format!("/jobs?parent={run}"), None, None).await;
        let Ok((_, page)) = response else { return };
        let steps = page.get("jobs").and_then(Value::as_array).into_iter().flatten();
        self.jobs.extend(steps.filter_map(id_of));
    }
}
