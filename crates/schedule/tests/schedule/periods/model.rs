//! The promise of a schedule. It uses nothing of stint, and judges only what the jobs were told and what status lists.
//!
//! - A schedule that needs every period has one success for each date or moment since its start, or status lists it.
//!   The jobs of its ticks start in order.
//! - For one that needs only the latest, the same holds for each moment before its last success.
//! - With `overlap = "wait"` or `"skip"`, no two of its jobs run at once.
//!
//! Times are in hours since 1970, and dates in days.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use jiff::ToSpan as _;
use jiff::civil::{Date, date};

/// The way in which the jobs divide their work.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Need {
    EveryDate,
    EveryPeriod,
    Latest,
}

/// One version of the schedule.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Plan {
    pub(super) hours: BTreeSet<i8>,
    pub(super) zone: &'static str,
    pub(super) starts: Option<i64>,
    pub(super) ends: Option<i64>,
    pub(super) every: i64,
    pub(super) holidays: BTreeSet<i64>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Way {
    Tick,
    Backfill,
    ByHand,
    Retry,
}

/// The scheduled time that a job was given.
#[derive(Debug, Clone, Copy)]
pub(super) struct Assignment {
    pub(super) way: Way,
    pub(super) date: i64,
    pub(super) previous: Option<i64>,
    pub(super) at: i64,
}

/// The unfinished jobs, and the failures and holes that status lists.
pub(super) struct Status {
    pub(super) unfinished: Vec<Assignment>,
    pub(super) failures: Vec<Assignment>,
    /// The dates of each hole, or its moments unless the schedule needs every date.
    pub(super) holes: Vec<RangeInclusive<i64>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Fault {
    /// The ways of the first and the second success.
    Twice(Way, Way),
    Lost,
    NoPeriod,
    OutOfOrder,
    Overlap(Way, Way),
    /// The printed commands have left work undone.
    StillListed,
    /// A job never starts.
    Stuck,
}

pub(super) struct Model {
    need: Need,
    pub(super) is_exclusive: bool,
    pub(super) is_ordered: bool,
    plan: Plan,
    now: i64,
    /// The dates that every version has had since shortly before them, with the ticks that were due on them.
    owed: BTreeMap<i64, Vec<i64>>,
    /// The last date for which a tick has been due.
    last_date: i64,
    successes: BTreeMap<i64, Vec<Way>>,
    /// The dates or moments that a user has repeated on purpose, or that an earlier release has got wrong.
    excused: BTreeSet<i64>,
    dismissed: BTreeSet<i64>,
    last_start: i64,
}

/// The number of dates for which the model plans.
const DATES: i64 = 120;

pub(super) fn date_of(day: i64) -> Date {
    date(1970, 1, 1) + day.days()
}

impl Plan {
    fn has(&self, day: i64) -> bool {
        self.starts.is_none_or(|first| first <= day && (day - first) % self.every == 0)
            && self.ends.is_none_or(|last| day <= last)
            && !self.holidays.contains(&day)
    }

    fn ticks(&self, day: i64) -> impl Iterator<Item = i64> {
        let zoned = move |hour: &i8| date_of(day).at(*hour, 0, 0, 0).in_tz(self.zone).unwrap();
        self.hours.iter().map(move |hour| zoned(hour).timestamp().as_second() / 3_600)
    }
}

impl Model {
    pub(super) fn new(need: Need, is_exclusive: bool, plan: Plan, now: i64) -> Self {
        let days = now / 24 - 1..now / 24 + DATES;
        let days = days.skip_while(|day| plan.ticks(*day).all(|tick| tick <= now));
        let owed = days.filter(|day| plan.has(*day)).map(|day| (day, Vec::new())).collect();
        Self {
            need,
            is_exclusive,
            is_ordered: need != Need::Latest,
            plan,
            now,
            owed,
            last_date: 0,
            successes: BTreeMap::new(),
            excused: BTreeSet::new(),
            dismissed: BTreeSet::new(),
            last_start: 0,
        }
    }

    pub(super) fn edit(&mut self, plan: Plan) {
        self.owed.retain(|day, _| plan.has(*day));
        self.plan = plan;
        self.advance(self.now);
    }

    pub(super) fn advance(&mut self, now: i64) {
        for (day, due) in self.owed.range_mut(self.now / 24 - 2..=now / 24 + 1) {
            for tick in self.plan.ticks(*day).filter(|tick| *tick <= now) {
                self.last_date = self.last_date.max(*day);
                due.extend((tick > self.now).then_some(tick));
            }
        }
        self.now = now;
    }

