//! Returns a cron to an earlier log time.
//!
//! The ticks that the cron skipped while log time was ahead become undecided again. The ticks that it fired must not
//! fire a second time, so it remembers them as a few ranges, and skips them when their time comes.

use crate::record::{
    Cron, Generation, Passed, Rewind, SkipReason, TickOutcome, TickRecord, Timestamp, limits,
};

/// The part of a reset of log time that depends on a cron's schedule or on history, as computed by the proposer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CronReset {
    /// Identifies the cron and its schedule.
    pub generation: Generation,
    /// The cron's number of fired ticks. The reset is refused if more have fired since.
    pub fired: u64,
    /// The first tick after the new log time, counted from the cron's anchor or from that time, whichever is earlier.
    pub next_run: Option<Timestamp>,
    /// The ticks of [`Cron::record_around`] the new log time, up to that time.
    pub skipped: Option<Passed>,
    /// The ticks after the new log time that have a job. The cron's own records may no longer list all of them.
    pub fired_early: Vec<TickRange>,
}

/// All ticks from `first` to `last`, inclusive.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, GetSize)]
pub struct TickRange {
    pub first: Timestamp,
    pub last: Timestamp,
}

impl TickRange {
    /// Covers the given ranges with at most [`limits::EARLY_RANGES_MAX`] sorted ones, by closing the shortest gaps.
    pub fn cover(mut ranges: Vec<Self>) -> Vec<Self> {
        ranges.sort_unstable();
        ranges.dedup_by(|next, previous| previous.absorb_if(next.first <= previous.last, *next));
        let pairs = ranges.iter().zip(ranges.iter().skip(1));
        let mut gaps: Vec<_> =
            pairs.map(|(previous, next)| (next.first.since(previous.last), next.first)).collect();
        gaps.sort_unstable();
        let open: Vec<_> =
            gaps.iter().rev().take(limits::EARLY_RANGES_MAX - 1).map(|(_, end)| *end).collect();
        ranges.dedup_by(|next, previous| previous.absorb_if(!open.contains(&next.first), *next));
        ranges
    }

    fn absorb_if(&mut self, condition: bool, next: Self) -> bool {
        if condition {
            self.last = self.last.max(next.last);
        }
        condition
    }
}

impl Cron {
    /// Checks whether the cron was created, or has processed a tick, after the log time `at`.
    pub fn is_ahead_of(&self, at: Timestamp) -> bool {
        self.anchor > at || self.last_tick > Some(at)
    }

    /// Returns the record of skipped ticks that starts at or before `at` and ends after it.
    pub fn record_around(&self, at: Timestamp) -> Option<&TickRecord> {
        self.history.records.iter().find(|record| record.first <= at && at < record.last)
    }

    /// Returns the ticks after `at` that are known to have fired: those in the cron's records, and `others`.
    pub fn fired_after(&self, at: Timestamp, others: &[TickRange]) -> Vec<TickRange> {
        let has_fired = |record: &&TickRecord| match record.fate {
            TickOutcome::Fired(_) => true,
            TickOutcome::Skipped(skip) => skip.reason == SkipReason::FiredEarly,
        };
        let recorded = self.history.records.iter().filter(has_fired);
        let recorded = recorded.map(|record| TickRange { first: record.first, last: record.last });
        let all = recorded.chain(self.history.fired_early.iter().chain(others).copied());
        TickRange::cover(all.filter(|range| range.last > at && range.first <= range.last).collect())
    }

    /// Checks whether a tick has already fired, before log time was reset.
    pub(crate) fn has_fired_early(&self, tick: Timestamp) -> bool {
        self.history.fired_early.iter().any(|range| range.first <= tick && tick <= range.last)
    }

    /// Makes the ticks after `to` undecided again. The counts keep them, because counters never decrease.
    pub(crate) fn reopen_ticks(&mut self, to: Timestamp, reset: &CronReset) {
        self.history.fired_early = self.fired_after(to, &reset.fired_early);
        // The periods stay, because their jobs did cover them.
        self.history.periods.end.take_if(|end| *end > to);
        let records = &mut self.history.records;
        records.retain(|record| record.first <= to);
        if let Some(record) = records.back_mut().filter(|record| record.last > to) {
            let fits = |it: &Passed| (record.first..=to).contains(&it.last) && it.count > 0;
            let kept =
                reset.skipped.filter(fits).unwrap_or(Passed { last: record.first, count: 1 });
            (record.last, record.count) = (kept.last, kept.count);
        }
        self.last_tick = records.back().map(|record| record.last);
        (self.anchor, self.next_run) = (self.anchor.min(to), reset.next_run);
    }
}

impl Rewind {
    /// Corrects the times at which a cron was paused and processed its ticks.
    pub(crate) fn cron(self, cron: &mut Cron) {
        self.events(cron.history.records.iter_mut().map(|record| &mut record.at));
        for pause in cron.pause.iter_mut().chain(&mut cron.history.held) {
            self.event(&mut pause.from);
            self.events(&mut pause.until);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn range(first: u64, last: u64) -> TickRange {
        TickRange { first: Timestamp::from_ms(first), last: Timestamp::from_ms(last) }
    }

    #[test]
    fn a_cover_keeps_the_longest_gaps_open() {
        let ticks = (0..100).chain(5_000..5_100).map(|second| range(second * 10, second * 10));
        let cover = TickRange::cover(ticks.clone().chain([range(5, 500)]).collect());
        let has = |at| cover.iter().any(|range| (range.first..=range.last).contains(&at));
        assert_eq!(cover.len(), limits::EARLY_RANGES_MAX);
        assert!(ticks.into_iter().all(|tick| has(tick.first)));
        assert!(!has(Timestamp::from_ms(25_000)));
    }
}
