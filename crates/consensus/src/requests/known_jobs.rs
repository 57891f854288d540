//! Checks whether a job exists, for each submission with an idempotency key.
//!
//! A filter in memory answers for nearly every new job. For the others, the switch to a blocking thread and the read
//! transaction cost more than the lookup, so concurrent callers share both.

use std::sync::Arc;

use stint_core::JobId;
use tokio::sync::{mpsc, oneshot};

use crate::requests::handle::{JobLookup, Requests};

impl Requests {
    /// Returns whether the job is certainly absent from what this replica has applied.
    pub(crate) async fn lacks_job(&self, id: JobId) -> bool {
        {
            let view = self.node.applied.read();
            if view.state.job(id).is_some() || view.leaving.contains_key(&id) {
                return false;
            }
        }
        // A job leaves the view only after history has it, so the view must be checked first.
        if self.node.applied.store().state.excludes(&id.to_bytes()) {
            return true;
        }
        let (exists, answer) = oneshot::channel();
        self.job_lookups.send(JobLookup { id, exists }).await.is_ok() && answer.await == Ok(false)
    }

    /// Reads history once for all waiting callers. After an error they get no answer.
    pub(crate) async fn answer_job_lookups(self: Arc<Self>, mut queue: mpsc::Receiver<JobLookup>) {
        let mut waiting = Vec::new();
        while let Some(first) = queue.recv().await {
            // Requests that have already arrived can join.
            tokio::task::yield_now().await;
            waiting.push(first);
            waiting.extend(std::iter::from_fn(|| queue.try_recv().ok()));
            let ids: Vec<_> = waiting.iter().map(|lookup| lookup.id.to_bytes()).collect();
            let state = self.node.applied.store().state.clone();
            let found = self.node.blocking(move || state.has(&ids)).await.unwrap_or_default();
            for (lookup, exists) in waiting.drain(..).zip(found) {
                // The caller may have disconnected.
                lookup.exists.send(exists).ok();
            }
        }
    }
}
