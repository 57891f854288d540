//! Advances the clock: queues jobs that are due, expires unclaimed jobs and raises alarms.

use std::sync::Arc;

use crate::change::{
    alarm, consequence, ending, maintenance, notify, remote_workers, time, workflow,
};
use crate::record::{Event, Events, Timestamp, limits};
use crate::state::{ListKey, State};

/// Processes everything that is due by `at`. The clock never moves backwards.
pub(crate) fn advance(state: &mut State, at: Timestamp, events: &mut Events) {
    time::track_jumps(state, at);
    state.now = state.now.max(at);
    maintenance::end_due(state, events);
    expire_due(state, events);
    time_out_due(state, events);
    remote_workers::forget_absent(state, events);
    promote_due(state, events);
    notify::end_storms(state, events);
    alarm::raise_due(state, events);
    state.open_keys(events);
    let opened = state.limiters.open(state.now);
    if !opened.is_empty() {
        state.queue.candidates.release(&opened);
        state.limiters.owners(&opened).for_each(|action| state.queue.ready.mark(action));
        events.push(Event::LimitFreed);
    }
}

/// Moves scheduled jobs that are now due into the queue.
fn promote_due(state: &mut State, events: &mut Events) {
    for _ in 0..state.meter.timers_max(limits::PROMOTIONS_PER_ENTRY_MAX) {
        match state.later.first().copied() {
            Some(key) if key.scheduled_at <= state.now => {
                state.later.remove(&key);
                state.due_cursor = key;
                let Some(job) = state.jobs.get(&key.id).map(Arc::clone) else { continue };
                state.queue.insert(&job);
                state.start_reservation(&job);
                events.push(Event::Due(job));
            }
            Some(_) | None => {
                state.due_cursor = state.due_cursor.max(ListKey::end_of(state.now));
                return;
            }
        }
    }
}

/// Cancels jobs that were not claimed before their `expires_at`.
fn expire_due(state: &mut State, events: &mut Events) {
    for _ in 0..state.meter.timers_max(limits::EXPIRIES_PER_ENTRY_MAX) {
        match state.expiring.first().copied() {
            Some((at, id)) if at <= state.now => ending::expire(state, events, id),
            Some(_) | None => return,
        }
        consequence::follow(state, events);
    }
}

/// Handles the blocked jobs that expire, the approvals that time out and the runs that reach their deadline.
fn time_out_due(state: &mut State, events: &mut Events) {
    for _ in 0..state.meter.timers_max(limits::TIMEOUTS_PER_ENTRY_MAX) {
        match state.flows.timeouts.first().copied() {
            Some((at, id)) if at <= state.now => workflow::time_out(state, events, id),
            Some(_) | None => return,
        }
        consequence::follow(state, events);
    }
}
