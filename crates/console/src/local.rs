//! Parses and formats times in the user's time zone.
//!
//! A time with an offset, as in RFC 3339, is taken as written. A time without one is local.

use std::sync::LazyLock;
use std::time::SystemTime;

use chrono::{
    DateTime, Days, MappedLocalTime, NaiveDate, NaiveDateTime, NaiveTime, TimeDelta, TimeZone as _,
    Utc,
};
use stint_client::Timestamp;
use stint_core::Timeout;
use stint_schedule::Zone;

/// Formats a time as RFC 3339 with the local offset, or `Z` if that is zero.
pub fn full(at: &Timestamp) -> String {
    full_in(at, &Zone::system())
}

/// Formats a local time as RFC 3339 with milliseconds.
pub fn with_milliseconds(at: &Timestamp) -> String {
    // Each line of a job's output gets here.
    static ZONE: LazyLock<Zone> = LazyLock::new(Zone::system);
    let second = in_zone(at, &ZONE, "%Y-%m-%dT%H:%M:%S");
    format!("{second}.{:03}{}", at.nanos / 1_000_000, in_zone(at, &ZONE, "%:z"))
}

/// Formats a time in twelve characters: `Dec 23 14:05`, or `Dec 23  2025` for another year.
pub fn brief(at: &Timestamp) -> String {
    brief_in(at, &Zone::system(), SystemTime::now().into())
}

/// Formats a time in `zone` with its weekday: `Thu 2026-12-24 09:00:00 +01:00`.
pub fn day_and_time(at: &Timestamp, zone: &Zone) -> String {
    in_zone(at, zone, "%a %Y-%m-%d %H:%M:%S %:z")
}

/// Formats a local time with its zone name, to show how a time typed without a zone was interpreted.
pub fn with_zone_name(at: &Timestamp) -> String {
    format!("{} ({})", day_and_time(at, &Zone::system()), zone_name())
}

/// Returns the name of the local time zone.
pub fn zone_name() -> String {
    Zone::system().name().unwrap_or("local time").to_owned()
}

/// Parses a future time. A duration counts from now, and a time of day means its next occurrence.
pub fn parse_future_time(text: &str) -> Result<Timestamp, String> {
    parse_time(text, Direction::Future, &Zone::system(), SystemTime::now().into())
}

/// Parses a past time. A duration counts back from now, and a time of day means its last occurrence.
pub fn parse_past_time(text: &str) -> Result<Timestamp, String> {
    parse_time(text, Direction::Past, &Zone::system(), SystemTime::now().into())
}

/// The direction in which relative times are resolved.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Direction {
    Past,
    Future,
}

fn full_in(at: &Timestamp, zone: &Zone) -> String {
    let text = in_zone(at, zone, "%Y-%m-%dT%H:%M:%S%.f%:z");
    text.strip_suffix("+00:00").map_or(text.clone(), |time| format!("{time}Z"))
}

fn brief_in(at: &Timestamp, zone: &Zone, now: Timestamp) -> String {
    let is_this_year = in_zone(at, zone, "%Y") == in_zone(&now, zone, "%Y");
    in_zone(at, zone, if is_this_year { "%b %d %H:%M" } else { "%b %d  %Y" })
}

fn in_zone(at: &Timestamp, zone: &Zone, format: &str) -> String {
    let nanos = u32::try_from(at.nanos).unwrap_or_default();
    let time = DateTime::from_timestamp(at.seconds, nanos);
    time.map_or_else(|| at.to_string(), |time| time.with_timezone(zone).format(format).to_string())
}

fn parse_time(
    text: &str,
    direction: Direction,
    zone: &Zone,
    now: Timestamp,
) -> Result<Timestamp, String> {
    let text = &stint_text::pasted_value(text);
    let now = DateTime::from_timestamp(now.seconds, 0).unwrap_or_default();
    if let Ok(Some(span)) = Timeout::parse(text) {
        let span =
            i64::try_from(span.span().as_ms()).map_or(TimeDelta::MAX, TimeDelta::milliseconds);
        let at = match direction {
            Direction::Past => now.checked_sub_signed(span).map(|at| at.max(DateTime::UNIX_EPOCH)),
            Direction::Future => now.checked_add_signed(span),
        };
        return at.map(timestamp).ok_or_else(|| format!("the duration \"{text}\" is out of range"));
    }
    let Some(wall_clock) = wall_clock(text, direction, now.with_timezone(zone).naive_local())
    else {
        // A time with an offset or `Z` does not depend on the local zone.
        return stint_text::normalize_offset(text).parse().map_err(|_| {
            "expected a local time like 2030-01-31 12:00, an RFC 3339 time like \
             2030-01-31T12:00:00Z, or a duration like 10m or 2d"
                .to_owned()
        });
    };
    match zone.from_local_datetime(&wall_clock) {
        // A time that occurs twice when the clocks go back means the first occurrence.
        MappedLocalTime::Single(at) | MappedLocalTime::Ambiguous(at, _) => {
            Ok(timestamp(at.to_utc()))
        }
        MappedLocalTime::None => Err(format!(
            "{wall_clock} does not exist in {} because the clocks go forward; use a later time",
            zone.name().unwrap_or("your time zone")
        )),
    }
}

