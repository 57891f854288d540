//! Retries the jobs that a failure has canceled, once the job that failed has a retry.
//!
//! Their records are in history, so the state machine cannot do that. It has them as unresolved work until they return,
//! so any leader can continue, and a job that cannot return stays reported.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures_util::future::join_all;
use stint_core::JobId;
use tokio::time::Instant;

use crate::limits::{
    DEPENDANT_RECHECK_INTERVAL, DEPENDANTS_RETRIED_MAX, DEPENDANTS_SCANNED_MAX, WAIT_CHECK_PAUSE,
};
use crate::requests::handle::Requests;

/// Runs until shutdown.
pub(crate) async fn run(requests: Arc<Requests>) {
    let mut role = requests.node.role.subscribe();
    let mut progress = requests.node.applied.progress();
    let (mut stuck, mut recheck_at) = (BTreeSet::new(), Instant::now());
    loop {
        let is_leader = role.borrow_and_update().is_leader;
        progress.borrow_and_update();
        if recheck_at <= Instant::now() {
            (stuck, recheck_at) = (BTreeSet::new(), Instant::now() + DEPENDANT_RECHECK_INTERVAL);
        }
        // A job that has returned may have dependants itself.
        if is_leader && pass(&requests, &mut stuck).await {
            continue;
        }
        tokio::time::sleep(WAIT_CHECK_PAUSE).await;
        if !is_leader || stuck.is_empty() {
            tokio::select! {
                changed = progress.changed(), if is_leader => if changed.is_err() { return },
                changed = role.changed() => if changed.is_err() { return },
            }
        }
    }
}

/// Tries each dependant once whose predecessor is no longer unresolved. Returns whether any has returned.
async fn pass(requests: &Requests, stuck: &mut BTreeSet<JobId>) -> bool {
    let (mut from, mut has_returned) = (None, false);
    loop {
        let ready: Vec<_> = {
            let state = &requests.node.applied.read().state;
            let mut all = state.undone_dependants(from);
            let ready = all.by_ref().take(DEPENDANTS_SCANNED_MAX).filter(|(failed, id)| {
                state.unresolved_cause(*failed).is_none() && !stuck.contains(id)
            });
            let ready = ready.map(|(_, id)| id).take(DEPENDANTS_RETRIED_MAX).collect();
            from = all.next();
            ready
        };
        let outcomes = join_all(ready.iter().map(|id| requests.retry_dependant(*id))).await;
        for (id, outcome) in ready.into_iter().zip(outcomes) {
            match outcome {
                Ok(true) => has_returned = true,
                Ok(false) => {
                    stuck.insert(id);
                }
                Err(error) => {
                    tracing::warn!(%error, job = %id, "cannot retry a dependent job");
                    stuck.insert(id);
                }
            }
        }
        if from.is_none() || !requests.node.is_leader() {
            return has_returned;
        }
        tokio::task::yield_now().await;
    }
}
