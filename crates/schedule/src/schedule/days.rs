//! Maps ticks to local dates, and finds the next tick that calendars allow.

use jiff::SignedDuration;
use jiff::civil::Date;
use stint_core::{AllowedDays, Day, Timestamp};

use super::{Schedule, Ticks, truncate_to_second};
use crate::day::{DAY_SECONDS, date_of, day_at, day_of};

/// The most days with ticks to search for an allowed one: ten years of weekly ticks. A run beyond that is of
/// no practical interest.
const SEARCH_DAYS_MAX: usize = 512;

impl Schedule {
    /// Returns the date of `at` in the schedule's time zone. A tick that the zone's rules have moved across midnight keeps
    /// its date.
    pub fn day(&self, at: Timestamp) -> Day {
        let at = self.stand_ins.iter().find(|it| it.stored == at).map_or(at, |it| it.tick);
        let whole = truncate_to_second(at).filter(|_| at.as_ms().is_multiple_of(1_000));
        whole.and_then(|at| self.skipped_date(at)).map_or_else(
            || {
                let second = (at.as_ms() / 1_000).cast_signed();
                day_at(second + self.zone.offset(second).as_secs())
            },
            day_of,
        )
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
        let midnight = i64::from(day.0) * DAY_SECONDS;
        // The last day of 9999 and the one after it, which end open ranges, have no `jiff::Timestamp`.
        let begins = date_of(day).and_then(|date| self.zone.start_of(date)).map_or_else(
            || midnight - self.zone.offset(midnight).as_secs(),
            jiff::Timestamp::as_second,
        );
        let begins = Timestamp::from_ms(u64::try_from(begins).ok()? * 1_000);
        let before = |at: Timestamp| Timestamp::from_ms(at.as_ms().saturating_sub(1));
        let moved = std::iter::once(begins).chain(self.stand_ins.iter().map(|it| it.stored));
        Some(moved.fold(before(begins), |end, at| {
            if self.day(at) < day { end.max(at) } else { end.min(before(at)) }
        }))
    }

    /// Returns the date of the fixed time that a clock change at `at` has skipped, and that therefore fires at `at`.
    fn skipped_date(&self, at: jiff::Timestamp) -> Option<Date> {
        let Ticks::Calendar(calendar) = &self.ticks else { return None };
        let second = SignedDuration::from_secs(1);
        let change = self.zone.next_change(at - second, at)?;
        let time = calendar.next(change.from - second)?;
        (time < change.to && !calendar.is_interval() && !calendar.contains(change.to))
            .then(|| time.date())
    }
}
