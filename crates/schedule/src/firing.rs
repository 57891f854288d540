//! Plans the firings that the leader proposes: the due ticks of a cron with their scheduled times, and its kind.

use std::iter::successors;

use stint_core::limits::TICKS_CAUGHT_UP_MAX;
use stint_core::{AllowedDays, Cron, CronKind, Day, Firing, ScheduledTime, Timestamp};

use crate::error::ScheduleError;
use crate::schedule::{Schedule, Timeline};

/// Plans the due ticks of one cron. Skips those beyond the catch-up limit, and takes up to `ticks_max` of the
/// rest.
///
/// Calendars allow or exclude whole days, so with `days` a firing covers one day and includes its date. The state
/// machine decides whether the cron runs on that day; here the calendars only affect the catch-up count.
pub fn plan_firing(
    cron: &Cron,
    days: Option<&AllowedDays>,
    now: Timestamp,
    ticks_max: usize,
) -> Result<Firing, ScheduleError> {
    let (schedule, next_run) = Schedule::of_cron(cron, days)?;
    if next_run != cron.next_run {
        return Ok(without_ticks(cron, next_run));
    }
    let cursor = cron.next_run.unwrap_or(now);
    let jitter_ms = cron.with_jitter(Timestamp::ZERO).as_ms();
    let due_until = Timestamp::from_ms(now.as_ms().saturating_sub(jitter_ms));
    let day = days.map(|_| schedule.day(cursor));
    // If a clock change repeats midnight, the first one may be before the cursor.
    let day_end = day.and_then(|day| schedule.before(Day(day.0.saturating_add(1))));
    let until = day_end.map_or(due_until, |end| end.max(cursor).min(due_until));
    let count_ticks = |count_max| schedule.count_ticks(cursor, until, count_max, cron.anchor);
    let next_after = |tick: &Timestamp| schedule.next_after(*tick, cron.anchor);
    let on_later_days = days.filter(|_| until < due_until).map_or(0, |days| {
        let next_allowed = |tick: &Timestamp| schedule.next_on(days, *tick, cron.anchor);
        let later = successors(next_allowed(&until), next_allowed);
        later.take_while(|tick| *tick <= due_until).take(TICKS_CAUGHT_UP_MAX).count()
    });
    let kept = u64::try_from(TICKS_CAUGHT_UP_MAX - on_later_days).unwrap_or(u64::MAX);
    let passed = count_ticks(u64::MAX).and_then(|all| count_ticks(all.count.saturating_sub(kept)));
    let first = passed.map_or(Some(cursor), |passed| next_after(&passed.last));
    let ticks: Vec<_> =
        successors(first, next_after).take(ticks_max).take_while(|tick| *tick <= until).collect();
    let next_run = ticks.last().map_or(first, next_after);
    Ok(Firing {
        cron: cron.key(),
        generation: cron.generation,
        cursor,
        passed,
        ticks,
        has_more: on_later_days > 0 || next_run.is_some_and(|tick| tick <= until),
        next_run,
        day,
        times: Vec::new(),
        kind: None,
    })
}

/// Adds the scheduled times of its ticks to a firing, and the cron's kind. `kind` is the one that its declarations give it.
pub fn add_times(
    firing: &mut Firing,
    cron: &Cron,
    days: Option<&AllowedDays>,
    kind: Option<CronKind>,
) {
    let Ok((schedule, _)) = Schedule::of_cron(cron, days) else { return };
    let is_daily = kind != Some(CronKind::Dates) || schedule.is_at_most_daily(cron);
    firing.kind = if is_daily { kind } else { Some(CronKind::Periods) };
    let timeline = Timeline::new(schedule, cron.anchor, days.cloned());
    let mut hint = cron.last_tick;
    let passed = firing.passed.into_iter().flat_map(|passed| [firing.cursor, passed.last]);
    let ticks = passed.chain(firing.ticks.iter().copied());
    firing.times = ticks.map(|tick| timeline.time_of(tick, hint.replace(tick))).collect();
    let periods = &cron.history.periods;
    if firing.kind == Some(CronKind::Dates) && !periods.is_by_date {
        let edges = periods.all.iter().flat_map(|it| [it.after, it.until]);
        // A hole from before the first job starts at the anchor, which may be on the date of its first tick.
        let first = cron.history.records.front().map(|it| it.first);
        let day = |at: Timestamp| match first.filter(|first| at < *first) {
            Some(first) => timeline.day(at).min(Day(timeline.day(first).0.saturating_sub(1))),
            None => timeline.day(at),
        };
        firing
            .times
            .extend(edges.map(|at| ScheduledTime { day: day(at), ..ScheduledTime::utc(at) }));
    }
    firing.times.sort_by_key(|time| time.at);
    firing.times.dedup_by_key(|time| time.at);
}

/// Returns the firing that moves the next tick of a cron with `shift`, if its calendars have changed.
pub fn plan_shift(cron: &Cron, days: Option<&AllowedDays>) -> Option<Firing> {
    let (_, next_run) = Schedule::of_cron(cron, days).ok()?;
    (next_run != cron.next_run).then(|| without_ticks(cron, next_run))
}

/// Returns the firing that makes dates identify the periods of a cron, or no longer, ahead of its next tick.
pub fn plan_kind(cron: &Cron, days: Option<&AllowedDays>, kind: CronKind) -> Option<Firing> {
    let is_by_date = cron.history.periods.is_by_date;
    let mut firing = without_ticks(cron, cron.next_run);
    if is_by_date || kind == CronKind::Dates {
        add_times(&mut firing, cron, days, Some(kind));
    }
    (is_by_date != (firing.kind? == CronKind::Dates)).then_some(firing)
}

fn without_ticks(cron: &Cron, next_run: Option<Timestamp>) -> Firing {
    Firing {
        kind: None,
        cron: cron.key(),
        generation: cron.generation,
        cursor: cron.next_run.unwrap_or_default(),
        passed: None,
        ticks: Vec::new(),
        has_more: false,
        next_run,
        day: None,
        times: Vec::new(),
    }
}
