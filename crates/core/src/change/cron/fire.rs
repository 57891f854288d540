//! Processes due ticks. Each tick either creates exactly one job or is skipped with a recorded reason.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::change::expansion::Expansion;
use crate::change::{cancel, everywhere, expected, new_job, notify, submit, workflow};
use crate::record::bounds::{at_most, count};
use crate::record::{
    After, Answer, Cron, CronLink, Detail, Event, Events, Firing, JobId, Missed, NewJob,
    Notification, Occasion, OldRule, Origin, Overlap, Passed, Phrase, Policy, Predecessor, Reply,
    ScheduledTime, Skip, SkipReason, Start, Subject, TickOutcome, TickRecord, TimeRange, Timestamp,
    When, WorkerId, limits,
};
use crate::state::State;

/// A tick, and its scheduled time if the leader supplied one.
#[derive(Clone, Copy)]
struct Tick {
    at: Timestamp,
    time: Option<ScheduledTime>,
}

/// Processes the ticks of several crons. A stale firing is ignored and does not affect the others.
pub(crate) fn fire(state: &mut State, events: &mut Events, firings: Vec<Firing>) -> Answer {
    at_most("crons per log entry", firings.len(), limits::FIRINGS_PER_ENTRY_MAX)?;
    let ticks = firings.iter().map(|firing| firing.ticks.len()).sum();
    at_most("ticks per log entry", ticks, limits::TICKS_PER_ENTRY_MAX)?;
    let mut budget = Allowance::FULL;
    for mut firing in firings {
        let cron = state.crons.get(&firing.cron).map(Arc::clone);
        if cron.as_ref().is_some_and(|cron| firing.moves(cron)) {
            let moved = state.crons.change(&firing.cron, |cron| cron.next_run = firing.next_run);
            events.extend(moved.map(Event::CronChanged));
        } else if let Some(cron) = cron.filter(|cron| firing.is_valid_for(cron, state.now))
            && budget.admits(state, &cron, &mut firing)
        {
            execute(state, events, &cron, &firing);
        }
    }
    Ok(Reply::Ok)
}

fn execute(state: &mut State, events: &mut Events, cron: &Cron, firing: &Firing) {
    let days = state.allowed_days(&cron.policy).zip(firing.day);
    let is_excluded = days.is_some_and(|(days, day)| !days.has(day));
    let period_end =
        firing.last().filter(|_| !is_excluded && !state.level.replays(OldRule::NoPeriods));
    let records = if is_excluded {
        excluded_ticks(firing, state.now).into_iter().collect()
    } else {
        decide(state, events, cron, firing)
    };
    events.extend(records.iter().map(|record| cron.ticked(*record)));
    for record in &records {
        let Some(what) = skip_notification(state, cron, record) else { continue };
        let worker = record.worker.filter(|_| !state.level.replays(OldRule::NoHostNames));
        let host = worker.map(|id| notify::host_name(state, id)).unwrap_or_default();
        notify::notify(state, events, &Notification { host: Detail::verbatim(&host), ..what });
    }
    if cron.policy.everywhere {
        let schedule = Subject::Schedule(cron.key());
        expected::update_workers(state, &schedule.whole());
        expected::update_workers(state, &schedule);
    }
    let has_holes = !state.level.replays(OldRule::NoHoles) && !cron.policy.everywhere;
    let holes = if has_holes { holes_of(cron, firing, &records) } else { Vec::new() };
    state.crons.change(&firing.cron, |cron| {
        for hole in holes {
            cron.history.periods.skip(hole);
        }
        cron.last_tick = firing.last();
        cron.next_run = firing.next_run;
        cron.history.periods.end = period_end.or(cron.history.periods.end);
        for record in records {
            cron.history.add(record);
        }
    });
}

/// Returns the periods of the skipped ticks. A schedule that was paused before its first job has not begun yet.
fn holes_of(cron: &Cron, firing: &Firing, records: &[TickRecord]) -> Vec<TimeRange> {
    let periods = &cron.history.periods;
    let is_hole = |reason| {
        !matches!(reason, SkipReason::Calendar | SkipReason::FiredEarly)
            && (cron.history.counts.fired > 0 && !periods.all.is_empty()
                || reason != SkipReason::Paused && !firing.times.is_empty())
    };
    let start = periods.end.or_else(|| firing.time_of(firing.cursor)?.previous);
    let mut after = start.or(cron.last_tick).unwrap_or(cron.anchor);
    let mut holes = Vec::new();
    for record in records {
        if matches!(record.fate, TickOutcome::Skipped(skip) if is_hole(skip.reason)) {
            holes.push(TimeRange { after, until: record.last });
        }
        after = record.last;
    }
    holes
}

