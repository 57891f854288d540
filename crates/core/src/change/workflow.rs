//! Runs workflows, and releases jobs that wait for other jobs.
//!
//! The end of a job only records its outcome, and queues a review of the run, fan-out or dependant that it affects.
//! Reviews follow the command. So a long chain needs no recursion, and a command that loops over jobs never finds that
//! ending one has released a later one.

use std::sync::Arc;

use crate::change::{cancellation, ending};
use crate::record::{Answer, ConsequenceKind, Event, Events, JobId, Reply};
use crate::state::State;

pub(super) mod after;
pub(super) mod approval;
pub(super) mod check;
pub(super) mod create;
mod description;
mod fan_out;
mod parameters;
mod release;
pub(super) mod resume;
pub(super) mod run;
pub(super) mod version;
pub(super) mod wait;
pub(super) mod workspace;

/// Handles [`crate::ConsequenceKind::Review`].
pub(crate) fn review(state: &mut State, events: &mut Events, id: JobId) {
    let Some(job) = state.jobs.get(&id) else { return };
    if job.is_blocked() {
        after::review(state, events, id);
    } else if job.is_started_workflow() {
        run::review(state, events, id);
    } else if job.fan_out().is_some() {
        fan_out::review(state, events, id);
    }
}

/// Handles a blocked job that expires, an approval or wait that times out, or a run that expires or reaches its deadline.
pub(crate) fn time_out(state: &mut State, events: &mut Events, id: JobId) {
    let Some(job) = state.jobs.get(&id) else { return };
    if job.is_blocked() {
        ending::expire(state, events, id);
    } else if job.approval().is_some() {
        approval::time_out(state, events, id);
    } else if job.day_wait().is_some() {
        wait::time_out(state, events, id);
    } else if job.tick_expires_at().is_some_and(|at| at <= state.now) {
        // No step has started, so there is nothing to clean up.
        state.change(id, |job| job.extra_mut().is_expired = true);
        cancellation::stop(state, events, id);
        state.consequences.push(ConsequenceKind::CancelDescendants.of(id));
    } else {
        state.change(id, |job| job.workflow_run_mut().is_past_deadline = true);
        for step in state.children(id).collect::<Vec<_>>() {
            state.unpin_failure_step(events, step);
        }
        cancellation::stop_children(state, id);
    }
}

/// Replaces the job in the reply to a submission by its latest record. The same entry may have started a run, or
/// released or skipped a blocked job.
pub(crate) fn update_reply(state: &State, events: &[Event], reply: &mut Answer) {
    if let Ok(Reply::Submitted(job)) = reply
        && job.extra().flow.is_some()
    {
        let id = job.id;
        let ended = || events.iter().rev().filter_map(Event::job).find(|other| other.id == id);
        if let Some(latest) = state.jobs.get(&id).or_else(ended) {
            *job = Arc::clone(latest);
        }
    }
}
