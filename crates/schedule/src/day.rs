//! Converts between dates and the log's days.

use jiff::SignedDuration;
use jiff::civil::Date;
use stint_core::Day;

pub(crate) const DAY_SECONDS: i64 = 24 * 60 * 60;

const FIRST_DATE: Date = Date::constant(1970, 1, 1);

/// Converts a date to the log's representation.
pub fn day_of(date: Date) -> Day {
    day_at(date.duration_since(FIRST_DATE).as_secs())
}

/// Converts a [`Day`] to a date. Returns `None` if it is out of range.
pub fn date_of(day: Day) -> Option<Date> {
    FIRST_DATE.checked_add(SignedDuration::from_secs(i64::from(day.0) * DAY_SECONDS)).ok()
}

/// Returns the day of a wall-clock time, given in seconds since 1970.
pub(crate) fn day_at(second: i64) -> Day {
    Day(i32::try_from(second.div_euclid(DAY_SECONDS)).unwrap_or(i32::MAX))
}
