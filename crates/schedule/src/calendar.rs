//! A cron expression as a set of wall-clock times, searched with the `cron` crate.

use std::iter::successors;
use std::str::FromStr as _;

use jiff::SignedDuration;
use jiff::civil::{Date, DateTime, Time};

use crate::dates::DateRange;
use crate::error::{ScheduleError, truncated};
use crate::field::{Dialect, Field};
use crate::values::Values;

mod shift;

/// The wall-clock times that a cron expression matches, without a time zone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Calendar {
    /// A time matches if any of these alternatives matches.
    branches: Vec<Branch>,
    /// The hours, minutes and seconds, which all branches share.
    time_fields: Box<[Values; 3]>,
    is_interval: bool,
    shifted: Option<Box<shift::ShiftedDays>>,
    /// The dates that can match, before any shift.
    pub(crate) range: DateRange,
}

/// One expression for the `cron` crate, in which all fields must match.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Branch {
    times: cron::Schedule,
    /// An extra date filter for month-relative days, which the `cron` crate does not support. `times` then
    /// matches a superset.
    dates: Option<Dates>,
}

/// A day-of-month and a day-of-week condition, both of which must match.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Dates {
    days: Values,
    weekdays: Values,
}

/// Within 28 years each date falls on each weekday, provided that every fourth year is a leap year.
const CYCLE_DAYS: usize = 28 * 366;

const EPOCH: DateTime = Date::constant(1970, 1, 1).at(0, 0, 0, 0);

impl Calendar {
    /// Parses six fields, seconds first.
    pub(crate) fn parse(texts: [&str; 6], dialect: Dialect) -> Result<Self, ScheduleError> {
        let [second, minute, hour, day_of_month, month, day_of_week] = texts;
        let seconds = Values::parse(Field::Second, second, dialect)?;
        let minutes = Values::parse(Field::Minute, minute, dialect)?;
        let hours = Values::parse(Field::Hour, hour, dialect)?;
        let days = Values::parse(Field::DayOfMonth, day_of_month, dialect)?;
        let months = Values::parse(Field::Month, month, dialect)?;
        let weekdays = Values::parse(Field::DayOfWeek, day_of_week, dialect)?;
        let is_interval = [&seconds, &minutes, &hours]
            .into_iter()
            .any(|values| values.is_starred && values.count() > 1);
        let time = [
            list(Field::Second, &seconds),
            list(Field::Minute, &minutes),
            list(Field::Hour, &hours),
        ]
        .join(" ");
        let any = |field| Values::parse(field, "*", dialect);
        let is_either = !days.is_starred && !weekdays.is_starred;
        let all = if is_either {
            let (any_day, any_weekday) = (any(Field::DayOfMonth)?, any(Field::DayOfWeek)?);
            vec![Dates { days, weekdays: any_weekday }, Dates { days: any_day, weekdays }]
        } else {
            vec![Dates { days, weekdays }]
        };
        let all = all.into_iter().filter(|dates| dates.exists_in(&months));
        let branches =
            all.map(|dates| Branch::new(&time, &months, dates)).collect::<Result<Vec<_>, _>>()?;
        if branches.is_empty() {
            let is_any = matches!(day_of_week, "*" | "?");
            let weekdays =
                if is_any { String::new() } else { format!(" {}", truncated(day_of_week)) };
            let (days, months) = (truncated(day_of_month) + &weekdays, truncated(month));
            return Err(ScheduleError::NeverFires { days, months });
        }
        let time_fields = Box::new([hours, minutes, seconds]);
        Ok(Self { branches, time_fields, is_interval, shifted: None, range: DateRange::default() })
    }

    /// Checks whether the expression is an interval and not a fixed time: its seconds, minutes or hours start
    /// with `*` and allow more than one value.
    pub(crate) const fn is_interval(&self) -> bool {
        self.is_interval
    }

    /// Returns the first matching time after `after`, or `None` if there is none before the calendar ends.
    pub(crate) fn next(&self, after: DateTime) -> Option<DateTime> {
        if let Some(shifted) = &self.shifted {
            return shifted.next(self, after);
        }
        let mut after = after;
        // Each round moves to a later day, and the branches end with the calendar.
        loop {
            let time = self.branches.iter().filter_map(|branch| branch.next(after)).min()?;
            let date = self.range.first_from(time.date())?;
            if date == time.date() {
                return Some(time);
            }
            after = DateTime::from(date) - SignedDuration::from_secs(1);
        }
    }

    pub(crate) fn contains(&self, time: DateTime) -> bool {
        if let Some(shifted) = &self.shifted {
            return shifted.contains(self, time);
        }
        self.names(time)
    }

