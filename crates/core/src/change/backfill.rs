//! Starts, advances and cancels backfills.
//!
//! The entry that finishes one job of a backfill also creates the next, so a new leader has nothing to recover.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::change::period::{self, Way};
use crate::change::{cancel, new_job, submit};
use crate::record::bounds::at_most;
use crate::record::{
    Answer, Backfill, BackfillChange, BackfillCounts, BackfillStatus, BackfillTicks, Cron, CronKey,
    CronLink, CronPeriod, Day, Event, Events, Feature, JobId, NewBackfill, NewJob, OldRule, Origin,
    PeriodOutcome, Policy, Priority, Quota, Refusal, Reply, ScheduledTime, SkipReason, Span, Start,
    TickPeriod, TimeRange, limits,
};
use crate::state::State;

pub(crate) fn apply(state: &mut State, events: &mut Events, change: BackfillChange) -> Answer {
    match change {
        BackfillChange::Start(new) => start(state, new)?,
        BackfillChange::Extend(ticks) => extend(state, ticks)?,
        BackfillChange::Cancel(cron) => cancel(state, events, &cron),
        BackfillChange::Forget(all) => forget(state, all)?,
        BackfillChange::Dismiss { cron, range, from, to } => {
            let days = [
                from.unwrap_or(Day::utc(range.after.plus(Span::from_ms(1)))),
                to.unwrap_or(Day::utc(range.until)),
            ];
            let has_outcomes = state.level.supports(Feature::PeriodOutcomes);
            let changed = state.crons.change(&cron, |cron| {
                let periods = &mut cron.history.periods;
                if has_outcomes {
                    periods.remove(range, days, |it| it.is_hole);
                } else {
                    periods.holes.remove(range);
                }
            });
            changed.ok_or_else(|| Refusal::NoSuchCron(cron.truncated()))?;
        }
    }
    Ok(Reply::Ok)
}

fn forget(state: &mut State, all: Vec<CronPeriod>) -> Result<(), Refusal> {
    at_most("periods per log entry", all.len(), limits::BULK_MAX)?;
    let has_outcomes = state.level.supports(Feature::PeriodOutcomes);
    for CronPeriod { cron, period } in all {
        state.crons.change(&cron, |cron| {
            let periods = &mut cron.history.periods;
            if has_outcomes {
                let is_own = |it: &TickPeriod| it.outcome == period.outcome && !it.is_hole;
                periods.remove(period.range(), [period.day; 2], is_own);
            } else {
                periods.forget(period);
            }
        });
    }
    Ok(())
}

fn start(state: &mut State, new: NewBackfill) -> Result<(), Refusal> {
    let cron =
        state.crons.get(&new.cron).ok_or_else(|| Refusal::NoSuchCron(new.cron.truncated()))?;
    match state.backfill(&new.cron) {
        Some(previous) if previous.request.id == new.id => return Ok(()),
        Some(previous) if previous.is_running() => return Err(Refusal::BackfillRunning(new.cron)),
        Some(_) | None => {}
    }
    if !is_unchanged(cron, &new) || cron.next_run.is_some_and(|next| next <= new.until) {
        return Err(Refusal::TicksChanged(new.cron));
    }
    state.check_quota(&new.cron.action, Quota::Backfills, 1)?;
    let running = state.running_backfills().count() + 1;
    at_most("number of running backfills", running, limits::BACKFILLS_MAX)?;
    at_most("number of ticks in a backfill", new.total, limits::BACKFILL_TICKS_MAX)?;
    let (jobs, limit) = (new.max_running, limits::BACKFILL_RUNNING_MAX);
    at_most("number of simultaneous jobs of a backfill", jobs, limit)?;
    state.backfills.put(Arc::new(Backfill {
        started_at: state.now,
        cursor: new.after,
        pending: Vec::new(),
        jobs: BTreeSet::new(),
        counts: BackfillCounts::default(),
        status: BackfillStatus::Running,
        ended_at: None,
        request: NewBackfill { max_running: new.max_running.max(1), ..new },
    }));
    Ok(())
}

/// Checks whether the cron still has the ticks that the backfill was requested for, with one job each.
fn is_unchanged(cron: &Cron, request: &NewBackfill) -> bool {
    cron.generation == request.generation && !cron.policy.everywhere
}

/// Appends ticks. A repeated or outdated command is ignored, so no tick gets two jobs.
fn extend(state: &mut State, new: BackfillTicks) -> Result<(), Refusal> {
    let limit = limits::BACKFILL_TICKS_PER_ENTRY_MAX;
    at_most("ticks of a backfill per log entry", new.ticks.len(), limit)?;
    // After a change of time zone, two dates can have the same time.
    let is_by_date = state.crons.get(&new.cron).is_some_and(|it| it.history.periods.is_by_date);
    let is_in_order = new.after < new.until
        && new.ticks.is_sorted_by(|one, next| one.at < next.at || is_by_date && one.at == next.at)
        && new.ticks.iter().all(|tick| new.after < tick.at && tick.at <= new.until);
    let is_next = state.backfill(&new.cron).is_some_and(|backfill| {
        backfill.needs_ticks()
            && (backfill.request.id, backfill.cursor) == (new.id, new.after)
            && new.until <= backfill.request.until
    });
    if is_in_order && is_next {
        state.backfills.change(&new.cron, |backfill| {
            backfill.cursor = new.until;
            backfill.pending.extend(new.ticks);
            backfill.counts.skipped = backfill.counts.skipped.saturating_add(new.skipped);
        });
    }
    Ok(())
}

