//! Cancels one job, and queues the cancellation of its children.

use crate::change::ending;
use crate::record::{
    ConsequenceKind, EndKind, Event, Events, Job, JobId, Phrase, Status, Step, StepState, When,
};
use crate::state::State;

/// Cancels a job if it is live. A queued job ends immediately, and a running one is stopped by its worker.
pub(crate) fn cancel(state: &mut State, events: &mut Events, id: JobId) {
    let Some(job) = state.jobs.get(&id) else { return };
    let run = job.step().filter(|_| job.is_blocked()).and_then(|link| state.jobs.get(&link.run));
    if let Some(run) = run.filter(|run| run.is_unwanted()) {
        let reason = canceled_with(run);
        ending::skip(state, events, id, reason);
    } else if job.is_unstarted() {
        ending::end(state, events, id, Status::Cancel);
    } else {
        stop(state, events, id);
    }
}

/// Cancels a job if it is live and not already ending.
pub(crate) fn cancel_if_needed(state: &mut State, events: &mut Events, id: JobId) {
    if state.jobs.get(&id).is_some_and(|job| job.needs_cancel()) {
        cancel(state, events, id);
    }
}

/// Requests cancellation of a live job that has started, and of its children.
pub(crate) fn stop(state: &mut State, events: &mut Events, id: JobId) {
    let now = state.now;
    let job = state.change(id, |job| {
        job.extra_mut().cancel_requested = true;
        if job.status == Status::Running {
            job.set_status(Status::CancelRequest, now);
        }
    });
    let Some(job) = job else { return };
    events.push(Event::CancelRequested(job));
    stop_children(state, id);
}

/// Cancels the children of a job that is ending early. It no longer waits for memory or storage for more.
pub(crate) fn stop_children(state: &mut State, id: JobId) {
    state.consequences.push(ConsequenceKind::CancelChildren.of(id));
    state.consequences.wake(id);
    if state.job_lacks_storage(id) && state.flows.running.contains(&id) {
        state.consequences.defer(ConsequenceKind::Review.of(id));
    }
}

/// Handles [`ConsequenceKind::CancelChildren`]. The blocked steps of a started run are skipped in their turn.
pub(crate) fn cancel_children(state: &mut State, id: JobId) {
    let started = state.jobs.get(&id).filter(|job| job.is_started_workflow());
    let has_yet_to_report = |step: &Step, job: JobId| {
        step.reports_failure(state.level)
            && started.is_some_and(|run| !run.is_unwanted())
            && state.jobs.get(&job).is_some_and(|job| job.started_at().is_none())
    };
    let children: Vec<_> = match started.and_then(|job| job.workflow_run()) {
        Some(run) => run
            .records()
            .filter(|(step, record)| {
                record.state == StepState::Waiting
                    && step.when != When::Always
                    && !has_yet_to_report(step, record.job)
            })
            .map(|(_, record)| record.job)
            .collect(),
        None => state.children(id).collect(),
    };
    for child in children {
        state.consequences.push(ConsequenceKind::Cancel.of(child));
    }
}

/// Handles [`ConsequenceKind::CancelDescendants`].
pub(crate) fn cancel_descendants(state: &mut State, id: JobId) {
    for child in state.family.of(id) {
        state.consequences.push(ConsequenceKind::CancelTree.of(child));
    }
}

/// Returns the reason for a blocked step of a run that is ending early.
pub(crate) fn canceled_with(run: &Job) -> ending::Reason {
    let detail = if run.started_at().is_none() {
        Phrase::run_not_started()
    } else if run.extra().cancel_requested {
        Phrase::run_canceled()
    } else {
        Phrase::run_past_deadline()
    };
    ending::reason(EndKind::RunCanceled, detail)
}
