//! Helpers that parse and format instants.

use stint_core::Timestamp;
use stint_schedule::{Schedule, Zone};

/// Parses an RFC 3339 timestamp.
pub(crate) fn at(text: &str) -> Timestamp {
    timestamp(text.parse().expect("an instant"))
}

pub(crate) fn utc(at: Timestamp) -> jiff::Timestamp {
    jiff::Timestamp::from_millisecond(i64::try_from(at.as_ms()).expect("an instant"))
        .expect("an instant")
}

pub(crate) fn local(at: Timestamp, zone: &Zone) -> jiff::ZonedDateTime {
    utc(at).to_zoned_datetime(zone.rules().clone())
}

pub(crate) fn timestamp(at: jiff::Timestamp) -> Timestamp {
    Timestamp::from_ms(u64::try_from(at.as_millisecond()).expect("an instant"))
}

/// Parses a schedule, and panics if it is invalid.
pub(crate) fn schedule(text: &str, zone: Option<&str>) -> Schedule {
    Schedule::parse(text, zone).unwrap_or_else(|error| panic!("{text} in {zone:?}: {error}"))
}

/// Looks up a zone, and panics if it is unknown.
pub(crate) fn zone(name: &str) -> Zone {
    Zone::named(name).unwrap_or_else(|| panic!("unknown zone: {name}"))
}

/// Returns the first `count` ticks after `after`, in UTC.
pub(crate) fn ticks(text: &str, after: &str, count: usize) -> Vec<String> {
    local_ticks(text, "UTC", after, count)
        .into_iter()
        .map(|tick| tick.replace("+00:00", "Z"))
        .collect()
}

/// Returns the first `count` ticks after `after`, in local time with the offset.
pub(crate) fn local_ticks(text: &str, zone: &str, after: &str, count: usize) -> Vec<String> {
    let schedule = schedule(text, Some(zone));
    let zone = self::zone(zone);
    let mut last = at(after);
    (0..count)
        .map(|_| {
            last = schedule.next_after(last, Timestamp::ZERO).expect("an instant");
            local(last, &zone).strftime("%Y-%m-%dT%H:%M:%S%:z").to_string()
        })
        .collect()
}