    /// Like [`Self::contains`], before any shift.
    fn names(&self, time: DateTime) -> bool {
        self.range.has(time.date()) && self.branches.iter().any(|branch| branch.contains(time))
    }

    /// Returns the number of matching times before this second of a matching day.
    pub(crate) fn times_before(&self, second: u32) -> u32 {
        let (mut count, mut has_matched) = (0, true);
        let parts = [second / 3_600, second / 60 % 60, second % 60];
        for (values, part) in self.time_fields.iter().zip(parts) {
            count = count * values.count() + if has_matched { values.count_below(part) } else { 0 };
            has_matched &= u8::try_from(part).is_ok_and(|part| values.contains(part));
        }
        count
    }

    /// Returns the matching second of a day that has `index` matching times before it.
    pub(crate) fn time_at(&self, index: u32) -> u32 {
        let [hours, minutes, seconds] = &*self.time_fields;
        let minute_index = index / seconds.count();
        hours.value_at(minute_index / minutes.count()) * 3_600
            + minutes.value_at(minute_index % minutes.count()) * 60
            + seconds.value_at(index % seconds.count())
    }
}

impl Branch {
    fn new(time: &str, months: &Values, dates: Dates) -> Result<Self, ScheduleError> {
        let Dates { days, weekdays } = &dates;
        let days_list =
            if days.month_days.is_empty() { list(Field::DayOfMonth, days) } else { "*".to_owned() };
        let months = list(Field::Month, months);
        let text = format!("{time} {days_list} {months} {}", list(Field::DayOfWeek, weekdays));
        let times = cron::Schedule::from_str(&text)
            .map_err(|error| ScheduleError::Calendar { text, cause: error.to_string() })?;
        let is_plain = days.month_days.is_empty() && weekdays.month_days.is_empty();
        Ok(Self { times, dates: (!is_plain).then_some(dates) })
    }

    fn next(&self, after: DateTime) -> Option<DateTime> {
        let mut after = after;
        // `parse` has checked that some date matches, so this rejects at most the days of a few months.
        loop {
            let second = self.times.after(&for_cron(after)?).next()?.timestamp();
            let time = EPOCH.checked_add(SignedDuration::from_secs(second)).ok()?;
            if self.matches_date(time.date()) {
                return Some(time);
            }
            after = time.date().at(23, 59, 59, 0);
        }
    }

    fn contains(&self, time: DateTime) -> bool {
        for_cron(time).is_some_and(|time| self.times.includes(time))
            && self.matches_date(time.date())
    }

    fn matches_date(&self, date: Date) -> bool {
        self.dates.as_ref().is_none_or(|dates| dates.matches(date))
    }
}

impl Dates {
    fn matches(&self, date: Date) -> bool {
        let has = |values: &Values, value: i8| {
            values.contains(value.cast_unsigned())
                || values.month_days.iter().any(|month_day| month_day.falls_on(date))
        };
        has(&self.days, date.day()) && has(&self.weekdays, date.weekday().to_sunday_zero_offset())
    }

    /// Checks whether a matching date exists in one of `months` in any year.
    fn exists_in(&self, months: &Values) -> bool {
        let is_in = |date: &Date| months.contains(date.month().cast_unsigned());
        let mut all = successors(Some(EPOCH.date()), |date| date.tomorrow().ok()).take(CYCLE_DAYS);
        all.any(|date| is_in(&date) && self.matches(date))
    }
}

/// Returns the seconds since midnight.
pub(crate) fn second_of_day(time: DateTime) -> u32 {
    u32::try_from(time.time().duration_since(Time::MIN).as_secs())
        .expect("a day has 86,400 seconds")
}

/// Converts a wall-clock time for the `cron` crate, which gets it as if it were in UTC.
fn for_cron(time: DateTime) -> Option<chrono::DateTime<chrono::Utc>> {
    chrono::DateTime::from_timestamp(time.duration_since(EPOCH).as_secs(), 0)
}

/// Formats the values for the `cron` crate, which numbers weekdays from 1.
fn list(field: Field, values: &Values) -> String {
    let (min, max) = field.bounds();
    let from_month = values.month_days.iter().filter_map(|month_day| month_day.weekday());
    let all: Vec<_> = (min..=max)
        .filter(|value| values.contains(*value) || from_month.clone().any(|day| day == *value))
        .collect();
    if all.len() > usize::from(max - min) {
        return "*".to_owned();
    }
    let shift = u8::from(field == Field::DayOfWeek);
    let numbers: Vec<_> = all.iter().map(|value| (value + shift).to_string()).collect();
    numbers.join(",")
}
