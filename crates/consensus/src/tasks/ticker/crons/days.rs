//! Plans the ticks of a cron that has calendars. Calendars allow or exclude whole days, so each firing covers
//! one day and includes its date. The state machine decides whether the cron runs on that day; here the
//! calendars only affect the catch-up count.

use std::iter::successors;

use stint_core::limits::TICKS_CAUGHT_UP_MAX;
use stint_core::{AllowedDays, Cron, Firing, Passed, Timestamp};
use stint_schedule::Schedule;

use crate::limits::TICKS_SCANNED_MAX;

/// Plans the due ticks on the day of the cron's next tick, taking up to `ticks_max` within the catch-up
/// limit.
pub(super) fn plan(
    cron: &Cron,
    schedule: &Schedule,
    days: &AllowedDays,
    now: Timestamp,
    ticks_max: usize,
) -> Firing {
    let cursor = cron.next_run.unwrap_or(now);
    let day = schedule.day(cursor);
    let is_due = |tick: &Timestamp| cron.with_jitter(*tick) <= now;
    let next_after = |tick: &Timestamp| schedule.next_after(*tick, cron.anchor);
    let next_kept = |tick: &Timestamp| schedule.next_on(days, *tick, cron.anchor);
    let mut ticks: Vec<_> = successors(Some(cursor), next_after)
        .take(TICKS_SCANNED_MAX)
        .take_while(|tick| is_due(tick) && schedule.day(*tick) == day)
        .collect();
    let next = ticks.last().and_then(next_after);
    let later = if next.as_ref().is_some_and(is_due) {
        let later = successors(ticks.last().and_then(next_kept), next_kept);
        later.take_while(is_due).take(TICKS_CAUGHT_UP_MAX).count()
    } else {
        0
    };
    let surplus = (ticks.len() + later).saturating_sub(TICKS_CAUGHT_UP_MAX).min(ticks.len());
    let passed = ticks.drain(..surplus).zip(1..).last().map(|(last, count)| Passed { last, count });
    let rest = ticks.split_off(ticks_max.min(ticks.len()));
    Firing {
        cron: cron.key(),
        generation: cron.generation,
        cursor,
        passed,
        ticks,
        has_more: later > 0 || !rest.is_empty(),
        next_run: rest.first().copied().or(next),
        day: Some(day),
        times: Vec::new(),
    }
}
