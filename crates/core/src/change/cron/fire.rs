//! Processes due ticks. Each tick either creates exactly one job or is skipped with a recorded reason.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::Arc;

use crate::change::expansion::Expansion;
use crate::change::period::{self, Way};
use crate::change::{everywhere, expected, new_job, notify, submit, workflow};
use crate::record::bounds::{at_most, count};
use crate::record::{
    Answer, Cron, CronKind, CronLink, Detail, Event, Events, Feature, Firing, JobId, Missed,
    NewJob, Notification, Occasion, OldRule, Origin, Overlap, Passed, Phrase, Policy, Reply,
    ScheduledTime, Skip, SkipReason, Start, Subject, TickOutcome, TickRecord, TimeRange, Timestamp,
    WorkerId, limits,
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
        let is_move = cron.as_ref().is_some_and(|cron| firing.moves(cron));
        if is_move {
            let moved = state.crons.change(&firing.cron, |cron| cron.next_run = firing.next_run);
            events.extend(moved.map(Event::CronChanged));
        }
        // A repeated move looks like a firing that only states the kind.
        if is_move || cron.as_ref().is_some_and(|cron| firing.states_kind(cron)) {
            if state.level.supports(Feature::PeriodOutcomes) && firing.kind.is_some() {
                set_kind(state, &firing);
            }
        } else if let Some(cron) = cron.filter(|cron| firing.is_valid_for(cron, state.now))
            && budget.admits(state, &cron, &mut firing)
        {
            let cron = set_kind(state, &firing).unwrap_or(cron);
            execute(state, events, &cron, &firing);
        }
    }
    Ok(Reply::Ok)
}

fn set_kind(state: &mut State, firing: &Firing) -> Option<Arc<Cron>> {
    let has_outcomes = state.level.supports(Feature::PeriodOutcomes);
    state.crons.change(&firing.cron, |cron| {
        if has_outcomes {
            cron.history.periods.set_kind(firing.kind, &firing.times);
        } else {
            cron.history.periods.kind = firing.kind;
        }
    })
}

