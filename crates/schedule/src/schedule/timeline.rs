//! The ticks of a cron in both directions of time, for scheduled times and backfills.

use stint_core::{AllowedDays, Cron, CronPolicy, Day, ScheduledTime, Timestamp};

use super::{Schedule, Ticks};
use crate::error::ScheduleError;

/// How often the search for a previous tick doubles its reach of one second. That covers 17 years.
const DOUBLINGS_MAX: u32 = 30;

/// The ticks of a cron on the days that its calendars allow, including those from before the cron existed.
#[derive(Debug, Clone)]
pub struct Timeline {
    schedule: Schedule,
    anchor: Timestamp,
    days: Option<AllowedDays>,
}

impl Timeline {
    /// Parses the cron's schedule. `days` are the days that its calendars allow, if it has any.
    pub fn of(cron: &Cron, days: Option<AllowedDays>) -> Result<Self, ScheduleError> {
        let schedule = Schedule::of_record(cron, days.as_ref())?;
        Ok(Self::new(schedule, cron.anchor, days))
    }

    /// Creates the timeline of a schedule. The ticks of `@every` continue backwards from `anchor`.
    pub fn new(schedule: Schedule, anchor: Timestamp, days: Option<AllowedDays>) -> Self {
        let anchor = match schedule.ticks {
            Ticks::Every(every) => {
                anchor.as_ms().checked_rem(every.as_ms()).map_or(anchor, Timestamp::from_ms)
            }
            Ticks::Calendar(_) => anchor,
        };
        Self { schedule, anchor, days }
    }

    /// Returns the first tick strictly after `after`.
    pub fn next_after(&self, after: Timestamp) -> Option<Timestamp> {
        match &self.days {
            Some(days) => self.schedule.next_on(days, after, self.anchor),
            None => self.schedule.next_after(after, self.anchor),
        }
    }

    /// Returns the ticks after `after` and up to `until`, oldest first.
    pub fn ticks(&self, after: Timestamp, until: Timestamp) -> impl Iterator<Item = Timestamp> {
        let all = std::iter::successors(self.next_after(after), |tick| self.next_after(*tick));
        all.take_while(move |tick| *tick <= until)
    }

    /// Like [`Self::ticks`], but returns the scheduled times.
    pub fn times(&self, after: Timestamp, until: Timestamp) -> impl Iterator<Item = ScheduledTime> {
        self.ticks(after, until).scan(None, |previous: &mut Option<Timestamp>, at| {
            let previous = previous.replace(at).or_else(|| self.period_start(at, None));
            Some(ScheduledTime { day: self.schedule.day(at), previous, ..ScheduledTime::utc(at) })
        })
    }

    /// Returns the last tick at or before `at`.
    pub fn latest(&self, at: Timestamp) -> Option<Timestamp> {
        self.previous(Timestamp::from_ms(at.as_ms().saturating_add(1)), None)
    }

    /// Returns the date that the job of a tick carries.
    pub fn day(&self, tick: Timestamp) -> Day {
        self.schedule.day(tick)
    }

    /// Returns the last millisecond before `day` starts in the schedule's time zone, or `None` before 1970.
    pub fn before(&self, day: Day) -> Option<Timestamp> {
        self.schedule.before(day)
    }

    /// Checks whether no other tick has the date of this one.
    pub fn is_alone_on_its_date(&self, tick: Timestamp) -> bool {
        let day = self.day(tick);
        let first = self.before(day).and_then(|start| self.next_after(start));
        first == Some(tick) && self.next_after(tick).is_none_or(|next| self.day(next) != day)
    }

    /// Returns the scheduled time of a job for `at`, which need not be a tick. Passing a recent earlier tick as
    /// `hint` only shortens the search for the previous one.
    pub fn time_of(&self, at: Timestamp, hint: Option<Timestamp>) -> ScheduledTime {
        let previous = self.period_start(at, hint);
        ScheduledTime { day: self.schedule.day(at), previous, ..ScheduledTime::utc(at) }
    }

    /// Returns the last tick before `at`. For the first tick of all, that is the one that the expression alone would have.
    fn period_start(&self, at: Timestamp, hint: Option<Timestamp>) -> Option<Timestamp> {
        self.previous(at, hint).or_else(|| {
            self.next_after(just_before(at)).filter(|tick| *tick == at)?;
            let schedule = self.schedule.clone().within(&CronPolicy::default()).ok()?;
            Self { schedule, anchor: self.anchor, days: None }.previous(at, None)
        })
    }

    /// Returns the last tick before `at`. A schedule can only be searched forward, so this finds any earlier tick
    /// and then bisects.
    fn previous(&self, at: Timestamp, hint: Option<Timestamp>) -> Option<Timestamp> {
        let next = |ms: u64| self.next_after(Timestamp::from_ms(ms)).filter(|tick| *tick < at);
        let starts = (0..DOUBLINGS_MAX).map(|step| at.as_ms().saturating_sub(1_000_u64 << step));
        let hint = hint.map(|tick| tick.as_ms().saturating_sub(1));
        let mut found = hint.into_iter().chain(starts).find_map(next)?;
        let mut end = at.as_ms();
        while let Some(later) = next(found.as_ms()) {
            let middle = later.as_ms().midpoint(end);
            (found, end) = next(middle).map_or((later, middle), |tick| (tick, end));
        }
        Some(found)
    }
}

pub(super) const fn just_before(at: Timestamp) -> Timestamp {
    Timestamp::from_ms(at.as_ms().saturating_sub(1))
}
