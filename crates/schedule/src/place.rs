//! Days that follow from their month: `L`, `L-3`, `15W`, `LW`, `MON#1`, `FRIL`.

use chrono::{Datelike as _, NaiveDate, Weekday};

use crate::error::{FieldProblem, shown};
use crate::field::{self, Field, Reading, SUNDAY_AT_THE_END};

/// A day of each month, or of some.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum MonthDay {
    /// The day of this number.
    Day(DayOfMonth),
    /// The day from Monday to Friday that is nearest to it, and in the same month.
    Workday(DayOfMonth),
    /// The first to the fifth of a day of the week, Sunday being 0.
    Nth(u8, u8),
    /// The last of a day of the week.
    Last(u8),
}

/// A day by its number.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DayOfMonth {
    /// Counted from the first, which is 1.
    FromStart(u8),
    /// Counted back from the last, which is 0.
    FromEnd(u8),
}

/// How many days there can be before the last of a month.
const BEFORE_LAST_MAX: u8 = 30;

/// As often as a day of the week can be in a month.
const NTH_MAX: u8 = 5;

impl MonthDay {
    /// Reads an item of a field of days; `None` if it is not written like one of these.
    pub(crate) fn parse(
        field: Field,
        item: &str,
        reading: Reading,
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
            field::value(field, text, reading).map(|weekday| weekday % SUNDAY_AT_THE_END)
        };
        if let Some((day, nth)) = upper.split_once('#') {
            return Some(weekday(day).and_then(|day| Ok(Self::Nth(day, number(nth, 1, NTH_MAX)?))));
        }
        let day = upper.strip_suffix('L').filter(|day| !day.is_empty())?;
        Some(weekday(day).map(Self::Last))
    }

    /// The day of the week that it is one of, if it is.
    pub(crate) const fn weekday(self) -> Option<u8> {
        match self {
            Self::Nth(weekday, _) | Self::Last(weekday) => Some(weekday),
            Self::Day(_) | Self::Workday(_) => None,
        }
    }

    /// Whether it is this date.
    pub(crate) fn is(self, date: NaiveDate) -> bool {
        let (day, length) = (date.day(), u32::from(date.num_days_in_month()));
        let is_on = |weekday: u8| date.weekday().num_days_from_sunday() == u32::from(weekday);
        match self {
            Self::Day(wanted) => wanted.within(length) == Some(day),
            Self::Workday(wanted) => {
                let wanted = wanted.within(length).and_then(|day| date.with_day(day));
                wanted.is_some_and(|wanted| workday(wanted, length) == day)
            }
            Self::Nth(weekday, nth) => is_on(weekday) && day.div_ceil(7) == u32::from(nth),
            Self::Last(weekday) => is_on(weekday) && day + 7 > length,
        }
    }
}

impl DayOfMonth {
    /// Its number in a month of that length, which may have none.
    fn within(self, length: u32) -> Option<u32> {
        match self {
            Self::FromStart(day) => Some(u32::from(day)).filter(|day| *day <= length),
            Self::FromEnd(days) => length.checked_sub(u32::from(days)).filter(|day| *day > 0),
        }
    }
}

/// The day from Monday to Friday that is nearest to this one, in a month of that length.
fn workday(date: NaiveDate, length: u32) -> u32 {
    let day = date.day();
    match date.weekday() {
        Weekday::Sat if day > 1 => day - 1,
        Weekday::Sat => day + 2,
        Weekday::Sun if day < length => day + 1,
        Weekday::Sun => day - 2,
        Weekday::Mon | Weekday::Tue | Weekday::Wed | Weekday::Thu | Weekday::Fri => day,
    }
}

/// `15`, `L` or `L-3`.
fn day_of_month(text: &str) -> Result<DayOfMonth, FieldProblem> {
    match text.strip_prefix('L') {
        Some("") => Ok(DayOfMonth::FromEnd(0)),
        Some(rest) => {
            let days = rest.strip_prefix('-').ok_or_else(|| meaningless(text))?;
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
        return Err(meaningless(text));
    }
    let found = text.parse().ok().filter(|number| (min..=max).contains(number));
    found.ok_or_else(|| FieldProblem::OutOfBounds { item: shown(text), min, max })
}

fn meaningless(text: &str) -> FieldProblem {
    let expected = "a day like 15W, L-3, LW, MON#1 or FRIL";
    FieldProblem::Meaningless { item: shown(text), expected }
}
