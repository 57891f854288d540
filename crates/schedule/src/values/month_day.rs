//! Month-relative days: `L`, `L-3`, `15W`, `LW`, `MON#1` and `FRIL`.

use jiff::civil::{Date, Weekday};

use crate::error::{FieldProblem, truncated};
use crate::field::{Dialect, Field, SUNDAY_AS_SEVEN};

/// A day that is defined relative to its month. Some months may not have it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum MonthDay {
    /// Exactly this day.
    Day(DayOfMonth),
    /// The Monday to Friday that is nearest to this day, within the same month.
    Workday(DayOfMonth),
    /// A weekday (Sunday is 0) and its occurrence in the month, from 1 to 5.
    Nth(u8, u8),
    /// The last occurrence of a weekday.
    Last(u8),
}

/// A day of the month, counted from either end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DayOfMonth {
    /// The first day is 1.
    FromStart(u8),
    /// The last day is 0.
    FromEnd(u8),
}

/// The largest offset in `L-n`.
const BEFORE_LAST_MAX: u8 = 30;

/// The most occurrences of a weekday in one month.
const NTH_MAX: u8 = 5;

impl MonthDay {
    /// Parses an item of a day field. Returns `None` if it does not use month-relative syntax.
    pub(crate) fn parse(
        field: Field,
        item: &str,
        dialect: Dialect,
    ) -> Option<Result<Self, FieldProblem>> {
        let upper = item.to_ascii_uppercase();
        if field == Field::DayOfMonth {
            let (day, make): (_, fn(DayOfMonth) -> Self) = match upper.strip_suffix('W') {
                Some(day) => (day, Self::Workday),
                None if upper.starts_with('L') => (upper.as_str(), Self::Day),
                None => return None,
            };
            return Some(day_of_month(day).map(make));
        }
        if field != Field::DayOfWeek {
            return None;
        }
        let weekday = |text: &str| {
            super::value(field, text, dialect).map(|weekday| weekday % SUNDAY_AS_SEVEN)
        };
        if let Some((day, nth)) = upper.split_once('#') {
            return Some(weekday(day).and_then(|day| Ok(Self::Nth(day, number(nth, 1, NTH_MAX)?))));
        }
        let day = upper.strip_suffix('L').filter(|day| !day.is_empty())?;
        Some(weekday(day).map(Self::Last))
    }

    /// Returns the weekday that it always falls on, if any.
    pub(crate) const fn weekday(self) -> Option<u8> {
        match self {
            Self::Nth(weekday, _) | Self::Last(weekday) => Some(weekday),
            Self::Day(_) | Self::Workday(_) => None,
        }
    }

    /// Checks whether it falls on `date`.
    pub(crate) fn falls_on(self, date: Date) -> bool {
        let (day, length) = (date.day().cast_unsigned(), date.days_in_month().cast_unsigned());
        let is_on = |weekday: u8| date.weekday().to_sunday_zero_offset().cast_unsigned() == weekday;
        match self {
            Self::Day(wanted) => wanted.within(length) == Some(day),
            Self::Workday(wanted) => {
                let wanted = wanted
                    .within(length)
                    .and_then(|day| date.with().day(day.cast_signed()).build().ok());
                wanted.is_some_and(|wanted| workday(wanted, length) == day)
            }
            Self::Nth(weekday, nth) => is_on(weekday) && day.div_ceil(7) == nth,
            Self::Last(weekday) => is_on(weekday) && day + 7 > length,
        }
    }
}

impl DayOfMonth {
    /// Returns the day's number in a month of this length, or `None` if the month is too short.
    fn within(self, length: u8) -> Option<u8> {
        match self {
            Self::FromStart(day) => Some(day).filter(|day| *day <= length),
            Self::FromEnd(days) => length.checked_sub(days).filter(|day| *day > 0),
        }
    }
}

/// Returns the Monday to Friday that is nearest to `date`, within a month of this length.
fn workday(date: Date, length: u8) -> u8 {
    let day = date.day().cast_unsigned();
    match date.weekday() {
        Weekday::Saturday if day > 1 => day - 1,
        Weekday::Saturday => day + 2,
        Weekday::Sunday if day < length => day + 1,
        Weekday::Sunday => day - 2,
        Weekday::Monday
        | Weekday::Tuesday
        | Weekday::Wednesday
        | Weekday::Thursday
        | Weekday::Friday => day,
    }
}

/// Parses `15`, `L` or `L-3`.
fn day_of_month(text: &str) -> Result<DayOfMonth, FieldProblem> {
    match text.strip_prefix('L') {
        Some("") => Ok(DayOfMonth::FromEnd(0)),
        Some(rest) => {
            let days = rest.strip_prefix('-').ok_or_else(|| invalid(text))?;
            number(days, 1, BEFORE_LAST_MAX).map(DayOfMonth::FromEnd)
        }
        None => {
            let (min, max) = Field::DayOfMonth.bounds();
            number(text, min, max).map(DayOfMonth::FromStart)
        }
    }
}

fn number(text: &str, min: u8, max: u8) -> Result<u8, FieldProblem> {
    if text.is_empty() || !text.bytes().all(|byte| byte.is_ascii_digit()) {
        return Err(invalid(text));
    }
    let found = text.parse().ok().filter(|number| (min..=max).contains(number));
    found.ok_or_else(|| FieldProblem::OutOfBounds { item: truncated(text), min, max })
}

fn invalid(text: &str) -> FieldProblem {
    let expected = "a day like 15W, L-3, LW, MON#1 or FRIL";
    FieldProblem::Invalid { item: truncated(text), expected }
}