/// Parses a wall-clock time without a zone.
fn wall_clock(text: &str, direction: Direction, now: NaiveDateTime) -> Option<NaiveDateTime> {
    let both = ["%Y-%m-%d %H:%M:%S%.f", "%Y-%m-%d %H:%M", "%Y-%m-%dT%H:%M:%S%.f", "%Y-%m-%dT%H:%M"];
    let both = both.iter().find_map(|form| NaiveDateTime::parse_from_str(text, form).ok());
    let date = || NaiveDate::parse_from_str(text, "%Y-%m-%d").ok();
    if let Some(wall_clock) = both.or_else(|| date().map(|date| date.and_time(NaiveTime::MIN))) {
        return Some(wall_clock);
    }
    let time = ["%H:%M", "%H:%M:%S"];
    let time = time.iter().find_map(|form| NaiveTime::parse_from_str(text, form).ok())?;
    let today = now.date().and_time(time);
    match direction {
        Direction::Future if today <= now => today.checked_add_days(Days::new(1)),
        Direction::Past if today > now => today.checked_sub_days(Days::new(1)),
        Direction::Future | Direction::Past => Some(today),
    }
}

fn timestamp(at: DateTime<Utc>) -> Timestamp {
    let nanos = i32::try_from(at.timestamp_subsec_nanos()).unwrap_or_default();
    Timestamp { seconds: at.timestamp(), nanos }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Noon in Berlin, on a Wednesday.
    const NOW: &str = "2026-12-23T11:00:00Z";

    fn read(text: &str, direction: Direction) -> Result<String, String> {
        let zone = Zone::named("Europe/Berlin").expect("a zone");
        parse_time(text, direction, &zone, NOW.parse().expect("a time")).map(|at| at.to_string())
    }

    #[test]
    fn time_without_a_zone_is_local() {
        for (text, expected) in [
            ("2026-12-24 09:00", "2026-12-24T08:00:00Z"),
            ("2026-07-01T09:00:30", "2026-07-01T07:00:30Z"),
            ("2026-12-24", "2026-12-23T23:00:00Z"),
            ("2026-12-24T09:00:00Z", "2026-12-24T09:00:00Z"),
            ("2026-12-24T09:00:00+02:00", "2026-12-24T07:00:00Z"),
            ("2026-12-24T09:00:00+0100", "2026-12-24T08:00:00Z"),
            ("2026-12-24 09:00 -0330", "2026-12-24T12:30:00Z"),
            ("2026-12-24 09:00:00+02", "2026-12-24T07:00:00Z"),
            // This time occurs twice, and the first is used.
            ("2026-10-25 02:30", "2026-10-25T00:30:00Z"),
        ] {
            assert_eq!(read(text, Direction::Future).as_deref(), Ok(expected), "{text}");
            assert_eq!(read(text, Direction::Past).as_deref(), Ok(expected), "{text}");
        }
    }

    #[test]
    fn relative_times_count_from_now() {
        for (text, ahead, ago) in [
            ("10m", "2026-12-23T11:10:00Z", "2026-12-23T10:50:00Z"),
            ("1w2d", "2027-01-01T11:00:00Z", "2026-12-14T11:00:00Z"),
            ("13:30", "2026-12-23T12:30:00Z", "2026-12-22T12:30:00Z"),
            ("9:00", "2026-12-24T08:00:00Z", "2026-12-23T08:00:00Z"),
        ] {
            assert_eq!(read(text, Direction::Future).as_deref(), Ok(ahead), "{text}");
            assert_eq!(read(text, Direction::Past).as_deref(), Ok(ago), "{text}");
        }
    }

    #[test]
    fn invalid_time_is_rejected_with_an_example() {
        for (text, expected) in [
            ("tomorrow", "like 2030-01-31 12:00"),
            ("10", "like 10m or 2d"),
            ("2026-13-01", "expected a local time"),
            ("", "expected a local time"),
            ("2027-03-28 02:30", "2027-03-28 02:30:00 does not exist in Europe/Berlin"),
        ] {
            let error = read(text, Direction::Future).expect_err(text);
            assert!(error.contains(expected), "{text}: {error}");
        }
    }

    #[test]
    fn times_are_formatted_in_the_given_zone() {
        let berlin = Zone::named("Europe/Berlin").expect("a zone");
        for (at, full, brief) in [
            ("2026-12-23T13:05:09Z", "2026-12-23T14:05:09+01:00", "Dec 23 14:05"),
            ("2026-07-01T23:30:00.250Z", "2026-07-02T01:30:00.250+02:00", "Jul 02 01:30"),
            ("2025-12-31T23:30:00Z", "2026-01-01T00:30:00+01:00", "Jan 01 00:30"),
            ("2025-12-31T10:00:00Z", "2025-12-31T11:00:00+01:00", "Dec 31  2025"),
        ] {
            let time = at.parse().expect("a time");
            assert_eq!(full_in(&time, &berlin), full);
            assert_eq!(brief_in(&time, &berlin, NOW.parse().expect("a time")), brief);
            assert_eq!(full_in(&time, &Zone::UTC), at);
        }
        let now = NOW.parse().expect("a time");
        assert_eq!(day_and_time(&now, &berlin), "Wed 2026-12-23 12:00:00 +01:00");
    }
}
