//! Applies a schedule's `expires`, which limits only the start of the work. Retries and later steps may run at any time.
//!
//! A run starts without a worker, so its work starts when a step is claimed or begins to wait.

use std::sync::Arc;

use crate::record::Job;
use crate::state::State;

/// Removes the expiry from a job that has left its queue, or from the run of a step. Returns the job's current record.
pub(crate) fn work_started(state: &mut State, job: Arc<Job>) -> Option<Arc<Job>> {
    if job.tick_expires_at().is_some() {
        return state.change(job.id, |job| job.policy.expires_at = None);
    }
    if let Some(root) = job.step().map(|link| link.root)
        && state.jobs.get(&root).is_some_and(|run| run.tick_expires_at().is_some())
    {
        state.change(root, |run| run.policy.expires_at = None);
    }
    Some(job)
}

/// Records the tick of a finished job as skipped, if the job has expired.
pub(crate) fn job_ended(state: &mut State, job: &Job) {
    if job.extra().is_expired
        && job.tick_expires_at().is_some()
        && let Some(key) = state.cron_of(job).map(|cron| cron.key())
    {
        state.crons.change(&key, |cron| cron.history.expire(job.id));
    }
}