/// Returns the notification for skipped ticks, or `None` if the operator asked for the skip.
fn skip_notification(state: &State, cron: &Cron, record: &TickRecord) -> Option<Notification> {
    let TickOutcome::Skipped(Skip { reason, job }) = record.fate else { return None };
    if matches!(
        reason,
        SkipReason::Calendar
            | SkipReason::Paused
            | SkipReason::Maintenance
            | SkipReason::WorkerDraining
            | SkipReason::FiredEarly
    ) {
        return None;
    }
    let mut skipped = if record.count == 1 {
        Phrase::tick_skipped()
    } else {
        Phrase::ticks_skipped(record.count)
    };
    if let Some(id) = record.worker {
        skipped = Phrase::on_worker(skipped, &notify::worker_name(state, id));
    }
    let detail = Phrase::with_note(skipped, reason.name()).store(state.level);
    let what = Notification::new(Occasion::Skipped, Subject::Schedule(cron.key()), record.last);
    Some(Notification { job, detail, ..what })
}

/// Returns the record for ticks on a day that the cron's calendars exclude, whether or not they were missed.
fn excluded_ticks(firing: &Firing, now: Timestamp) -> Option<TickRecord> {
    let (last, count) = (firing.last()?, firing.count());
    let fate = TickOutcome::skip(SkipReason::Calendar);
    Some(TickRecord { first: firing.cursor, last, count, at: now, fate, worker: None })
}

/// Fires or skips each tick according to the cron's policy.
fn decide(state: &mut State, events: &mut Events, cron: &Cron, firing: &Firing) -> Vec<TickRecord> {
    let mut records = Vec::new();
    let now = state.now;
    if let Some(Passed { last, count }) = firing.passed {
        let is_missed = cron.is_missed(last, now);
        let reason = match cron.policy.missed {
            Missed::Skip | Missed::One if is_missed => cron.why_missed(last),
            Missed::Skip | Missed::One | Missed::All => SkipReason::TooMany,
        };
        let fate = TickOutcome::skip(reason);
        records.push(TickRecord { first: firing.cursor, last, count, at: now, fate, worker: None });
    }
    let missed = firing.ticks.partition_point(|tick| cron.is_missed(*tick, now));
    let is_last = missed == firing.ticks.len() && !firing.has_more;
    let mut before = firing.passed.map(|passed| passed.last).or(cron.history.periods.end);
    for (tick, number) in firing.ticks.iter().zip(1..) {
        let fires = match cron.policy.missed {
            _ if number > missed => true,
            Missed::Skip => false,
            Missed::One => is_last && number == missed,
            Missed::All => true,
        };
        let time = firing.time_of(*tick).map(|time| with_period(state, cron, time, before));
        let tick = Tick { at: *tick, time };
        before = Some(tick.at);
        let fates = match (fires, cron.policy.everywhere) {
            _ if cron.has_fired_early(tick.at) => {
                vec![(None, TickOutcome::skip(SkipReason::FiredEarly))]
            }
            (true, true) => start_everywhere(state, events, cron, tick),
            (true, false) => vec![(None, start(state, events, cron, tick, None))],
            (false, _) => vec![(None, TickOutcome::skip(cron.why_missed(tick.at)))],
        };
        for (worker, fate) in fates {
            let record =
                TickRecord { first: tick.at, last: tick.at, count: 1, at: now, fate, worker };
            add(&mut records, record);
        }
    }
    records
}

/// Starts the period of a tick where the last one ended. The leader knows only the current schedule and calendars.
fn with_period(
    state: &State,
    cron: &Cron,
    time: ScheduledTime,
    before: Option<Timestamp>,
) -> ScheduledTime {
    if state.level.replays(OldRule::NoPeriods) {
        return time;
    }
    ScheduledTime {
        is_period: !cron.policy.everywhere,
        ..cron.history.periods.continued(time, before)
    }
}

/// Appends a record, merging consecutive ticks that were skipped for the same reason.
fn add(records: &mut Vec<TickRecord>, record: TickRecord) {
    if let Some(last) = records.last_mut()
        && last.fate == record.fate
        && last.worker == record.worker
    {
        last.last = record.last;
        last.count = last.count.saturating_add(record.count);
    } else {
        records.push(record);
    }
}

/// Fires or skips a tick on each target worker.
fn start_everywhere(
    state: &mut State,
    events: &mut Events,
    cron: &Cron,
    tick: Tick,
) -> Vec<(Option<WorkerId>, TickOutcome)> {
    let mut fates = Vec::new();
    for (worker, reason) in everywhere::workers(state, &cron.spec.action) {
        let start = || start(state, events, cron, tick, Some(worker));
        fates.push((Some(worker), reason.map_or_else(start, TickOutcome::skip)));
    }
    if fates.is_empty() {
        fates.push((None, TickOutcome::skip(SkipReason::NoWorker)));
    }
    // Put skips last, because the history drops the oldest records first and a job has its own record anyway.
    fates.sort_by_key(|(_, fate)| matches!(fate, TickOutcome::Skipped(_)));
    fates
}

