//! Keeps a rate where the jobs begin, although it counts their claims.
//!
//! Jobs that are claimed while their process loads would begin together. So each asks again once its process is ready. If
//! it is too late, its worker keeps the process and gives the job back, and the next claim applies all rules as usual.

use std::sync::Arc;

use crate::record::{
    Answer, AttemptEnd, Epoch, Job, JobId, LeaseId, Reply, Span, WorkerId, limits,
};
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
    let action = &job.spec.action;
    let is_stopped = state.paused.contains_key(action) || state.queue.has_held_key(&job, now);
    let has_tokens = state.limiters.allows_late_start(action, delay, now)
        && state.queue.allows_late_start(&job, delay, now);
    if is_stopped || !has_tokens && given_back_in_a_row(&job) < limits::LATE_STARTS_MAX {
        return Ok(Reply::TooLate);
    }
    state.limiters.count_late_start(action, delay, now);
    state.queue.count_late_start(&job, delay, now);
    Ok(Reply::Ok)
}

fn given_back_in_a_row(job: &Job) -> usize {
    let ends = job.extra().attempts.iter().rev().filter_map(|it| it.end.as_ref());
    ends.take_while(|(_, end)| *end == AttemptEnd::Snoozed(Span::default())).count()
}
