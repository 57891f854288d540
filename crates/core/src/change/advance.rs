//! Advances the clock: queues jobs that are due, expires unclaimed jobs and raises alarms.

use std::sync::Arc;

use crate::change::{alarm, family, notify, remote_workers, workflow};
use crate::record::{Event, Events, JobId, Status, Timestamp, limits};
use crate::state::{ListKey, State};

/// Processes everything that is due by `at`. The clock never moves backwards.
pub(crate) fn advance(state: &mut State, at: Timestamp, events: &mut Events) {
    state.now = state.now.max(at);
    expire_due(state, events);
    workflow::time_out_due(state, events);
    remote_workers::forget_absent(state, events);
    promote_due(state, events);
    notify::end_storms(state, events);
    alarm::raise_due(state, events);
    if state.limiters.open(state.now) {
        events.push(Event::LimitFreed);
    }
}

/// Moves scheduled jobs that are now due into the queue.
fn promote_due(state: &mut State, events: &mut Events) {
    for _ in 0..limits::PROMOTIONS_PER_ENTRY_MAX {
        match state.later.first().copied() {
            Some(key) if key.scheduled_at <= state.now => {
                state.later.remove(&key);
                state.due_cursor = key;
                let job = Arc::clone(state.expect_job(key.id));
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
    for _ in 0..limits::EXPIRIES_PER_ENTRY_MAX {
        match state.expiring.first().copied() {
            Some((at, id)) if at <= state.now => expire(state, events, id),
            Some(_) | None => return,
        }
    }
}

/// Cancels a claimable or blocked job and marks it as expired.
pub(crate) fn expire(state: &mut State, events: &mut Events, id: JobId) {
    state.change(id, |job| job.is_expired = true);
    family::end(state, events, id, Status::Cancel);
}
