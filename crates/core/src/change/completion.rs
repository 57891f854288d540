//! The one place where a job finishes, whatever the cause: an exit, a lost worker, an expiry, a cancellation or a
//! deletion.
//!
//! [`complete`] decides the final status, moves the job out of the state, and then informs everything that depends on
//! the job. Code that has to react to the end of a job belongs in that list.

use std::sync::Arc;

use crate::change::{alarm, dependants, failures, health, retry, tick_expiry};
use crate::record::{Conclusion, Ending, Events, Job, JobId, JobRole, PendingItems, Status};
use crate::state::State;

/// Finishes a job that has no run and no unfinished children, and the ancestors that were waiting only for it.
pub(crate) fn complete(state: &mut State, events: &mut Events, id: JobId, ending: Ending) {
    let mut next = Some((id, ending));
    while let Some((id, ending)) = next {
        next = complete_one(state, events, id, ending);
    }
}

/// Finishes one job. Returns its parent with that parent's outcome, if the parent can finish now.
fn complete_one(
    state: &mut State,
    events: &mut Events,
    id: JobId,
    ending: Ending,
) -> Option<(JobId, Ending)> {
    if !state.jobs.get(&id)?.has_process() {
        state.resize(id, drop_working_data);
    }
    let status = final_status(state.jobs.get(&id)?, ending);
    failures::conclude_error(state, id, status);
    let job = state.jobs.get(&id)?;
    let is_failure = status == Status::Error && !matches!(ending, Ending::Final(_));
    let retry = if is_failure { retry::id_for(state, job) } else { None };
    // Holding the record makes the changes below copy it, so hold it only for a retry.
    let failed = retry.map(|retry| (Arc::clone(job), retry));
    if retry.is_some() {
        state.change(id, |job| job.extra_mut().retried_by = retry);
    }
    let ended = state.leave(events, id, status)?;
    failures::job_ended(state, events, &ended);
    match failed {
        Some((job, retry)) => retry::create(state, events, &job, retry),
        None => health::job_ended(state, events, &ended),
    }
    alarm::record_duration(state, &ended);
    tick_expiry::job_ended(state, &ended);
    dependants::job_ended(state, &ended);
    // `status` is from before a requested deletion, which does not undo a success.
    let is_skipped = ended.conclusion() == Conclusion::Skipped;
    let has_failed = status != Status::Done && !is_skipped && retry.is_none();
    let parent = state.change(ended.extra().parent?, |parent| {
        parent.extra_mut().children.left -= 1;
        parent.extra_mut().children.failed += u32::from(has_failed);
    })?;
    Some((parent.id, parent.extra().ending.filter(|_| parent.extra().children.left == 0)?))
}

/// Drops the data that a job needed only while it was unfinished, so that history does not store it.
fn drop_working_data(job: &mut Job) {
    match &mut job.flow_mut().role {
        JobRole::WorkflowRun(run) => {
            run.steps.iter_mut().for_each(|it| (it.result, it.result_encoding) = (None, None));
        }
        JobRole::FanOut(fan_out) => fan_out.pending = PendingItems::default(),
        JobRole::Process | JobRole::Approval(_) | JobRole::Wait(_) => {}
    }
}

fn final_status(job: &Job, ending: Ending) -> Status {
    match ending {
        Ending::Success if job.extra().children.failed == 0 => Status::Done,
        Ending::Success | Ending::Final(Status::WorkerDead | Status::WorkerShutdown)
            if job.status == Status::CancelRequest =>
        {
            Status::Cancel
        }
        Ending::Success | Ending::Failure => Status::Error,
        Ending::Final(status) => status,
    }
}
