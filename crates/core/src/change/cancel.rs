//! Cancels and deletes jobs.

use crate::change::family;
use crate::record::{Answer, Event, Events, JobId, Refusal, Reply, Status};
use crate::state::State;

/// Cancels a job and its children. A queued job ends immediately, and a running one is stopped by its worker.
/// Idempotent.
pub(crate) fn cancel(state: &mut State, events: &mut Events, id: JobId) -> Answer {
    if !state.jobs.contains_key(&id) {
        return Err(Refusal::NoSuchJob(id));
    }
    cancel_one(state, events, id);
    Ok(Reply::Ok)
}

/// Cancels a job that is known to be live.
pub(crate) fn cancel_one(state: &mut State, events: &mut Events, id: JobId) {
    if state.expect_job(id).is_claimable() {
        family::end(state, events, id, Status::Cancel);
    } else {
        stop(state, events, id);
    }
}

/// Deletes a job: immediately if it is queued, otherwise once its worker has stopped it.
///
/// An unknown job may be in history, which removes it on [`Event::Deleted`]. If it is not there either,
/// nothing happens.
pub(crate) fn delete(state: &mut State, events: &mut Events, id: JobId) -> Reply {
    match state.jobs.get(&id) {
        None => events.push(Event::Deleted(id)),
        Some(job) if job.is_claimable() => family::end(state, events, id, Status::Deleted),
        Some(_) => {
            state.change(id, |job| job.delete_requested = true);
            stop(state, events, id);
        }
    }
    Reply::Ok
}

/// Requests cancellation of a job that has been claimed, and of its children.
fn stop(state: &mut State, events: &mut Events, id: JobId) {
    let now = state.now;
    let job = state.change(id, |job| {
        job.cancel_requested = true;
        if job.status == Status::Running {
            job.set_status(Status::CancelRequest, now);
        }
    });
    events.push(Event::CancelRequested(job));
    family::cancel_children(state, events, id);
}
