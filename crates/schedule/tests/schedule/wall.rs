//! Splits a zone's timeline into periods of constant UTC offset.

use chrono::{DateTime, NaiveDateTime, Offset as _, TimeDelta, TimeZone as _, Utc};
use stint_schedule::Zone;

/// A lower bound on the time between two clock changes of any zone. A test of clock changes verifies it.
pub(crate) const STEP: TimeDelta = TimeDelta::days(6);

/// The period between two clock changes.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Period {
    pub(crate) from: DateTime<Utc>,
    pub(crate) to: DateTime<Utc>,
    pub(crate) offset: TimeDelta,
}

impl Period {
    pub(crate) fn local_start(&self) -> NaiveDateTime {
        self.from.naive_utc() + self.offset
    }

    /// Returns the exclusive end of the period in local time.
    pub(crate) fn local_end(&self) -> NaiveDateTime {
        self.to.naive_utc() + self.offset
    }

    pub(crate) fn contains_local(&self, time: NaiveDateTime) -> bool {
        self.local_start() <= time && time < self.local_end()
    }
}

pub(crate) fn offset(zone: &Zone, at: DateTime<Utc>) -> TimeDelta {
    let offset = zone.offset_from_utc_datetime(&at.naive_utc()).fix();
    TimeDelta::seconds(i64::from(offset.local_minus_utc()))
}

/// Returns the periods from `from` to `to`, by sampling the offset every `step`.
pub(crate) fn periods(
    zone: &Zone,
    from: DateTime<Utc>,
    to: DateTime<Utc>,
    step: TimeDelta,
) -> Vec<Period> {
    let mut all = Vec::new();
    let mut start = from;
    let mut seen = from;
    while seen < to {
        let next = to.min(seen + step);
        let (old, new) = (offset(zone, seen), offset(zone, next));
        if old != new {
            let change = first_second_of(zone, new, seen, next);
            all.push(Period { from: start, to: change, offset: old });
            start = change;
        }
        seen = next;
    }
    all.push(Period { from: start, to, offset: offset(zone, to) });
    all
}

fn first_second_of(
    zone: &Zone,
    new: TimeDelta,
    from: DateTime<Utc>,
    to: DateTime<Utc>,
) -> DateTime<Utc> {
    let (mut old, mut new_at) = (from.timestamp(), to.timestamp());
    while new_at - old > 1 {
        let middle = i64::midpoint(old, new_at);
        let at = DateTime::from_timestamp(middle, 0).expect("an instant");
        if offset(zone, at) == new { new_at = middle } else { old = middle }
    }
    DateTime::from_timestamp(new_at, 0).expect("an instant")
}
