//! The record of the time that a cron's jobs have covered, with the latest outcome for each moment.
//!
//! It holds periods and not ticks, so it stays true when the schedule moves. A moment that it does not have either never
//! had a job, or was dropped to keep the record small. The leader looks those up in history.

use std::ops::RangeInclusive;

use crate::record::{
    CronKind, Day, Holes, Job, Rerun, ScheduledTime, Status, TimeRange, Timestamp, limits,
};

/// The periods of one cron.
#[derive(Debug, Clone, PartialEq, Eq, Default, GetSize)]
pub struct Periods {
    /// At most [`limits::PERIODS_MAX`] periods that do not overlap, oldest first.
    pub all: Vec<TickPeriod>,
    /// The last tick on a day that the calendars allowed, whether or not it ran. The next period starts here.
    pub end: Option<Timestamp>,
    pub holes: Holes,
    /// The kind of its last firing.
    pub kind: Option<CronKind>,
}

/// The time that one job covered, or several consecutive ones that succeeded or are unfinished.
#[derive(Debug, Clone, Copy, PartialEq, Eq, GetSize)]
pub struct TickPeriod {
    /// The last millisecond before the period.
    pub after: Timestamp,
    /// Its last millisecond.
    pub until: Timestamp,
    /// The scheduled date of its last job.
    pub day: Day,
    pub outcome: PeriodOutcome,
    /// Whether a job has failed for it and none has succeeded since. An unfinished or canceled repair does not clear it.
    pub has_failed: bool,
    /// Whether its unfinished job repeats a success, which stands if that job never starts.
    pub repeats_success: bool,
}

/// The outcome of the latest job for a period. A full record drops the earlier variants first, because repeating such a
/// period does less harm.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, GetSize)]
pub enum PeriodOutcome {
    Canceled,
    Failed,
    Succeeded,
    Unfinished,
}

impl Periods {
    /// Returns the recorded periods that overlap the period of a tick.
    pub fn within(&self, tick: ScheduledTime) -> impl Iterator<Item = &TickPeriod> {
        let overlaps = move |period: &&TickPeriod| {
            period.after < tick.at && tick.previous.is_some_and(|after| after < period.until)
        };
        self.all.iter().filter(overlaps)
    }

    /// Returns the first period that a backfill has to run for a tick. That is the tick's own, unless the schedule has
    /// moved. Then it is a part that had no job, or the whole period of an earlier job that is to be repeated.
    pub fn next_to_run(&self, tick: ScheduledTime, rerun: Rerun) -> Option<ScheduledTime> {
        let Some(mut after) = tick.previous.filter(|_| rerun != Rerun::All) else {
            return self.within(tick).all(|period| rerun.repeats(period.outcome)).then_some(tick);
        };
        for period in self.within(tick) {
            if after < period.after {
                return Some(ScheduledTime { previous: Some(after), at: period.after, ..tick });
            }
            if rerun.repeats(period.outcome) {
                let (previous, at, day) = (Some(period.after), period.until, period.day);
                return Some(ScheduledTime { at, day, previous, ..tick });
            }
            after = period.until;
        }
        (after < tick.at).then_some(ScheduledTime { previous: Some(after), ..tick })
    }

    /// Checks whether the whole period of a tick has succeeded or is unfinished.
    pub fn covers(&self, tick: ScheduledTime) -> bool {
        tick.previous.is_some() && self.next_to_run(tick, Rerun::Failed).is_none()
    }

    /// Checks whether other jobs stand for the period of a finished job: they cover it, or a later one has failed for it.
    pub fn is_taken(&self, time: ScheduledTime) -> bool {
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

    /// Returns the start of the undone time that ends at `at`: holes, and periods that have failed.
    pub(crate) fn undone_before(&self, mut at: Timestamp) -> Timestamp {
        let failed = self.all.iter().filter(|it| Rerun::Failed.repeats(it.outcome));
        let undone = failed.map(TickPeriod::range).chain(self.holes.all.iter().copied());
        while let Some(range) = undone.clone().find(|it| it.after < at && at <= it.until) {
            at = range.after;
        }
        at
    }

    /// Returns the end of the latest period that has failed, unless a later one has succeeded. Periods that a reset of
    /// log time has left in the future do not count.
    pub(crate) fn open_failure(&self, now: Timestamp) -> Option<Timestamp> {
        let latest = self.all.iter().rfind(|it| it.is_decided() && it.until <= now)?;
        latest.has_failed.then_some(latest.until)
    }

    /// Lets the period of a live tick start at the tick `before`, or after what a backfill has covered since then.
    pub(crate) fn continued(
        &self,
        tick: ScheduledTime,
        before: Option<Timestamp>,
    ) -> ScheduledTime {
        let covered = self.all.iter().map(|period| period.until).rfind(|until| *until < tick.at);
        let previous = before.filter(|at| *at < tick.at).or(tick.previous);
        ScheduledTime { previous: previous.max(covered), ..tick }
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

    /// Checks that the periods are in order and within their limit.
    pub(crate) fn is_valid(&self) -> bool {
        self.all.len() <= limits::PERIODS_MAX
            && self.holes.is_valid()
            && self.all.is_sorted_by(|previous, next| previous.until <= next.after)
    }
}

impl TickPeriod {
    const fn range(&self) -> TimeRange {
        TimeRange { after: self.after, until: self.until }
    }

    fn is_decided(&self) -> bool {
        self.has_failed || self.outcome == PeriodOutcome::Succeeded
    }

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

impl PeriodOutcome {
    /// Returns the outcome of a period whose latest job is this one.
    pub fn of(job: &Job) -> Self {
        if !job.is_finished() {
            Self::Unfinished
        } else if job.status == Status::Done {
            Self::Succeeded
        } else if matches!(job.status, Status::Cancel | Status::Deleted) {
            Self::Canceled
        } else {
            Self::Failed
        }
    }
}

impl Rerun {
    /// Checks whether a backfill runs a period with this outcome again.
    pub fn repeats(self, outcome: PeriodOutcome) -> bool {
        match outcome {
            PeriodOutcome::Canceled => true,
            PeriodOutcome::Failed => self != Self::None,
            PeriodOutcome::Succeeded => self == Self::All,
            PeriodOutcome::Unfinished => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn period(number: u64, outcome: PeriodOutcome) -> TickPeriod {
        let [after, until] = [number, number + 1].map(Timestamp::from_ms);
        TickPeriod {
            after,
            until,
            day: Day(0),
            outcome,
            has_failed: outcome == PeriodOutcome::Failed,
            repeats_success: false,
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
