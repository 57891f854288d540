//! Maps ticks to local dates, and finds the next tick that calendars allow.

use chrono::{DateTime, NaiveDate, TimeDelta, Utc};
use stint_core::{AllowedDays, Day, Timestamp};

use super::{Schedule, Ticks, truncate_to_second};

/// The most days with ticks to search for an allowed one: ten years of weekly ticks. A run beyond that is of
/// no practical interest.
const SEARCH_DAYS_MAX: usize = 512;

const DAY_MS: u64 = 24 * 60 * 60 * 1_000;

impl Schedule {
    /// Returns the date of `at` in the schedule's time zone. A tick that the zone's rules have moved across midnight keeps
    /// its date.
    pub fn day(&self, at: Timestamp) -> Day {
        let at = self.stand_ins.iter().find(|it| it.stored == at).map_or(at, |it| it.tick);
        let date = |second| {
            let skipped = at.as_ms().is_multiple_of(1_000).then(|| self.skipped_date(second));
            skipped.flatten().unwrap_or_else(|| self.zone.local(second).date())
        };
        let shown = truncate_to_second(at).map(|second| day_of(date(second)));
        shown.unwrap_or(Day(i32::try_from(at.as_ms() / DAY_MS).unwrap_or(i32::MAX)))
    }

    /// Returns the first tick strictly after `after` that falls on an allowed day. Gives up after 512 days
    /// with ticks. For `anchor`, see [`Self::next_after`].
    pub fn next_on(
        &self,
        days: &AllowedDays,
        after: Timestamp,
        anchor: Timestamp,
    ) -> Option<Timestamp> {
        let mut tick = self.next_after(after, anchor)?;
        for _ in 0..SEARCH_DAYS_MAX {
            let day = self.day(tick);
            let kept = days.first_from(day)?;
            if kept == day {
                return Some(tick);
            }
            // If midnight occurs twice, the first one may be before this tick.
            tick = self.next_after(self.before(kept)?.max(tick), anchor)?;
        }
        None
    }

    /// Returns the last millisecond before `day` starts, or before the ticks that carry its date.
    pub fn before(&self, day: Day) -> Option<Timestamp> {
        let begins = self.zone.start_of(date_of(day)?).timestamp_millis();
        let begins = Timestamp::from_ms(u64::try_from(begins).ok()?);
        let before = |at: Timestamp| Timestamp::from_ms(at.as_ms().saturating_sub(1));
        let moved = std::iter::once(begins).chain(self.stand_ins.iter().map(|it| it.stored));
        Some(moved.fold(before(begins), |end, at| {
            if self.day(at) < day { end.max(at) } else { end.min(before(at)) }
        }))
    }

    /// Returns the date of the fixed time that a clock change at `at` has skipped, and that therefore fires at `at`.
    fn skipped_date(&self, at: DateTime<Utc>) -> Option<NaiveDate> {
        let Ticks::Calendar(calendar) = &self.ticks else { return None };
        let second = TimeDelta::seconds(1);
        let change = self.zone.next_change(at - second, at)?;
        let time = calendar.next(change.from - second)?;
        (time < change.to && !calendar.is_interval() && !calendar.contains(change.to))
            .then(|| time.date())
    }
}

/// Converts a date to the log's representation.
pub fn day_of(date: NaiveDate) -> Day {
    Day(date.to_epoch_days())
}

/// Converts a [`Day`] to a date. Returns `None` if it is out of range.
pub fn date_of(day: Day) -> Option<NaiveDate> {
    NaiveDate::from_epoch_days(day.0)
}
