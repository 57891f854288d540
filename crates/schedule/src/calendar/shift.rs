//! Moves the times of an expression from the days that a cron's calendars exclude to the nearest allowed day.
//!
//! A *nominal* day is one that the expression names, and its *target* is the day on which it runs.

use jiff::SignedDuration;
use jiff::civil::DateTime;
use stint_core::{AllowedDays, Day, Shift};

use super::{CYCLE_DAYS, Calendar, second_of_day};
use crate::day::{date_of, day_of};

/// The most days by which a tick moves. A tick without an allowed day that near stays, and is skipped.
const SHIFT_DAYS_MAX: i32 = 31;

/// The same after the last day of `only`, so that a calendar that runs out does not attract next month's tick.
const PAST_END_DAYS_MAX: i32 = 7;

const DAY_SECONDS: u32 = 86_400;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ShiftedDays {
    /// 1 for `next`, and -1 for `previous`.
    step: i32,
    days: AllowedDays,
    /// A nominal day, and the day on which it has run under earlier calendars.
    settled: Option<(i32, i32)>,
}

impl Calendar {
    /// Starts to move its days. `last` is the day of the cron's last tick, which must not get a second target.
    pub(crate) fn shift(&mut self, shift: Shift, days: AllowedDays, last: Option<Day>) {
        let step = if shift == Shift::Next { 1 } else { -1 };
        let mut shifted = ShiftedDays { step, days, settled: None };
        if let Some(Day(last)) = last.filter(|last| !shifted.is_target(self, last.0)) {
            let mut near =
                (0..=SHIFT_DAYS_MAX).flat_map(|far| [last - far * step, last + far * step]);
            shifted.settled = near.find(|day| self.is_nominal(*day)).map(|day| (day, last));
        }
        self.shifted = Some(Box::new(shifted));
    }

    fn is_nominal(&self, day: i32) -> bool {
        self.time_on(day, 0).is_some_and(|time| self.names(time))
    }

    /// Returns the matching time of a day that has `index` others before it.
    fn time_on(&self, day: i32, index: u32) -> Option<DateTime> {
        let time = SignedDuration::from_secs(self.time_at(index).into());
        DateTime::from(date_of(Day(day))?).checked_add(time).ok()
    }
}

impl ShiftedDays {
    pub(super) fn next(&self, calendar: &Calendar, after: DateTime) -> Option<DateTime> {
        let today = day_of(after.date()).0;
        let passed = calendar.times_before(second_of_day(after) + 1);
        if passed < calendar.times_before(DAY_SECONDS) && self.is_target(calendar, today) {
            return calendar.time_on(today, passed);
        }
        let day = (today + 1..).take(CYCLE_DAYS).find(|day| self.is_target(calendar, *day))?;
        calendar.time_on(day, 0)
    }

    pub(super) fn contains(&self, calendar: &Calendar, time: DateTime) -> bool {
        let second = second_of_day(time);
        calendar.times_before(second) < calendar.times_before(second + 1)
            && self.is_target(calendar, day_of(time.date()).0)
    }

    fn is_target(&self, calendar: &Calendar, day: i32) -> bool {
        let moves_here = |from: i32| calendar.is_nominal(from) && self.target_of(from) == day;
        let neighbours = (1..=SHIFT_DAYS_MAX).map(|far| day - far * self.step);
        let mut excluded = neighbours.take_while(|from| !self.days.has(Day(*from)));
        self.settled.is_some_and(|(_, target)| target == day)
            || moves_here(day)
            || self.days.has(Day(day)) && excluded.any(moves_here)
    }

    fn target_of(&self, nominal: i32) -> i32 {
        if let Some((_, target)) = self.settled.filter(|(day, _)| *day == nominal) {
            return target;
        }
        let only = self.days.only.as_ref();
        let is_past_end =
            only.is_some_and(|all| all.iter().all(|it| it.days.last() < Some(&Day(nominal))));
        let most = if is_past_end { PAST_END_DAYS_MAX } else { SHIFT_DAYS_MAX };
        let mut near = (0..=most).map(|far| nominal + far * self.step);
        near.find(|day| self.days.has(Day(*day))).unwrap_or(nominal)
    }
}