/// Ends the cron's backfill if it is running, and cancels its unfinished jobs. Idempotent.
fn cancel(state: &mut State, events: &mut Events, cron: &CronKey) {
    let Some(backfill) = state.backfill(cron) else { return };
    let jobs = backfill.jobs.clone();
    if backfill.is_running() {
        end(state, cron, BackfillStatus::Canceled);
    }
    for job in jobs {
        // This cannot fail: each job was live, and canceling one does not end another.
        drop(cancel::cancel(state, events, job));
    }
}

fn end(state: &mut State, cron: &CronKey, status: BackfillStatus) {
    let now = state.now;
    state.backfills.change(cron, |backfill| backfill.end(status, now));
}

/// Creates the jobs for which backfills have free slots, and ends the backfills that cannot go on. It runs after
/// every command, and returns whether it created a job.
pub(crate) fn start_jobs(state: &mut State, events: &mut Events) -> bool {
    if state.backfills.is_empty() {
        return false;
    }
    for event in &*events {
        if let Event::CronDeleted(cron) = event {
            state.backfills.remove(&cron.key());
        }
    }
    let has_work = |backfill: &&Arc<Backfill>| {
        let cron = state.crons.get(&backfill.request.cron);
        backfill.has_work() || cron.is_some_and(|cron| !is_unchanged(cron, &backfill.request))
    };
    let crons = state.running_backfills().filter(has_work).map(|one| one.request.cron.clone());
    let crons: Vec<_> = crons.collect();
    let before = state.last_job;
    for cron in crons {
        while state.last_job - before < limits::BACKFILL_JOBS_PER_ENTRY_MAX
            && step(state, events, &cron)
        {}
    }
    state.last_job > before
}

/// Creates one job, skips one tick or ends the backfill. Returns whether it can go on.
fn step(state: &mut State, events: &mut Events, key: &CronKey) -> bool {
    let Some((cron, backfill)) = state.crons.get(key).cloned().zip(state.backfill(key).cloned())
    else {
        return false;
    };
    let (cron, backfill) = (&*cron, &*backfill);
    let status = if !is_unchanged(cron, &backfill.request) {
        BackfillStatus::Stopped(SkipReason::Replaced)
    } else if backfill.is_complete() {
        if backfill.counts.canceled == 0 {
            close_holes(state, &backfill.request);
        }
        BackfillStatus::Done
    } else if let Some(tick) = backfill.startable() {
        // A job may have covered the tick since the leader selected it.
        let (periods, rerun) = (&cron.history.periods, backfill.request.rerun);
        let time = if state.level.replays(OldRule::NoPeriods) {
            Some(tick)
        } else {
            periods.next_to_run(tick, rerun)
        };
        let admit = |time: ScheduledTime| {
            let own = ScheduledTime { is_backfill: true, ..time };
            Some((time, period::admit(state, events, cron, Way::Backfill(rerun), own, None).ok()?))
        };
        let Some((time, after)) = time.and_then(admit) else {
            state.backfills.change(key, |backfill| {
                backfill.pending.remove(0);
                backfill.counts.skipped = backfill.counts.skipped.saturating_add(1);
            });
            return true;
        };
        let rest = ScheduledTime { previous: Some(time.at), ..tick };
        let has_rest =
            !periods.is_by_date && time.at < tick.at && periods.next_to_run(rest, rerun).is_some();
        let start = after.map(|after| Box::new(Start::After(after)));
        let new = NewJob { start, ..job_for_tick(state, cron, backfill, time) };
        let id = new.id;
        let Err(refusal) = submit::admit(state, events, new) else {
            state.backfills.change(key, |backfill| {
                backfill.pending.splice(..1, has_rest.then_some(rest));
                backfill.request.total += u64::from(has_rest);
                backfill.jobs.insert(id);
            });
            return true;
        };
        BackfillStatus::Stopped(SkipReason::of(&refusal))
    } else {
        return false;
    };
    end(state, key, status);
    false
}

/// Removes the holes in which a complete backfill has found nothing more to run, because history has their jobs.
fn close_holes(state: &mut State, request: &NewBackfill) {
    let range = TimeRange { after: request.after, until: request.until };
    let has_outcomes = state.level.supports(Feature::PeriodOutcomes);
    state.crons.change(&request.cron, |cron| {
        let periods = &mut cron.history.periods;
        if has_outcomes {
            let is_checked = |it: &TickPeriod| {
                it.outcome == PeriodOutcome::Skipped && (it.days == 0 || it.until <= range.until)
            };
            periods.remove(range, [request.from, request.to], is_checked);
        } else {
            periods.close_holes(range);
        }
    });
}

/// Builds the job for a tick. Its `scheduled_at` is the tick, by which a later backfill finds it in history.
fn job_for_tick(state: &State, cron: &Cron, backfill: &Backfill, time: ScheduledTime) -> NewJob {
    let base = JobId::from_bytes(backfill.request.id.to_bytes());
    let id = new_job::free_id(state, base, state.now, format!("backfill of {}", time.at.as_ms()));
    let link = CronLink { id: cron.id, tick: Some(time.at) };
    let time = ScheduledTime {
        is_backfill: true,
        is_period: !state.level.replays(OldRule::NoPeriods),
        ..time
    };
    NewJob {
        scheduled_at: Some(time.at),
        retries: cron.retries,
        policy: Policy { priority: Priority::MIN, ..Policy::default() },
        origin: Some(Box::new(Origin { cron: Some(link), time: Some(time) })),
        ..NewJob::new(id, state.sequence, cron.spec.clone())
    }
}
