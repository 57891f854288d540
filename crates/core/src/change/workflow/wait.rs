//! Handles `wait_for` steps. The core knows neither time zones nor history, so the leader decides when they succeed.

use crate::change::ending;
use crate::change::workflow::release;
use crate::record::bounds::at_most;
use crate::record::{Answer, EndKind, Events, JobId, JobRole, Phrase, Reply, Span, limits};
use crate::state::State;

pub(super) fn release(state: &mut State, events: &mut Events, id: JobId, timeout: Option<Span>) {
    let times_out_at = timeout.map(|timeout| state.now.plus(timeout));
    state.change(id, |job| {
        if let JobRole::Wait(wait) = &mut job.flow_mut().role {
            wait.times_out_at = times_out_at;
        }
    });
    release::release(state, events, id);
}

/// Lets those of the jobs succeed that are still waiting.
pub(crate) fn end(state: &mut State, events: &mut Events, jobs: &[JobId]) -> Answer {
    at_most("steps to end", jobs.len(), limits::BULK_MAX)?;
    for id in jobs {
        if state.jobs.get(id).is_some_and(|job| job.awaits_day()) {
            ending::without_process(state, events, *id, None);
        }
    }
    Ok(Reply::Ok)
}

pub(super) fn time_out(state: &mut State, events: &mut Events, id: JobId) {
    let Some(wait) = state.jobs.get(&id).and_then(|job| job.day_wait()) else { return };
    let phrase = Phrase::wait_timeout(&wait.awaited.action, &wait.awaited.moment());
    let reason = ending::reason(EndKind::WaitTimeout, phrase);
    ending::without_process(state, events, id, Some(reason));
}
