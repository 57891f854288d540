//! The record of a cron's periods, each with its outcome, and the questions that it answers. `outcomes.rs` changes it.
//!
//! A period is identified by its time, or by its date if the cron has one job for each. So the record stays true when the
//! schedule moves. A period that it does not have was never due, or is older than the record. The leader looks those up
//! in history.

use crate::record::{CronKind, Day, Holes, Job, Rerun, ScheduledTime, Status, Timestamp};

/// The periods of one cron.
#[derive(Debug, Clone, PartialEq, Eq, Default, GetSize)]
pub struct Periods {
    /// At most [`crate::limits::OUTCOMES_MAX`] periods that do not overlap, oldest first.
    pub all: Vec<TickPeriod>,
    /// Whether dates identify the periods. Their times may then overlap.
    pub is_by_date: bool,
    /// The last tick on a day that the calendars allowed, whether or not it ran. The next period starts here.
    pub end: Option<Timestamp>,
    /// Empty from [`crate::Feature::PeriodOutcomes`] on.
    pub holes: Holes,
    /// The kind that the leader stated last.
    pub kind: Option<CronKind>,
}

/// The period of one job, or consecutive ones that have succeeded, are unfinished or were skipped.
#[derive(Debug, Clone, Copy, PartialEq, Eq, GetSize)]
pub struct TickPeriod {
    /// The last millisecond before the period.
    pub after: Timestamp,
    /// Its last millisecond.
    pub until: Timestamp,
    /// The date of its last tick.
    pub day: Day,
    /// The number of dates up to `day` that it stands for, which include those without a tick. Zero if its time
    /// identifies it.
    pub days: u32,
    pub outcome: PeriodOutcome,
    /// Whether it was skipped or canceled, and still needs a job.
    pub is_hole: bool,
    /// Whether a job has failed for it and none has succeeded since. An unfinished or canceled repair does not clear it.
    pub has_failed: bool,
    /// Whether its unfinished job repeats a success, which stands if that job never starts.
    pub repeats_success: bool,
}

/// The time after `after`, up to and including `until`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, GetSize)]
pub struct TimeRange {
    pub after: Timestamp,
    pub until: Timestamp,
}

/// The outcome of a period, in the order of the harm that repeating it would do.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, GetSize)]
pub enum PeriodOutcome {
    /// No job is known for it.
    Skipped,
    Canceled,
    Failed,
    Succeeded,
    Unfinished,
}

impl Periods {
    /// Returns the periods that have a job.
    pub fn with_jobs(&self) -> impl DoubleEndedIterator<Item = &TickPeriod> {
        self.all.iter().filter(|it| it.outcome != PeriodOutcome::Skipped)
    }

    /// Returns the periods with a job that have the date of a tick, or else overlap its time.
    pub fn within(&self, tick: ScheduledTime) -> impl Iterator<Item = &TickPeriod> {
        self.with_jobs().filter(move |period| {
            if self.is_by_date {
                return period.has_day(tick.day);
            }
            period.after < tick.at && tick.previous.is_some_and(|after| after < period.until)
        })
    }

    /// Returns the periods that were skipped or canceled and still need a job, oldest first.
    pub fn open_holes(&self) -> impl DoubleEndedIterator<Item = TickPeriod> {
        let old = |it: &TimeRange| TickPeriod::new(*it, Day::utc(it.until), PeriodOutcome::Skipped);
        self.holes.all.iter().map(old).chain(self.all.iter().copied().filter(|it| it.is_hole))
    }

    /// Returns the first period that a backfill has to run for a tick. That is the tick's own, unless the schedule has
    /// moved. Then it is a part that had no job, or the whole period of an earlier job that is to be repeated.
    pub fn next_to_run(&self, tick: ScheduledTime, rerun: Rerun) -> Option<ScheduledTime> {
        let Some(mut after) = tick.previous.filter(|_| rerun != Rerun::All) else {
            return self.within(tick).all(|period| rerun.repeats(period.outcome)).then_some(tick);
        };
        for period in self.within(tick) {
            if after < period.after && !self.is_by_date {
                return Some(ScheduledTime { previous: Some(after), at: period.after, ..tick });
            }
            if rerun.repeats(period.outcome) {
                let (previous, at, day) = (Some(period.after), period.until, period.day);
                return Some(ScheduledTime { at, day, previous, ..tick });
            }
            after = if self.is_by_date { tick.at } else { period.until };
        }
        (after < tick.at).then_some(ScheduledTime { previous: Some(after), ..tick })
    }

    /// Checks whether the whole period of a tick has succeeded or is unfinished.
    pub fn covers(&self, tick: ScheduledTime) -> bool {
        tick.previous.is_some() && self.next_to_run(tick, Rerun::Failed).is_none()
    }

    /// Checks whether other jobs stand for the period of a finished job, so that its retry could repeat their work.
    pub fn is_taken(&self, time: ScheduledTime) -> bool {
        self.within(time).any(|it| {
            let is_later = Some(it.after) <= time.previous && time.at < it.until;
            !Rerun::Failed.repeats(it.outcome)
                || it.outcome == PeriodOutcome::Failed && is_later && !self.is_by_date
        })
    }

    /// Checks whether a due tick has a job already. Time that a reset of log time has left in the future does not count.
    pub(crate) fn has_job_for(&self, tick: ScheduledTime, now: Timestamp) -> bool {
        self.within(tick).any(|it| {
            it.outcome != PeriodOutcome::Canceled
                && (self.is_by_date || (tick.at..=now).contains(&it.until))
        })
    }

    /// Returns the start of the undone time that ends at `at`: holes, periods that have failed, and `others`.
    pub(crate) fn undone_before(&self, mut at: Timestamp, others: &[TimeRange]) -> Timestamp {
        let failed = self.all.iter().filter(|it| Rerun::Failed.repeats(it.outcome));
        let undone = failed.map(TickPeriod::range).chain(others.iter().copied());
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

    /// Lets the period of a live tick start at the tick `before`, or after what other jobs have covered since then.
    pub(crate) fn continued(
        &self,
        tick: ScheduledTime,
        before: Option<Timestamp>,
    ) -> ScheduledTime {
        if self.all.iter().any(|it| it.has_day(tick.day)) {
            return tick;
        }
        let ends = self.all.iter().filter(|it| !it.is_hole).map(|it| it.until);
        let covered = ends.filter(|until| *until < tick.at).max();
        let previous = before.filter(|at| *at < tick.at).or(tick.previous);
        ScheduledTime { previous: previous.max(covered), ..tick }
    }
}

impl TickPeriod {
    pub const fn new(range: TimeRange, day: Day, outcome: PeriodOutcome) -> Self {
        let TimeRange { after, until } = range;
        let (is_hole, has_failed, repeats_success) = (false, false, false);
        Self { after, until, day, days: 0, outcome, is_hole, has_failed, repeats_success }
    }

    pub const fn range(&self) -> TimeRange {
        TimeRange { after: self.after, until: self.until }
    }

    /// Returns the last date before the period, if its dates identify it.
    pub const fn day_before(&self) -> Day {
        Day(self.day.0.saturating_sub_unsigned(self.days))
    }

    pub(super) fn has_day(&self, day: Day) -> bool {
        self.day_before() < day && day <= self.day
    }

    pub(crate) fn is_decided(&self) -> bool {
        self.has_failed || self.outcome == PeriodOutcome::Succeeded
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
            PeriodOutcome::Skipped | PeriodOutcome::Canceled => true,
            PeriodOutcome::Failed => self != Self::None,
            PeriodOutcome::Succeeded => self == Self::All,
            PeriodOutcome::Unfinished => false,
        }
    }
}