/// Creates the job for a tick, or returns the reason for skipping it.
fn start(
    state: &mut State,
    events: &mut Events,
    cron: &Cron,
    tick: Tick,
    worker: Option<WorkerId>,
) -> TickOutcome {
    let due = cron.with_jitter(tick.at);
    let expires_at = cron.policy.expires.as_ref().map(|expires| due.plus(expires.span()));
    if expires_at.is_some_and(|at| at <= state.now) {
        return TickOutcome::skip(SkipReason::Expired);
    }
    let after = match apply_overlap_policy(state, events, cron, worker) {
        Ok(after) => after,
        Err(job) => {
            return TickOutcome::Skipped(Skip { reason: SkipReason::Overlap, job: Some(job) });
        }
    };
    // The id is derived from the cron, its generation and the tick, so each tick maps to one job.
    let base = JobId::from_bytes(cron.id.to_bytes());
    let on = worker.map(|id| format!(" on {id}")).unwrap_or_default();
    let id = new_job::free_id(state, base, tick.at, format!("tick of {}{on}", cron.generation));
    let link = CronLink { id: cron.id, tick: Some(tick.at) };
    let new = NewJob {
        scheduled_at: Some(due),
        origin: Some(Box::new(Origin { cron: Some(link), time: tick.time })),
        retries: cron.retries,
        start: after.map(|after| Box::new(Start::After(after))),
        policy: Policy { expires_at, ..everywhere::policy(worker) },
        ..NewJob::new(id, state.sequence, cron.spec.clone())
    };
    match submit::admit(state, events, new) {
        Ok(job) => TickOutcome::Fired(job.id),
        Err(refusal) => TickOutcome::skip(SkipReason::of(&refusal)),
    }
}

/// Applies the overlap policy to the cron's unfinished jobs, except backfills and trials. Returns the jobs that the
/// tick waits for, or fails with a job that it is skipped for.
fn apply_overlap_policy(
    state: &mut State,
    events: &mut Events,
    cron: &Cron,
    worker: Option<WorkerId>,
) -> Result<Option<After>, JobId> {
    if cron.policy.overlap == Overlap::Allow {
        return Ok(None);
    }
    let max = limits::REPLACED_PER_TICK_MAX;
    let pinned =
        worker.map(|worker| state.index.pinned_by(cron.id, worker).take(max + 1).collect());
    let previous = pinned.as_ref().map_or_else(|| jobs_of(state, cron), |pinned| vec![pinned]);
    let overlaps =
        |id: &&JobId| state.jobs.get(id).is_some_and(|job| !job.is_backfill() && !job.is_trial());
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

/// Returns the live jobs of a cron. The unnamed cron also owns the jobs of deleted crons, so that deleting
/// and recreating it does not allow an overlap.
fn jobs_of<'a>(state: &'a State, cron: &Cron) -> Vec<&'a BTreeSet<JobId>> {
    let action = cron.spec.action.as_str();
    if cron.name.is_some() {
        return state.index.of_cron(action, cron.id).into_iter().collect();
    }
    let named = state.crons.of_action(action).filter(|other| other.name.is_some());
    let named: BTreeSet<_> = named.map(|other| other.id).collect();
    let all = state.index.of_crons(action).filter(|(id, _)| *id == cron.id || !named.contains(id));
    all.map(|(_, jobs)| jobs).collect()
}

/// The remaining budget of jobs and parameter bytes for the ticks of the current entry.
struct Allowance {
    jobs: usize,
    bytes: u64,
}

impl Allowance {
    const FULL: Self =
        Self { jobs: limits::EVERYWHERE_PER_ENTRY_MAX, bytes: limits::FIRED_BYTES_PER_ENTRY_MAX };

    /// Truncates a firing to the ticks that fit the budget, and returns false if none fit. The other ticks
    /// stay due, and the leader proposes them again. A single job without parameters is free.
    fn admits(&mut self, state: &State, cron: &Cron, firing: &mut Firing) -> bool {
        let (targets, mut jobs) = if cron.policy.everywhere {
            let workers = state.workers.len().max(1);
            (workers, workers)
        } else {
            (1, workflow::check::step_count(state, &cron.spec.action, 0).unwrap_or(0))
        };
        if cron.policy.overlap == Overlap::Replace && !state.level.replays(OldRule::NoBudget) {
            let earlier: usize = jobs_of(state, cron).into_iter().map(BTreeSet::len).sum();
            jobs += earlier.min(targets * limits::REPLACED_PER_TICK_MAX);
        }
        let mut ticks = if jobs == 0 { usize::MAX } else { self.jobs.div_ceil(jobs) };
        let mut bytes = 0;
        if !state.level.replays(OldRule::UnlimitedTickBytes) {
            bytes = count(targets) * Expansion::memory_of_tick(state, cron);
        }
        if bytes > 0 {
            ticks = ticks.min(usize::try_from(self.bytes.div_ceil(bytes)).unwrap_or(usize::MAX));
        }
        if let Some(next) = firing.ticks.get(ticks).copied() {
            firing.ticks.truncate(ticks);
            (firing.next_run, firing.has_more) = (Some(next), true);
        }
        self.jobs = self.jobs.saturating_sub(firing.ticks.len() * jobs);
        self.bytes = self.bytes.saturating_sub(count(firing.ticks.len()) * bytes);
        ticks > 0
    }
}
