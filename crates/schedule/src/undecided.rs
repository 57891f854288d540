//! Lists the unprocessed ticks of a cron, for a command that deletes or replaces it.

use stint_core::{Cron, Firing, Passed, Timestamp, limits};

use crate::error::ScheduleError;
use crate::schedule::Schedule;

/// Returns the cron's unprocessed ticks that are due at `now`, plus some future ones so that the list is
/// still complete when it is committed. Returns `None` if the schedule has ended.
///
/// The count of due ticks is capped at [`limits::UNDECIDED_COUNTED_MAX`].
pub fn undecided(cron: &Cron, now: Timestamp) -> Result<Option<Firing>, ScheduleError> {
    let Some(cursor) = cron.next_run else { return Ok(None) };
    let (schedule, _) = Schedule::of_cron(cron, None)?;
    let is_due = |tick: &Timestamp| cron.with_jitter(*tick) <= now;
    let after = |tick: Timestamp| schedule.next_after(tick, cron.anchor);
    let (mut passed, mut next) = (None, Some(cursor));
    while let Some(tick) = next.filter(is_due) {
        let count = passed.map_or(0, |passed: Passed| passed.count) + 1;
        if count > limits::UNDECIDED_COUNTED_MAX {
            let last = latest(&schedule, cron.anchor, is_due, now).unwrap_or(tick);
            passed = passed.map(|passed| Passed { last, ..passed });
            next = after(last);
            break;
        }
        passed = Some(Passed { last: tick, count });
        next = after(tick);
    }
    let mut ticks = Vec::new();
    while let Some(tick) = next.filter(|_| ticks.len() < limits::UNDECIDED_AHEAD) {
        ticks.push(tick);
        next = after(tick);
    }
    Ok(Some(Firing {
        kind: None,
        cron: cron.key(),
        generation: cron.generation,
        cursor,
        passed,
        ticks,
        has_more: false,
        next_run: next,
        // These ticks create no jobs, so calendars do not matter.
        day: None,
        times: Vec::new(),
    }))
}

/// Finds the last due tick. A schedule can only be searched forward, so this tries increasingly early
/// starting points.
fn latest(
    schedule: &Schedule,
    anchor: Timestamp,
    is_due: impl Fn(&Timestamp) -> bool,
    now: Timestamp,
) -> Option<Timestamp> {
    const MINUTE_MS: u64 = 60_000;
    // Go back from one minute to ten years. With jitter, the last due tick may be a day in the past.
    [1, 60, 24 * 60, 31 * 24 * 60, 366 * 24 * 60, 3_660 * 24 * 60].into_iter().find_map(|minutes| {
        let from = Timestamp::from_ms(now.as_ms().saturating_sub(minutes * MINUTE_MS));
        let next = |tick: &Timestamp| schedule.next_after(*tick, anchor).filter(&is_due);
        std::iter::successors(next(&from), next).last()
    })
}

#[cfg(test)]
mod tests {
    use stint_core::{CronId, CronPolicy, Generation, JobSpec, TickHistory};

    use super::*;

    const YEAR: u64 = 365 * 24 * 60 * 60;
    /// 2023-11-14 22:13:20.
    const ANCHOR_MS: u64 = 1_700_000_000_000;

    fn at(seconds: u64) -> Timestamp {
        Timestamp::from_ms(ANCHOR_MS + seconds * 1_000)
    }

    /// Returns the first due tick, the last due tick and their count, `seconds` after the anchor.
    fn due(schedule: &str, seconds: u64) -> (u64, u64, u64) {
        let first = Schedule::parse(schedule, None).and_then(|schedule| schedule.first_run(at(0)));
        let spec = JobSpec::of("scan");
        let cron = Cron {
            id: CronId::from_bytes([1; 16]),
            generation: Generation(3),
            name: None,
            set: None,
            spec,
            retries: None,
            schedule: schedule.to_owned(),
            time_zone: None,
            policy: CronPolicy::default(),
            anchor: at(0),
            jitter_hash: None,
            last_tick: None,
            next_run: first.ok(),
            pause: None,
            history: TickHistory::default(),
        };
        let named = undecided(&cron, at(seconds)).expect("a schedule").expect("a next tick");
        let passed = named.passed.expect("some ticks are due");
        assert_eq!(named.ticks.len(), limits::UNDECIDED_AHEAD);
        assert!(named.ticks.iter().all(|tick| *tick > at(seconds)), "{named:?}");
        let since = |tick: Timestamp| (tick.as_ms() - ANCHOR_MS) / 1_000;
        (since(named.cursor), since(passed.last), passed.count)
    }

    #[test]
    fn counts_due_ticks() {
        assert_eq!(due("@every 10s", 35), (10, 30, 3));
    }

    #[test]
    fn the_count_is_capped_but_the_last_tick_is_exact() {
        let max = limits::UNDECIDED_COUNTED_MAX;
        assert_eq!(due("* * * * * *", YEAR), (1, YEAR, max));
        assert_eq!(due("@every 1s", YEAR), (1, YEAR, max));
        // Every second of one day per year, three years on. The last tick is 2026-12-24 23:59:59.
        let (first, last) = (3_376_000, 1_798_156_799 - ANCHOR_MS / 1_000);
        assert_eq!(due("* * * 24 12 *", last + YEAR / 2), (first, last, max));
    }
}
