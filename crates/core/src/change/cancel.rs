//! Handles the commands that cancel and delete jobs.

use crate::change::{cancellation, consequence, ending, failures};
use crate::record::{Answer, ConsequenceKind, Event, Events, JobId, Refusal, Reply, Status};
use crate::state::State;

/// Cancels a job and its children. Idempotent.
pub(crate) fn cancel(state: &mut State, events: &mut Events, id: JobId) -> Answer {
    if !state.jobs.contains_key(&id) {
        return Err(Refusal::NoSuchJob(id));
    }
    cancellation::cancel(state, events, id);
    consequence::follow(state, events);
    Ok(Reply::Ok)
}

/// Cancels a job and all its descendants, even the steps that always run. Idempotent.
pub(crate) fn force(state: &mut State, events: &mut Events, id: JobId) -> Answer {
    cancel(state, events, id)?;
    state.consequences.push(ConsequenceKind::CancelDescendants.of(id));
    consequence::follow(state, events);
    Ok(Reply::Ok)
}

/// Deletes a job: immediately if it is queued, otherwise once its worker has stopped it.
///
/// An unknown job may be in history, which removes it on [`Event::Deleted`]. If it is not there either,
/// nothing happens.
pub(crate) fn delete(state: &mut State, events: &mut Events, id: JobId) -> Reply {
    match state.jobs.get(&id) {
        None => {
            failures::deleted(state, id);
            events.push(Event::Deleted(id));
        }
        Some(job) if job.is_unstarted() => ending::end(state, events, id, Status::Deleted),
        Some(_) => {
            let is_run = state
                .change(id, |job| job.extra_mut().delete_requested = true)
                .is_some_and(|job| job.is_started_workflow());
            cancellation::stop(state, events, id);
            if is_run {
                state.consequences.push(ConsequenceKind::CancelDescendants.of(id));
            }
        }
    }
    consequence::follow(state, events);
    Reply::Ok
}
