//! Notices large jumps of log time, and moves log time back to the clocks.
//!
//! One entry cannot tell wrong clocks from a cluster that was switched off, so log time follows every jump. Only
//! deletions by age wait: see [`State::cleanup_time`]. If the clocks come back meanwhile, log time stands still, and
//! the wait lasts until an administrator resets it.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::change::notify;
use crate::record::bounds::at_most;
use crate::record::{
    Answer, Cron, CronKey, CronReset, Event, Events, JobId, Notification, Occasion, OldRule,
    Refusal, Reply, Rewind, TimeJump, TimeReset, Timestamp, limits,
};
use crate::state::State;

/// Records a large jump, or forgets one that has lasted. Call it before log time advances to `at`.
pub(crate) fn track_jumps(state: &mut State, at: Timestamp) {
    let is_large = at.since(state.now) > limits::TIME_JUMP_MIN;
    if is_large && !state.level.replays(OldRule::TrustedTimeJumps) {
        state.time_jump = Some(TimeJump { from: state.cleanup_time(), to: at });
    } else {
        state.time_jump.take_if(|jump| jump.trusted_at() <= at);
    }
}

/// Moves log time back. It visits every record once, and its only new jobs are notifications of recoveries.
pub(crate) fn reset(state: &mut State, events: &mut Events, reset: &TimeReset) -> Answer {
    let by = Rewind { from: reset.from, to: reset.to };
    if by.from != state.now || by.to >= by.from {
        return Err(Refusal::LogTimeChanged);
    }
    let crons = match_crons(state, reset)?;
    state.rewind(by);
    for (key, reset) in crons {
        let cron = state.crons.change(&key, |cron| {
            by.cron(cron);
            if let Some(reset) = reset {
                cron.reopen_ticks(by.to, reset);
            }
        });
        events.extend(reset.and(cron).map(Event::CronChanged));
    }
    for subject in state.healths().map(|health| health.subject.clone()).collect::<Vec<_>>() {
        if state.rewind_health(by, &subject) {
            notify::notify(state, events, &Notification::new(Occasion::Recovery, subject, by.to));
        }
    }
    for worker in state.workers.values().filter(|worker| worker.draining.is_some()) {
        state.announce(events, worker.id);
    }
    // Wake the workers, because the queue is in a new order.
    events.push(Event::LimitFreed);
    Ok(Reply::Ok)
}

/// Returns every cron, with its part of the reset if it needs one. Fails if that part is missing or out of date.
fn match_crons<'a>(
    state: &State,
    reset: &'a TimeReset,
) -> Result<Vec<(CronKey, Option<&'a CronReset>)>, Refusal> {
    let listed: BTreeMap<_, _> = reset.crons.iter().map(|it| (it.generation, it)).collect();
    let with_part = |cron: &Arc<Cron>| {
        if !cron.is_ahead_of(reset.to) {
            return Ok((cron.key(), None));
        }
        let is_current = |part: &&CronReset| {
            part.fired == cron.history.counts.fired && part.next_run.is_none_or(|at| at > reset.to)
        };
        let part = listed.get(&cron.generation).copied().filter(is_current);
        part.map(|part| (cron.key(), Some(part))).ok_or_else(|| Refusal::TicksChanged(cron.key()))
    };
    state.crons.values().map(with_part).collect()
}

/// Has each replica correct the records of jobs that finished while log time was ahead.
pub(crate) fn redate(state: &State, events: &mut Events, jobs: Vec<JobId>) -> Answer {
    at_most("number of jobs to redate", jobs.len(), limits::COMPACTED_PER_ENTRY_MAX)?;
    events.push(Event::Redated { jobs, to: state.now });
    Ok(Reply::Ok)
}
