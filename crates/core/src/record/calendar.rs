//! Calendars: named sets of days, such as holidays, that restrict when a cron runs.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use crate::record::{SetName, Timestamp};

/// A civil date without a time zone, as the number of days since 1970-01-01.
///
/// This crate knows no time zones. The proposer of a firing supplies its local date ([`crate::Firing::day`]).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, GetSize)]
pub struct Day(pub i32);

impl Day {
    /// Returns the date of `at` in UTC.
    pub fn utc(at: Timestamp) -> Self {
        Self(i32::try_from(at.day()).unwrap_or(i32::MAX))
    }

    /// Returns the year, the month and the day of the month.
    pub(crate) fn civil(self) -> [i64; 3] {
        // Count from 1 March of the year 0, so that a leap day is the last day of its year, and remove the whole
        // periods of 400, 100, 4 and 1 years.
        let days = i64::from(self.0) + 719_468;
        let (mut year, mut rest) = (days.div_euclid(146_097) * 400, days.rem_euclid(146_097));
        for (years, length, count_max) in [(100, 36_524, 3), (4, 1_461, 24), (1, 365, 3)] {
            let count = (rest / length).min(count_max);
            (year, rest) = (year + count * years, rest - count * length);
        }
        let mut month = 3;
        for length in [31, 30, 31, 30, 31, 31, 30, 31, 30, 31, 31] {
            if rest < length {
                break;
            }
            (month, rest) = (month + 1, rest - length);
        }
        if month > 12 {
            (year, month) = (year + 1, month - 12);
        }
        [year, month, rest + 1]
    }
}

/// Formats as `2026-01-31`.
impl fmt::Display for Day {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [year, month, day] = self.civil();
        write!(f, "{year:04}-{month:02}-{day:02}")
    }
}

/// A named set of days.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Calendar {
    pub name: String,
    /// The set that declared it.
    pub set: SetName,
    pub days: BTreeSet<Day>,
}

/// The days on which a cron with calendars may run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AllowedDays {
    /// Days in these calendars are excluded.
    pub except: Vec<Arc<Calendar>>,
    /// If set, only days in these calendars are allowed.
    pub only: Option<Vec<Arc<Calendar>>>,
}

impl AllowedDays {
    /// Checks whether the cron runs on this day.
    pub fn has(&self, day: Day) -> bool {
        let has_day = |calendar: &Arc<Calendar>| calendar.days.contains(&day);
        !self.except.iter().any(has_day)
            && self.only.as_ref().is_none_or(|all| all.iter().any(has_day))
    }

    /// Returns the first allowed day on or after `day`.
    pub fn first_from(&self, mut day: Day) -> Option<Day> {
        loop {
            if let Some(only) = &self.only {
                let next = |calendar: &Arc<Calendar>| calendar.days.range(day..).next().copied();
                day = only.iter().filter_map(next).min()?;
            }
            if !self.except.iter().any(|calendar| calendar.days.contains(&day)) {
                return Some(day);
            }
            day = Day(day.0.checked_add(1)?);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn calendar(days: &[i32]) -> Arc<Calendar> {
        let days = days.iter().copied().map(Day).collect();
        Arc::new(Calendar { name: "some".to_owned(), set: "all".into(), days })
    }

    /// Returns the allowed days from 0 to 9.
    fn kept(except: &[&[i32]], only: Option<&[&[i32]]>) -> Vec<i32> {
        let all = |days: &[&[i32]]| days.iter().map(|days| calendar(days)).collect();
        let days = AllowedDays { except: all(except), only: only.map(all) };
        let kept: Vec<_> = (0..10).filter(|day| days.has(Day(*day))).collect();
        for day in 0..10 {
            let first = days.first_from(Day(day)).map(|day| day.0).filter(|day| *day < 10);
            assert_eq!(first, kept.iter().copied().find(|kept| *kept >= day), "from {day}");
        }
        kept
    }

    #[test]
    fn except_takes_precedence_over_only() {
        assert_eq!(kept(&[&[1, 2], &[2, 7]], None), [0, 3, 4, 5, 6, 8, 9]);
        assert_eq!(kept(&[], Some(&[&[1, 2], &[5]])), [1, 2, 5]);
        assert_eq!(kept(&[&[2, 3]], Some(&[&[1, 2, 3, 8]])), [1, 8]);
        assert_eq!(kept(&[], Some(&[&[]])), [0; 0], "there are no days");
    }
}
