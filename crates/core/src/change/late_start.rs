//! Keeps a rate where the jobs begin, although it counts their claims.
//!
//! Jobs that are claimed while their process loads would begin together. Each therefore reserves a later token, which
//! also keeps the other workers from claiming it. The job keeps its lease, so it loses no attempt and no place in an order.

use std::sync::Arc;

use crate::record::{Answer, Epoch, JobId, LeaseId, Reply, WorkerId};
use crate::state::State;

pub(crate) fn report(
    state: &mut State,
    worker: WorkerId,
    epoch: Epoch,
    job: JobId,
    lease: LeaseId,
) -> Answer {
    let (job, now) = (Arc::clone(state.job_under_lease(worker, epoch, job, lease)?), state.now);
    let delay = job.running_attempt().map_or_default(|run| now.since(run.started_at));
    let of_limits = state.limiters.count_late_start(&job.spec.action, delay, now);
    Ok(Reply::StartAfter(of_limits.max(state.queue.count_late_start(&job, delay, now))))
}
