//! Cancels and deletes jobs.

use crate::change::{family, workflow};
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
    let job = state.expect_job(id);
    let run = job.step().filter(|_| job.is_blocked()).map(|link| state.expect_job(link.run));
    if let Some(run) = run.filter(|run| run.is_unwanted()) {
        let reason = workflow::run::canceled_with(run);
        workflow::skip(state, events, id, reason);
    } else if job.is_unstarted() {
        family::end(state, events, id, Status::Cancel);
    } else {
        stop(state, events, id);
    }
}

/// Cancels a job and all its descendants, even the steps that always run. Idempotent.
pub(crate) fn force(state: &mut State, events: &mut Events, id: JobId) -> Answer {
    cancel(state, events, id)?;
    cancel_descendants(state, events, id);
    Ok(Reply::Ok)
}

fn cancel_descendants(state: &mut State, events: &mut Events, id: JobId) {
    for child in state.children(id).collect::<Vec<_>>() {
        if state.expect_job(child).needs_cancel() {
            cancel_one(state, events, child);
        }
        cancel_descendants(state, events, child);
    }
}

/// Deletes a job: immediately if it is queued, otherwise once its worker has stopped it.
///
/// An unknown job may be in history, which removes it on [`Event::Deleted`]. If it is not there either,
/// nothing happens.
pub(crate) fn delete(state: &mut State, events: &mut Events, id: JobId) -> Reply {
    match state.jobs.get(&id) {
        None => events.push(Event::Deleted(id)),
        Some(job) if job.is_unstarted() => family::end(state, events, id, Status::Deleted),
        Some(_) => {
            let is_run = state.change(id, |job| job.delete_requested = true).is_started_run();
            stop(state, events, id);
            if is_run {
                cancel_descendants(state, events, id);
            }
        }
    }
    Reply::Ok
}

/// Requests cancellation of a job that has started, and of its children.
fn stop(state: &mut State, events: &mut Events, id: JobId) {
    let now = state.now;
    let job = state.change(id, |job| {
        job.cancel_requested = true;
        if job.status == Status::Running {
            job.set_status(Status::CancelRequest, now);
        }
    });
    let is_run = job.is_started_run();
    events.push(Event::CancelRequested(job));
    if is_run {
        workflow::run::stop(state, events, id);
    } else {
        family::cancel_children(state, events, id);
    }
}
