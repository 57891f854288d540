//! The one loop that processes what a change to one job causes for others.
//!
//! A handler changes its own job and queues a [`Consequence`] for each other job, instead of calling that job's handler.
//! The loop handles them until the entry's [`crate::Budget`] is used up. The rest stays in the state, and
//! [`State::next_deadline`] makes the leader propose another entry. Any entry can come in between, so every handler
//! accepts that its job has finished or changed since the consequence was queued.

use crate::change::{cancellation, debounce, hold, workflow};
use crate::record::{Consequence, ConsequenceKind, Event, Events};
use crate::state::State;

/// Processes the consequences that the last handler has pushed. A command calls this after each job that it changes.
pub(crate) fn follow(state: &mut State, events: &mut Events) {
    drain(state, events, |_, _| false);
}

/// Processes all consequences, including those of earlier entries. Then returns held jobs, and starts the runs that their limits admit.
pub(crate) fn settle(state: &mut State, events: &mut Events) {
    // A claim passes over jobs that may be canceled, so its worker has to try again.
    if state.consequences.has(ConsequenceKind::CancelDescendants) {
        events.push(Event::LimitFreed);
    }
    state.meter.releases = 0;
    drain(state, events, continue_deferred);
    wake_for_memory(state);
}

/// Handles consequences while the budget lasts. When none that was pushed is left, `more` may do other work, and
/// returns whether it did.
fn drain(state: &mut State, events: &mut Events, more: fn(&mut State, &mut Events) -> bool) {
    while !state.meter.is_used_up() {
        if let Some(next) = state.consequences.pop_pushed() {
            handle(state, events, next);
        } else if !more(state, events) {
            return;
        }
    }
    state.defer_pushed();
}

fn continue_deferred(state: &mut State, events: &mut Events) -> bool {
    wake_for_memory(state);
    let Some(next) = state.consequences.pop_deferred() else {
        return debounce::end_next_outdated(state, events)
            || hold::release_next(state, events)
            || workflow::run::start_next(state, events);
    };
    handle(state, events, next);
    true
}

/// Wakes one job for which memory or the reserve is available.
fn wake_for_memory(state: &mut State) {
    for (kind, held) in [
        (ConsequenceKind::AwaitListMemory, state.flows.list_bytes),
        (ConsequenceKind::AwaitStepMemory, state.flows.step_bytes),
    ] {
        if !state.has_pending_work()
            && state.meter.has_memory(held)
            && let Some(job) = state.consequences.first(kind)
        {
            state.consequences.wake(job);
        }
    }
    if !state.has_pending_work()
        && let Some(job) = state.next_for_reserve()
    {
        state.consequences.wake(job);
    }
}

fn handle(state: &mut State, events: &mut Events, Consequence { kind, job }: Consequence) {
    state.meter.charge(1, 0);
    match kind {
        ConsequenceKind::Cancel => cancellation::cancel_if_needed(state, events, job),
        ConsequenceKind::CancelTree => {
            cancellation::cancel_if_needed(state, events, job);
            state.consequences.push(ConsequenceKind::CancelDescendants.of(job));
        }
        ConsequenceKind::CancelChildren => cancellation::cancel_children(state, job),
        ConsequenceKind::CancelDescendants => cancellation::cancel_descendants(state, job),
        ConsequenceKind::Review
        | ConsequenceKind::AwaitListMemory
        | ConsequenceKind::AwaitStepMemory => workflow::review(state, events, job),
    }
}