    /// Returns the dates or moments that a job does the work for.
    fn work(&self, job: Assignment) -> RangeInclusive<i64> {
        match self.need {
            Need::EveryDate => job.date..=job.date,
            Need::EveryPeriod | Need::Latest => job.previous.map_or(job.at, |it| it + 1)..=job.at,
        }
    }

    /// Checks whether some of a job's work has succeeded or is unfinished.
    pub(super) fn repeats(&self, job: Assignment, status: &Status) -> bool {
        self.work(job).any(|it| self.count(it, status) > 0)
    }

    fn count(&self, unit: i64, status: &Status) -> usize {
        let unfinished = status.unfinished.iter().filter(|job| self.work(**job).contains(&unit));
        self.successes.get(&unit).map_or(0, Vec::len) + unfinished.count()
    }

    pub(super) fn excuse(&mut self, job: Assignment) {
        self.excused.extend(self.work(job));
    }

    pub(super) fn dismiss(&mut self, hole: RangeInclusive<i64>) {
        self.dismissed.extend(hole);
    }

    /// Excuses whatever is lost or doubled now, or is listed although it is done, before the `next` tick.
    pub(super) fn excuse_the_past(&mut self, status: &Status, next: Option<Assignment>) {
        let undecided = next.map_or(i64::MAX, |tick| *self.work(tick).start());
        let queued = status.unfinished.iter().flat_map(|job| self.work(*job));
        let all = self.due().into_iter().chain(self.successes.keys().copied()).chain(queued);
        let wrong = all.filter(|it| {
            let expected = usize::from(!self.is_listed(*it, status));
            self.count(*it, status) > expected
                || self.count(*it, status) < expected && *it <= undecided
        });
        self.excused.extend(wrong.collect::<Vec<_>>());
    }

    /// Judges the start of a job beside those that are `running`.
    pub(super) fn start(
        &mut self,
        job: Assignment,
        is_first: bool,
        running: &[Way],
    ) -> Result<(), Fault> {
        if let Some(other) = running.first().filter(|_| self.is_exclusive) {
            return Err(Fault::Overlap(*other, job.way));
        }
        if job.way == Way::Tick && is_first {
            let last = std::mem::replace(&mut self.last_start, job.at);
            (!self.is_ordered || last < job.at).ok_or(Fault::OutOfOrder)?;
            (job.previous.is_some() || self.work(job).all(|it| self.excused.contains(&it)))
                .ok_or(Fault::NoPeriod)?;
        }
        Ok(())
    }

    pub(super) fn succeed(&mut self, job: Assignment) -> Result<(), Fault> {
        let mut fault = None;
        for unit in self.work(job) {
            let ways = self.successes.entry(unit).or_default();
            let first = ways.first().filter(|_| !self.excused.contains(&unit));
            fault = fault.or(first.map(|first| Fault::Twice(*first, job.way)));
            ways.push(job.way);
        }
        fault.map_or(Ok(()), Err)
    }

    /// Returns the dates or moments that have to be done by now.
    fn due(&self) -> Vec<i64> {
        if self.need == Need::EveryDate {
            return self.owed.range(..=self.last_date).map(|(day, _)| *day).collect();
        }
        let ticks = || self.owed.values().flatten().copied();
        ticks().min().zip(ticks().max()).map_or_default(|(first, last)| (first..=last).collect())
    }

    fn is_listed(&self, unit: i64, status: &Status) -> bool {
        status.holes.iter().any(|hole| hole.contains(&unit))
            || status.failures.iter().any(|job| self.work(*job).contains(&unit))
    }

    /// Judges a status for which all due ticks have been processed. With `is_repaired`, its commands have been run.
    pub(super) fn check(&self, status: &Status, is_repaired: bool) -> Result<(), Fault> {
        // A success that a user repeats no longer counts if the repetition is canceled.
        let end = self.successes.keys().rfind(|it| !self.excused.contains(it)).copied();
        for unit in self.due().into_iter().filter(|it| !self.dismissed.contains(it)) {
            let is_left_to_next_tick = self.need == Need::Latest && end < Some(unit);
            if self.count(unit, status) == 0
                && !is_left_to_next_tick
                && !self.excused.contains(&unit)
            {
                self.is_listed(unit, status).ok_or(Fault::Lost)?;
                (!is_repaired).ok_or(Fault::StillListed)?;
            }
        }
        (!is_repaired || status.holes.is_empty()).ok_or(Fault::StillListed)
    }
}
