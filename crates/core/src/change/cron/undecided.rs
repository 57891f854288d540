//! Accounts for undecided ticks when a cron is deleted or replaced. These are due ticks that were neither
//! fired nor skipped, because the cron was paused or the cluster was unavailable.

use crate::record::{
    Cron, Firing, Passed, Refusal, SkipReason, TickOutcome, TickRecord, Timestamp,
};

/// Returns the skip record for the undecided ticks of a cron that is being removed. The proposer lists them
/// in `named`. If that list is out of date, the command is refused and must be proposed again.
///
/// Entries from older versions have no list. For those, only the next tick is recorded.
pub(super) fn lost(
    cron: &Cron,
    named: Option<&Firing>,
    now: Timestamp,
    reason: SkipReason,
) -> Result<Option<TickRecord>, Refusal> {
    let Some(first) = cron.next_run.filter(|tick| cron.with_jitter(*tick) <= now) else {
        return Ok(None);
    };
    let Passed { last, count } = match named {
        None => Passed { last: first, count: 1 },
        Some(named) => {
            count_due(named, cron, first, now).ok_or_else(|| Refusal::TicksChanged(cron.key()))?
        }
    };
    Ok(Some(TickRecord {
        first,
        last,
        count,
        at: now,
        fate: TickOutcome::skip(reason),
        worker: None,
    }))
}

/// Counts the listed ticks that are due, from the cron's next tick on. Returns `None` if the list lacks a due
/// tick.
fn count_due(named: &Firing, cron: &Cron, first: Timestamp, now: Timestamp) -> Option<Passed> {
    let is_due = |tick: Timestamp| cron.with_jitter(tick) <= now;
    if named.generation != cron.generation
        || !named.is_in_order()
        || named.next_run.is_some_and(is_due)
    {
        return None;
    }
    // Some ticks may have been processed since the list was made.
    let (passed, ticks) = if named.cursor == first {
        (named.passed, named.ticks.as_slice())
    } else {
        let at = named.ticks.iter().position(|tick| *tick == first)?;
        (None, named.ticks.get(at..)?)
    };
    if passed.is_some_and(|passed| !is_due(passed.last)) {
        return None;
    }
    let due = ticks.iter().take_while(|tick| is_due(**tick));
    Some(due.fold(passed.unwrap_or(Passed { last: first, count: 0 }), |sum, tick| Passed {
        last: *tick,
        count: sum.count.saturating_add(1),
    }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::{
        Cron, CronId, CronPolicy, Firing, Generation, JobSpec, Passed, SkipReason, TickHistory,
        Timeout,
    };

    /// 2023-11-14 22:13:20.
    const ANCHOR_MS: u64 = 1_700_000_000_000;

    /// The number of future ticks that the tests list after the due ones.
    const AHEAD: u64 = 8;

    /// A cron with a tick every ten seconds.
    fn cron(jitter: &str) -> Cron {
        let spec = JobSpec::of("scan");
        let jitter = Timeout::parse(jitter).expect("a duration");
        Cron {
            id: CronId::from_bytes([1; 16]),
            generation: Generation(3),
            name: None,
            set: None,
            spec,
            retries: None,
            schedule: "@every 10s".to_owned(),
            time_zone: None,
            policy: CronPolicy { jitter, ..CronPolicy::default() },
            anchor: at(0),
            jitter_hash: None,
            last_tick: None,
            next_run: Some(at(10)),
            pause: None,
            history: TickHistory::default(),
        }
    }

    fn at(seconds: u64) -> Timestamp {
        Timestamp::from_ms(ANCHOR_MS + seconds * 1_000)
    }

    /// Returns the ticks that a proposer would list `seconds` after the anchor.
    fn named(cron: &Cron, seconds: u64) -> Firing {
        let cursor = cron.next_run.expect("a next tick");
        let first = (cursor.as_ms() - ANCHOR_MS) / 10_000;
        let due = (first..first + 1_000)
            .take_while(|n| cron.with_jitter(at(n * 10)) <= at(seconds))
            .count();
        let due = u64::try_from(due).expect("few");
        let passed = (due > 0).then(|| Passed { last: at((first + due - 1) * 10), count: due });
        let ahead = first + due..first + due + AHEAD;
        let next_run = Some(at(ahead.end * 10));
        let ticks = ahead.map(|n| at(n * 10)).collect();
        let (generation, cron) = (cron.generation, cron.key());
        let named = Firing {
            kind: None,
            cron,
            generation,
            cursor,
            passed,
            ticks,
            has_more: false,
            times: Vec::new(),
            next_run,
            day: None,
        };
        assert!(named.is_in_order(), "{named:?}");
        named
    }

    /// Returns the first tick, last tick and count that are recorded for a list made at `named_at` and
    /// applied at `gone_at`.
    fn recorded(
        cron: &Cron,
        named_at: u64,
        gone_at: u64,
    ) -> Result<Option<(u64, u64, u64)>, Refusal> {
        let lost = lost(cron, Some(&named(cron, named_at)), at(gone_at), SkipReason::Deleted)?;
        let since = |tick: Timestamp| (tick.as_ms() - ANCHOR_MS) / 1_000;
        Ok(lost.map(|record| (since(record.first), since(record.last), record.count)))
    }

    #[test]
    fn counts_due_ticks_and_lists_upcoming_ones() {
        let cron = cron("");
        assert_eq!(recorded(&cron, 5, 9), Ok(None));
        assert_eq!(recorded(&cron, 5, 10), Ok(Some((10, 10, 1))));
        assert_eq!(recorded(&cron, 35, 35), Ok(Some((10, 30, 3))));
        assert_eq!(recorded(&cron, 35, 65), Ok(Some((10, 60, 6))));
        assert_eq!(
            recorded(&cron, 35, 30 + AHEAD * 10),
            Ok(Some((10, 30 + AHEAD * 10, 3 + AHEAD)))
        );
        let other = Err(Refusal::TicksChanged("scan".into()));
        assert_eq!(
            recorded(&cron, 35, 40 + AHEAD * 10),
            other,
            "more ticks are due than were listed"
        );
    }

    #[test]
    fn decided_ticks_are_not_counted_twice() {
        let before = cron("");
        let names = named(&before, 5);
        let after = Cron { next_run: Some(at(40)), last_tick: Some(at(30)), ..before.clone() };
        let record =
            lost(&after, Some(&names), at(55), SkipReason::Replaced).expect("the ticks are valid");
        let record = record.expect("some ticks are due");
        assert_eq!((record.first, record.last, record.count), (at(40), at(50), 2));
        // Ticks that are only counted cannot be split.
        let names = named(&before, 35);
        let other = Err(Refusal::TicksChanged("scan".into()));
        let within = Cron { next_run: Some(at(20)), ..before.clone() };
        assert_eq!(lost(&within, Some(&names), at(35), SkipReason::Deleted), other);
        let another = Cron { generation: Generation(4), ..before };
        assert_eq!(lost(&another, Some(&names), at(35), SkipReason::Deleted), other);
    }

    #[test]
    fn jitter_delays_due_ticks() {
        let cron = cron("1h");
        let share = cron.with_jitter(at(0)).as_ms() - ANCHOR_MS;
        let gone = share / 1_000 + 25;
        assert_eq!(recorded(&cron, gone, gone), Ok(Some((10, 20, 2))));
    }
}