fn execute(state: &mut State, events: &mut Events, cron: &Cron, firing: &Firing) {
    let days = state.allowed_days(&cron.policy).zip(firing.day);
    let is_excluded = days.is_some_and(|(days, day)| !days.has(day));
    let records = if is_excluded {
        excluded_ticks(firing, state.now).into_iter().collect()
    } else {
        decide(state, events, cron, firing)
    };
    let ends_period = !is_excluded
        && !records.iter().all(|it| leaves_time(cron, it))
        && !state.level.replays(OldRule::NoPeriods);
    let period_end = firing.last().filter(|_| ends_period);
    events.extend(records.iter().map(|record| cron.ticked(*record)));
    for record in &records {
        let Some(what) = skip_notification(state, cron, record) else { continue };
        let worker = record.worker.filter(|_| !state.level.replays(OldRule::NoHostNames));
        let host = worker.map_or_default(|id| notify::host_name(state, id));
        notify::notify(state, events, &Notification { host: Detail::verbatim(&host), ..what });
    }
    if cron.policy.everywhere {
        let schedule = Subject::Schedule(cron.key());
        expected::update_workers(state, &schedule.whole());
        expected::update_workers(state, &schedule);
    }
    let has_holes = !state.level.replays(OldRule::NoHoles)
        && !cron.policy.everywhere
        && !state.level.supports(Feature::PeriodOutcomes);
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

/// Checks whether a tick has left its time to the next one, because its date had a job.
fn leaves_time(cron: &Cron, record: &TickRecord) -> bool {
    record.fate == TickOutcome::skip(SkipReason::Covered)
        && cron.history.periods.kind == Some(CronKind::Dates)
}

/// Records a hole for the time up to a processed tick that no job has taken, so that no period can vanish.
fn pass(state: &mut State, firing: &Firing, record: &TickRecord, before: Option<Timestamp>) {
    let time =
        firing.time_of(record.last).filter(|_| state.level.supports(Feature::PeriodOutcomes));
    let Some(mut time) = time else { return };
    if record.count > 1 {
        time.previous = firing.time_of(record.first).and_then(|first| first.previous);
    }
    let reason =
        if let TickOutcome::Skipped(skip) = record.fate { Some(skip.reason) } else { None };
    state.crons.change(&firing.cron, |cron| {
        let has_date =
            cron.history.periods.is_by_date && reason.is_none_or(|it| it == SkipReason::Covered);
        if !has_date
            && reason != Some(SkipReason::FiredEarly)
            && cron.has_periods(reason == Some(SkipReason::Paused))
        {
            cron.history.periods.pass(time, before);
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
    for record in records.iter().filter(|record| !leaves_time(cron, record)) {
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
            | SkipReason::Merged
            | SkipReason::Covered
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
        let is_skipped = cron.is_missed(last, now) && policy_for(cron, last) != Missed::All;
        let reason = if is_skipped { cron.why_missed(last) } else { SkipReason::TooMany };
        let fate = TickOutcome::skip(reason);
        let record = TickRecord { first: firing.cursor, last, count, at: now, fate, worker: None };
        pass(state, firing, &record, cron.history.periods.end);
        records.push(record);
    }
    let missed = firing.ticks.partition_point(|tick| cron.is_missed(*tick, now));
    let is_last = missed == firing.ticks.len() && !firing.has_more;
    let mut before = firing.passed.map(|passed| passed.last).or(cron.history.periods.end);
    for (tick, number) in firing.ticks.iter().zip(1..) {
        let fires = match policy_for(cron, *tick) {
            _ if number > missed => true,
            Missed::Skip => false,
            Missed::One | Missed::Auto => is_last && number == missed,
            Missed::All => true,
        };
        let mut time = firing.time_of(*tick).map(|time| with_period(state, cron, time, before));
        if let Some(time) = time.as_mut().filter(|_| fires && firing.kind == Some(CronKind::Latest))
        {
            time.previous =
                time.previous.map(|at| undone_before(state, firing, &records, at, *tick));
        }
        let tick = Tick { at: *tick, time };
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
            if let (TickOutcome::Fired(_), Some(time), Some(own)) =
                (fate, time, firing.time_of(tick.at))
                && cron.history.periods.is_by_date
            {
                let free = |cron: &mut Cron| cron.history.periods.free_earlier_dates(time, own);
                state.crons.change(&firing.cron, free);
            }
            pass(state, firing, &record, before);
            before = if leaves_time(cron, &record) { before } else { Some(tick.at) };
            add(&mut records, record);
        }
    }
    records
}

/// Returns the policy for a missed tick. Unless the cron says otherwise, a pause is not caught up on.
fn policy_for(cron: &Cron, tick: Timestamp) -> Missed {
    let was_paused = cron.why_missed(tick) == SkipReason::Paused;
    cron.policy.missed_for(cron.history.periods.kind.filter(|_| !was_paused))
}

/// Returns where the covered time before `at` ends. A job that the tick replaces covers nothing. `records` are the
/// earlier ticks of this firing.
fn undone_before(
    state: &State,
    firing: &Firing,
    records: &[TickRecord],
    at: Timestamp,
    tick: Timestamp,
) -> Timestamp {
    let Some(cron) = state.crons.get(&firing.cron) else { return at };
    let has_outcomes = state.level.supports(Feature::PeriodOutcomes);
    let tick = if has_outcomes { tick } else { at.plus(crate::record::Span::from_ms(1)) };
    let replaced = state.job_ids_of(cron).into_iter().flatten();
    let replaced = replaced
        .take(if cron.policy.overlap == Overlap::Replace {
            limits::REPLACED_PER_TICK_MAX
        } else {
            0
        })
        .filter_map(|id| {
            state.jobs.get(id).filter(|job| period::counts(state, job, tick))?.period()
        });
    let mut periods = Cow::Borrowed(&cron.history.periods);
    if has_outcomes {
        let replaced =
            replaced.filter_map(|it| Some(TimeRange { after: it.previous?, until: it.at }));
        return periods.undone_before(at, &replaced.collect::<Vec<_>>());
    }
    for hole in holes_of(cron, firing, records) {
        periods.to_mut().skip(hole);
    }
    let starts = replaced.filter_map(|it| it.previous).chain(state.unresolved_since(cron));
    periods.undone_before(starts.fold(at, Timestamp::min), &periods.holes.all)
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
    // The earlier ticks of this entry have changed the record.
    let current =
        state.crons.get(&cron.key()).filter(|_| state.level.supports(Feature::PeriodOutcomes));
    ScheduledTime {
        is_period: !cron.policy.everywhere,
        ..current.map_or(cron, Arc::as_ref).history.periods.continued(time, before)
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
    let time = tick.time.unwrap_or_else(|| ScheduledTime::utc(tick.at));
    let after = match period::admit(state, events, cron, Way::Tick, time, worker) {
        Ok(after) => after,
        Err(skip) => return TickOutcome::Skipped(skip),
    };
    // The id is derived from the cron, its generation and the tick, so each tick maps to one job.
    let base = JobId::from_bytes(cron.id.to_bytes());
    let on = worker.map_or_default(|id| format!(" on {id}"));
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
            let earlier: usize = state.job_ids_of(cron).into_iter().map(BTreeSet::len).sum();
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
