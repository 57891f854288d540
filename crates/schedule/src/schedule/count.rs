//! Counts ticks without visiting each. After an outage or a jump of the clocks, a schedule can have missed millions.

use jiff::SignedDuration;
use stint_core::limits::SCHEDULE_END;
use stint_core::{Passed, Span, Timestamp};

use super::{Schedule, Ticks, truncate_to_second};
use crate::calendar::{Calendar, second_of_day};

const LAST_SECOND_OF_DAY: u32 = 86_399;

impl Schedule {
    /// Counts `first` and the ticks after it, up to `until` inclusive, and stops at `count_max`. Returns `None` if
    /// there are none. It takes about one step for each day. For `anchor`, see [`Self::next_after`].
    pub fn count_ticks(
        &self,
        first: Timestamp,
        until: Timestamp,
        count_max: u64,
        anchor: Timestamp,
    ) -> Option<Passed> {
        // `first` may have been computed under other time zone rules, so no stretch starts there.
        let mut passed =
            (first <= until && count_max > 0).then_some(Passed { last: first, count: 1 })?;
        while passed.count < count_max
            && let Some(tick) = self.next_after(passed.last, anchor).filter(|tick| *tick <= until)
        {
            let more_max = count_max - passed.count - 1;
            let (more, length_ms) = match &self.ticks {
                Ticks::Every(every) => {
                    let until = self.end().map_or(until, |end| end.min(until));
                    let more = more_max.min(until.since(tick).as_ms() / every.as_ms());
                    (more, more * every.as_ms())
                }
                Ticks::Calendar(calendar) => {
                    self.stretch_after(calendar, tick, until, more_max).unwrap_or_default()
                }
            };
            let last = tick.plus(Span::from_ms(length_ms));
            passed = Passed { last, count: passed.count + 1 + more };
        }
        Some(passed)
    }

    /// Returns the number of ticks after `tick` that precede the next midnight and clock change, and the milliseconds
    /// to the last of them. Returns `None` if `tick` only stands in for times that a clock change has skipped.
    fn stretch_after(
        &self,
        calendar: &Calendar,
        tick: Timestamp,
        until: Timestamp,
        count_max: u64,
    ) -> Option<(u64, u64)> {
        let before = |at: jiff::Timestamp| at - SignedDuration::from_secs(1);
        let start = truncate_to_second(tick)?;
        let local = Some(self.zone.local(start)).filter(|local| calendar.contains(*local))?;
        let from = second_of_day(local);
        let end = start
            .checked_add(SignedDuration::from_secs((LAST_SECOND_OF_DAY - from).into()))
            .ok()?
            .min(truncate_to_second(until.min(SCHEDULE_END))?)
            .min(before(truncate_to_second(SCHEDULE_END)?));
        let end = self.zone.next_change(start, end).map_or(end, |change| before(change.at));
        let to = from + u32::try_from(end.duration_since(start).as_secs()).ok()?;
        let index = calendar.times_before(from);
        let count = calendar.times_before(to + 1) - index - 1;
        let count = count.min(u32::try_from(count_max).unwrap_or(u32::MAX));
        Some((count.into(), u64::from(calendar.time_at(index + count) - from) * 1_000))
    }
}
