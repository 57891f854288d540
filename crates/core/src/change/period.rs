//! Decides whether and when the work of a schedule starts. A tick, catching up, a run by hand, a backfill, a retry and a
//! resume all ask [`admit`], which reads the cron's [`crate::Periods`] and its unfinished jobs.
//!
//! A job that has to wait is an ordinary blocked job, so an order survives restarts and retries.

use std::sync::Arc;

use crate::change::{cancel, offer};
use crate::record::{
    After, Cron, CronKind, Events, Feature, Job, JobId, Missed, OldRule, Overlap, Predecessor,
    Rerun, ScheduledTime, Skip, SkipReason, Timestamp, When, WorkerId, limits,
};
use crate::state::State;

/// The way in which a job of a schedule comes about.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Way {
    Tick,
    Backfill(Rerun),
    /// A retry or resume of work that is undone.
    Retry,
    /// A run by hand, or a retry that repeats work on purpose.
    ByHand,
}

/// Returns the jobs that a new job for `time` has to wait for, or the reason why there must be none.
pub(crate) fn admit(
    state: &mut State,
    events: &mut Events,
    cron: &Cron,
    way: Way,
    time: ScheduledTime,
    worker: Option<WorkerId>,
) -> Result<Option<After>, Skip> {
    let after = decide(state, events, cron, way, time, worker)?;
    if after.is_some()
        || !cron.policy.is_exclusive()
        || !state.level.supports(Feature::PeriodOutcomes)
    {
        return Ok(after);
    }
    // The jobs of a backfill take turns with the others. They cause no skip.
    let is_own = |job: &Job| matches!(way, Way::Backfill(_)) && state.is_in_backfill(cron, job);
    let at = if time.is_backfill { state.now } else { time.at };
    let others = state.line_of(cron, worker).filter(|job| !is_own(job) && state.may_delay(job, at));
    Ok(others.max_by_key(|job| job.sequence).map(|job| After::end_of(job.id)))
}

/// Checks whether other jobs stand for the period.
fn is_covered(state: &State, cron: &Cron, way: Way, time: ScheduledTime) -> bool {
    if state.level.supports(Feature::PeriodOutcomes) {
        // The earlier ticks of this entry have changed the record.
        let periods = &state.crons.get(&cron.key()).map_or(cron, Arc::as_ref).history.periods;
        return time.is_period
            && match way {
                Way::Tick => periods.has_job_for(time, state.now),
                Way::Retry => periods.is_taken(time),
                Way::Backfill(_) | Way::ByHand => false,
            };
    }
    let periods = &cron.history.periods;
    match way {
        Way::Tick | Way::Backfill(Rerun::None | Rerun::Failed) => periods.has_date(time),
        Way::Retry => {
            !state.level.replays(OldRule::RetriesRepeatPeriods)
                && time.is_period
                && periods.is_taken_whole(time)
        }
        Way::Backfill(Rerun::All) | Way::ByHand => false,
    }
}

fn decide(
    state: &mut State,
    events: &mut Events,
    cron: &Cron,
    way: Way,
    time: ScheduledTime,
    worker: Option<WorkerId>,
) -> Result<Option<After>, Skip> {
    if is_covered(state, cron, way, time) {
        return Err(Skip { reason: SkipReason::Covered, job: None });
    }
    let may_overlap = matches!(cron.policy.overlap, Overlap::Allow | Overlap::Auto);
    if way != Way::Tick {
        let waits =
            !may_overlap && !time.is_backfill && !state.level.replays(OldRule::OnlyTicksWait);
        return Ok(waits.then(|| after_newest(state, cron, time, worker)).flatten());
    }
    if is_in_line(state, cron, time) {
        return Ok(after_newest(state, cron, time, None));
    }
    if let Some(job) = merge(state, cron, time) {
        return Err(Skip { reason: SkipReason::Merged, job: Some(job) });
    }
    if may_overlap {
        return Ok(None);
    }
    apply_overlap_policy(state, events, cron, time, worker)
        .map_err(|job| Skip { reason: SkipReason::Overlap, job: Some(job) })
}

/// Checks whether a tick of a cron that needs every period was missed, or follows ticks that have not started.
///
/// A job that outlasts a whole period shows that the jobs have to overlap, or the line would grow forever.
fn is_in_line(state: &State, cron: &Cron, time: ScheduledTime) -> bool {
    let kind = cron.history.periods.kind;
    if !matches!(kind, Some(CronKind::Periods | CronKind::Dates)) {
        return false;
    }
    let is_own_order =
        cron.policy.missed == Missed::Auto && cron.policy.missed_for(kind) == Missed::All;
    let is_auto = cron.policy.overlap == Overlap::Auto;
    if cron.is_missed(time.at, state.now) {
        return is_own_order || is_auto;
    }
    let oldest = state
        .unfinished_jobs_of(cron)
        .take(limits::BULK_MAX)
        .filter(|job| counts(state, job, time.at));
    let mut starts = oldest.filter_map(|job| job.work_started_at());
    let is_waiting = |job: &Arc<Job>| job.is_unstarted_tick() && counts(state, job, time.at);
    is_auto
        && (newest(state, cron, time, None).is_some_and(|job| job.work_started_at().is_none())
            || state.level.supports(Feature::PeriodOutcomes)
                && state.line_of(cron, None).any(is_waiting))
        && !starts.any(|at| Some(at) < time.previous)
}

