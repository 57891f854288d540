//! Splits a zone's timeline into periods of constant UTC offset.

use jiff::civil::DateTime;
use jiff::tz::Offset;
use jiff::{SignedDuration, Timestamp};
use stint_schedule::Zone;

/// A lower bound on the time between two clock changes of any zone. A test of clock changes verifies it.
pub(crate) const STEP: SignedDuration = SignedDuration::from_hours(6 * 24);

/// The period between two clock changes.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Period {
    pub(crate) from: Timestamp,
    pub(crate) to: Timestamp,
    pub(crate) offset: Offset,
}

impl Period {
    pub(crate) fn local_start(&self) -> DateTime {
        self.offset.to_datetime(self.from)
    }

    /// Returns the exclusive end of the period in local time.
    pub(crate) fn local_end(&self) -> DateTime {
        self.offset.to_datetime(self.to)
    }

    pub(crate) fn contains_local(&self, time: DateTime) -> bool {
        self.local_start() <= time && time < self.local_end()
    }
}

fn offset(zone: &Zone, at: Timestamp) -> Offset {
    zone.rules().to_offset(at)
}

/// Returns the periods from `from` to `to`, by sampling the offset every `step`.
pub(crate) fn periods(
    zone: &Zone,
    from: Timestamp,
    to: Timestamp,
    step: SignedDuration,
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

fn first_second_of(zone: &Zone, new: Offset, from: Timestamp, to: Timestamp) -> Timestamp {
    let (mut old, mut new_at) = (from.as_second(), to.as_second());
    while new_at - old > 1 {
        let middle = i64::midpoint(old, new_at);
        let at = Timestamp::from_second(middle).expect("an instant");
        if offset(zone, at) == new { new_at = middle } else { old = middle }
    }
    Timestamp::from_second(new_at).expect("an instant")
}
