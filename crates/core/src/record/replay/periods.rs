//! The changes to a cron's [`Periods`] before [`crate::Feature::PeriodOutcomes`]. They know only time, let the job that
//! ends last decide, and keep the [`crate::Holes`] apart.

use std::ops::RangeInclusive;

use crate::record::{
    CronKind, PeriodOutcome, Periods, Rerun, ScheduledTime, TickPeriod, TimeRange, Timestamp,
    limits,
};

impl Periods {
    /// Checks whether other jobs cover all of the period of a finished job, or a later one has failed for it.
    pub(crate) fn is_taken_whole(&self, time: ScheduledTime) -> bool {
        let contains = |it: &TickPeriod| {
            it.outcome == PeriodOutcome::Failed
                && Some(it.after) <= time.previous
                && time.at < it.until
        };
        self.covers(time) || self.all.iter().any(contains)
    }

    /// Checks whether the date identifies the work, and an earlier tick on this date has a job.
    pub(crate) fn has_date(&self, tick: ScheduledTime) -> bool {
        let has_it = |it: &TickPeriod| {
            it.day == tick.day && it.until < tick.at && it.outcome != PeriodOutcome::Canceled
        };
        self.kind == Some(CronKind::Dates) && self.all.iter().any(has_it)
    }

    /// Records a period in place of what it overlaps. If the record is full, those that end in `needed` are kept longest.
    pub(crate) fn put(&mut self, mut new: TickPeriod, needed: Option<&RangeInclusive<Timestamp>>) {
        new.has_failed |= new.outcome != PeriodOutcome::Succeeded
            && self
                .all
                .iter()
                .any(|it| it.has_failed && it.after < new.until && new.after < it.until);
        let before = self.all.iter().map(|it| TickPeriod { until: it.until.min(new.after), ..*it });
        let after = self.all.iter().map(|it| TickPeriod { after: it.after.max(new.until), ..*it });
        let mut all: Vec<_> =
            before.chain([new]).chain(after).filter(|it| it.after < it.until).collect();
        all.dedup_by(|next, previous| previous.absorb(next));
        self.keep(all, needed);
    }

    /// Like [`Self::put`], and also updates the holes. `has_started` is whether the period's job has done any work.
    pub(crate) fn put_with_holes(
        &mut self,
        mut new: TickPeriod,
        has_started: bool,
        needed: Option<&RangeInclusive<Timestamp>>,
    ) {
        let is_done = self.all.iter().any(|it| {
            (it.outcome == PeriodOutcome::Succeeded || it.repeats_success)
                && it.after <= new.after
                && new.until <= it.until
        });
        new.repeats_success = is_done && new.outcome == PeriodOutcome::Unfinished;
        if is_done && !has_started && new.outcome == PeriodOutcome::Canceled {
            (new.outcome, new.has_failed) = (PeriodOutcome::Succeeded, false);
        }
        if new.outcome == PeriodOutcome::Canceled {
            self.holes.add(new.range());
        } else {
            self.holes.remove(new.range());
        }
        self.put(new, needed);
    }

    /// Records the time of skipped ticks as a hole, except where a job has covered it.
    pub(crate) fn skip(&mut self, range: TimeRange) {
        let mut after = range.after;
        for period in self.all.iter().filter(|it| it.outcome != PeriodOutcome::Canceled) {
            if after < period.until && period.after < range.until {
                self.holes.add(TimeRange { after, until: period.after });
                after = period.until;
            }
        }
        self.holes.add(TimeRange { after, ..range });
    }

    /// Removes the holes in which a complete backfill has found nothing more to run, such as joined ones.
    pub(crate) fn close_holes(&mut self, range: TimeRange) {
        let is_open = |it: &TickPeriod| {
            it.outcome == PeriodOutcome::Canceled
                && it.after < range.until
                && range.after < it.until
        };
        if !self.all.iter().any(is_open) {
            self.holes.remove(range);
        }
    }

    /// Removes a period, unless a later job has given it another outcome.
    pub(crate) fn forget(&mut self, old: TickPeriod) {
        let has_it = |it: &TickPeriod| {
            it.outcome == old.outcome && it.after <= old.after && old.until <= it.until
        };
        let parts = self.all.iter().flat_map(|it| {
            if has_it(it) && old.after < old.until {
                vec![TickPeriod { until: old.after, ..*it }, TickPeriod { after: old.until, ..*it }]
            } else {
                vec![*it]
            }
        });
        self.keep(parts.filter(|it| it.after < it.until).collect(), None);
    }

    fn keep(&mut self, mut all: Vec<TickPeriod>, needed: Option<&RangeInclusive<Timestamp>>) {
        while all.len() > limits::PERIODS_MAX {
            // The schedule's recovery depends on this period.
            let latest = all.iter().rfind(|it| it.is_decided());
            let worth = |it: &&TickPeriod| {
                (it.outcome, needed.is_some_and(|range| range.contains(&it.until)), it.until)
            };
            let dropped = all.iter().filter(|it| Some(*it) != latest).min_by_key(worth).copied();
            all.retain(|it| Some(*it) != dropped);
        }
        self.all = all;
    }
}

impl TickPeriod {
    /// Extends the period by the next one if possible. Failures stay apart, because each is repeated with its own date.
    fn absorb(&mut self, next: &Self) -> bool {
        let fits = self.until == next.after
            && (self.outcome, self.has_failed) == (next.outcome, next.has_failed)
            && self.repeats_success == next.repeats_success
            && !Rerun::Failed.repeats(self.outcome);
        if fits {
            (self.until, self.day) = (next.until, next.day);
        }
        fits
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::Day;

    fn period(number: u64, outcome: PeriodOutcome) -> TickPeriod {
        let [after, until] = [number, number + 1].map(Timestamp::from_ms);
        TickPeriod {
            has_failed: outcome == PeriodOutcome::Failed,
            ..TickPeriod::new(TimeRange { after, until }, Day(0), outcome)
        }
    }

    #[test]
    fn failures_never_displace_successes() {
        let mut periods = Periods::default();
        for number in 0..2_000 {
            let outcome =
                if number < 1_000 { PeriodOutcome::Succeeded } else { PeriodOutcome::Failed };
            periods.put(period(number, outcome), None);
        }
        let successes =
            TickPeriod { after: Timestamp::ZERO, ..period(999, PeriodOutcome::Succeeded) };
        assert_eq!((periods.all.len(), periods.all[0]), (limits::PERIODS_MAX, successes));
    }

    #[test]
    fn a_full_record_keeps_what_a_backfill_needs() {
        let (mut periods, needed) = (Periods::default(), Timestamp::ZERO..=Timestamp::from_ms(1));
        for number in 0..200 {
            periods.put(period(2 * number, PeriodOutcome::Succeeded), Some(&needed));
        }
        assert_eq!(periods.all[0], period(0, PeriodOutcome::Succeeded));
    }
}