/// Lets the waiting job of an earlier tick stand for this one, if the cron needs only the latest. The steps of a run
/// already have their period, so the time after it is left to the next tick.
fn merge(state: &mut State, cron: &Cron, time: ScheduledTime) -> Option<JobId> {
    if cron.history.periods.kind != Some(CronKind::Latest)
        || cron.policy.overlap != Overlap::Auto
        || cron.policy.expires.is_some()
    {
        return None;
    }
    let job = newest(state, cron, time, None).filter(|job| job.work_started_at().is_none())?;
    // An edit may be the very reason why a new job could start.
    let mut spec = cron.spec.clone();
    spec.record_version(state.value_rules(&spec.action).version);
    offer::complete(state, &mut spec, cron.retries);
    job.extra().cron?.tick?;
    let own = job.period().filter(|_| job.spec == spec)?;
    let (id, is_next) = (job.id, time.previous == Some(own.at));
    if job.has_process() {
        if !is_next && state.level.supports(Feature::PeriodOutcomes) {
            return None;
        }
        let previous = own.previous.min(time.previous);
        let job = state.change(id, |job| {
            job.extra_mut().scheduled = Some(ScheduledTime { previous, ..time });
        })?;
        state.record_period(&job);
    }
    Some(id)
}

/// Returns the unfinished job that the cron created last. Ids are in that order except within one entry.
fn newest<'a>(
    state: &'a State,
    cron: &Cron,
    time: ScheduledTime,
    worker: Option<WorkerId>,
) -> Option<&'a Arc<Job>> {
    let last: Vec<_> = match worker {
        Some(worker) => state.index.pinned_by(cron.id, worker).take(limits::BULK_MAX).collect(),
        None => state
            .job_ids_of(cron)
            .into_iter()
            .flat_map(|all| all.iter().rev().take(limits::BULK_MAX))
            .copied()
            .collect(),
    };
    last.iter()
        .filter_map(|id| state.jobs.get(id))
        .filter(|job| counts(state, job, time.at))
        .max_by_key(|job| job.sequence)
}

fn after_newest(
    state: &State,
    cron: &Cron,
    time: ScheduledTime,
    worker: Option<WorkerId>,
) -> Option<After> {
    newest(state, cron, time, worker).map(|job| After::end_of(job.id))
}

/// Checks whether `overlap` and the order of ticks apply between a job and the tick `at`.
pub(crate) fn counts(state: &State, job: &Job, at: Timestamp) -> bool {
    !job.is_backfill() && state.may_delay(job, at)
}

/// Applies the overlap policy to the cron's unfinished jobs, except backfills and trials. Returns the jobs that the
/// tick waits for, or fails with a job that it is skipped for.
fn apply_overlap_policy(
    state: &mut State,
    events: &mut Events,
    cron: &Cron,
    time: ScheduledTime,
    worker: Option<WorkerId>,
) -> Result<Option<After>, JobId> {
    let max = limits::REPLACED_PER_TICK_MAX;
    let pinned =
        worker.map(|worker| state.index.pinned_by(cron.id, worker).take(max + 1).collect());
    let previous = pinned.as_ref().map_or_else(|| state.job_ids_of(cron), |pinned| vec![pinned]);
    let overlaps = |id: &&JobId| state.jobs.get(id).is_some_and(|job| counts(state, job, time.at));
    let first = previous.iter().filter_map(|jobs| jobs.iter().find(overlaps)).min();
    let Some(first) = first.copied() else { return Ok(None) };
    if cron.policy.overlap == Overlap::Skip {
        return Err(first);
    }
    let mut oldest: Vec<_> = previous
        .iter()
        .flat_map(|jobs| jobs.iter().filter(overlaps).take(max + 1))
        .copied()
        .collect();
    let are_all = oldest.len() <= max;
    oldest.sort_unstable();
    if cron.policy.overlap == Overlap::Wait {
        return after_all(state, &oldest).filter(|_| are_all).map(Some).ok_or(first);
    }
    for job in oldest.into_iter().take(max) {
        // A job that is slow to stop would otherwise be canceled again by every later tick.
        let is_canceled = state.jobs.get(&job).is_some_and(|job| job.extra().cancel_requested);
        if !is_canceled || state.level.replays(OldRule::RepeatedCancels) {
            // This cannot fail: each job was live, and canceling one does not end another.
            drop(cancel::cancel(state, events, job));
        }
    }
    if are_all { Ok(None) } else { Err(first) }
}

/// Returns the condition to start when these jobs have ended, or `None` if one of them still waits for its first start.
fn after_all(state: &State, earlier: &[JobId]) -> Option<After> {
    let has_started = |id: &JobId| {
        state.jobs.get(id).is_some_and(|job| job.started_at().is_some() || job.retry_from != job.id)
    };
    let jobs = earlier.iter().map(|job| Predecessor { job: *job, conclusion: None });
    (earlier.len() <= limits::PREDECESSORS_MAX && earlier.iter().all(has_started))
        .then(|| After { jobs: jobs.collect(), when: When::Always })
}
