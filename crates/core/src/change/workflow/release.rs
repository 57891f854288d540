//! Releases a blocked job, or builds the reason for skipping it.

use std::sync::Arc;

use crate::change::{ending, new_job, tick_expiry};
use crate::record::{Alarm, EndKind, Event, Events, Feature, JobId, Phrase};
use crate::state::{ListKey, State};

/// Unblocks a job. A job with a process, or a run, enters its queue.
pub(super) fn release(state: &mut State, events: &mut Events, id: JobId) {
    let now = state.now;
    // A step has the time of its run, which may have been brought forward since.
    let is_early =
        state.jobs.get(&id).is_some_and(|job| job.step().is_some() && job.scheduled_at > now);
    if is_early && state.level.supports(Feature::LastingWork) {
        state.requeue(id, |job| job.scheduled_at = now);
    }
    let job = state.change(id, |job| {
        job.last_updated = now;
        let flow = job.flow_mut();
        (flow.is_blocked, flow.released_at) = (false, Some(now));
    });
    let Some(job) = job else { return };
    if job.approval().is_some() || job.day_wait().is_some() {
        return events.extend(tick_expiry::work_started(state, job).map(Event::Released));
    }
    if !job.is_claimable() {
        return events.push(Event::Released(job));
    }
    let job = match new_job::alarms_of(state, &job) {
        // A waiting tick keeps its alarm, which may have been raised.
        Some(alarms) if job.extra().alarm == Alarm::Off => {
            drop(job);
            state.change(id, |job| (job.extra_mut().alarm, job.extra_mut().slow) = alarms)
        }
        Some(_) | None => Some(job),
    };
    let Some(job) = job else { return };
    events.push(Event::Released(Arc::clone(&job)));
    if !state.later.contains(&ListKey::due(&job)) {
        events.push(Event::Due(job));
    }
}

/// Builds the reason for not running a job. `cause` names the predecessor that decided it.
pub(super) fn skip_reason(kind: EndKind, cause: Option<Phrase>) -> ending::Reason {
    let phrase = match cause {
        Some(cause) if kind == EndKind::UpstreamFailed => Phrase::upstream_failed(cause),
        Some(cause) if kind == EndKind::UpstreamSkipped => Phrase::upstream_skipped(cause),
        Some(_) | None => Phrase::nothing_failed(),
    };
    ending::reason(kind, phrase)
}
