//! The fields of a cron expression, and the values that each accepts.

use std::fmt;

/// A field of a cron expression.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Field {
    /// 0 to 59.
    Second,
    /// 0 to 59.
    Minute,
    /// 0 to 23.
    Hour,
    /// 1 to 31, and `L` for the last day of a month.
    DayOfMonth,
    /// 1 to 12, or `JAN` to `DEC`.
    Month,
    /// 0 to 7 with both 0 and 7 Sunday, or `SUN` to `SAT`.
    DayOfWeek,
}

/// The dialect in which an expression is parsed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Dialect {
    /// Crontab syntax, with or without seconds.
    Crontab,
    /// Quartz syntax, which ends with a year.
    Quartz,
    /// The lenient syntax for stored crons, which accepts everything that earlier releases did.
    Stored,
}

const MONTHS: &[&str] =
    &["JAN", "FEB", "MAR", "APR", "MAY", "JUN", "JUL", "AUG", "SEP", "OCT", "NOV", "DEC"];

const DAYS: &[&str] = &["SUN", "MON", "TUE", "WED", "THU", "FRI", "SAT"];

/// The alternative number for Sunday, as the last day of the week.
pub(crate) const SUNDAY_AS_SEVEN: u8 = 7;

impl Field {
    /// Returns the smallest and largest value that `*` covers.
    pub(crate) const fn bounds(self) -> (u8, u8) {
        match self {
            Self::Second | Self::Minute => (0, 59),
            Self::Hour => (0, 23),
            Self::DayOfMonth => (1, 31),
            Self::Month => (1, 12),
            Self::DayOfWeek => (0, 6),
        }
    }

    /// Returns the number of values in the field.
    pub(crate) const fn count(self) -> u8 {
        let (min, max) = self.bounds();
        max - min + 1
    }

    /// Returns the largest number that may be written, which is 7 for Sunday.
    pub(crate) const fn written_max(self) -> u8 {
        match self {
            Self::DayOfWeek => SUNDAY_AS_SEVEN,
            Self::Second | Self::Minute | Self::Hour | Self::DayOfMonth | Self::Month => {
                self.bounds().1
            }
        }
    }

    /// Returns the names of the values in ascending order.
    pub(crate) const fn names(self) -> &'static [&'static str] {
        match self {
            Self::Month => MONTHS,
            Self::DayOfWeek => DAYS,
            Self::Second | Self::Minute | Self::Hour | Self::DayOfMonth => &[],
        }
    }

    pub(crate) const fn expected(self) -> &'static str {
        match self {
            Self::Second | Self::Minute => "a number from 0 to 59, a range like 0-9, *, or */5",
            Self::Hour => "a number from 0 to 23, a range like 0-9, *, or */5",
            Self::DayOfMonth => {
                "a number from 1 to 31, a range like 1-9, *, */5, L, L-3, LW or 15W"
            }
            Self::Month => "a number from 1 to 12 or JAN to DEC, a range like 1-3, *, or */2",
            Self::DayOfWeek => {
                "a number from 0 to 7 or SUN to SAT, a range like MON-FRI, *, MON#1 or FRIL"
            }
        }
    }
}

impl fmt::Display for Field {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Second => "seconds",
            Self::Minute => "minutes",
            Self::Hour => "hours",
            Self::DayOfMonth => "day of month",
            Self::Month => "month",
            Self::DayOfWeek => "day of week",
        })
    }
}
