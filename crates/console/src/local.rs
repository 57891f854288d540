//! Parses and formats times in the user's time zone.
//!
//! A time with an offset, as in RFC 3339, is taken as written. A time without one is local.

use std::sync::LazyLock;
use std::time::SystemTime;

use jiff::SignedDuration;
use jiff::civil::{Date, DateTime, Time};
use jiff::tz::{AmbiguousOffset, Offset};
use stint_client::Timestamp;
use stint_core::Timeout;
use stint_schedule::Zone;

const EPOCH: DateTime = Date::constant(1970, 1, 1).at(0, 0, 0, 0);

/// Formats a time as RFC 3339 with the local offset, or `Z` if that is zero.
pub fn full(at: &Timestamp) -> String {
    full_in(at, &Zone::system())
}

/// Formats a local time as RFC 3339 with milliseconds.
pub fn with_milliseconds(at: &Timestamp) -> String {
    // Each line of a job's output gets here.
    static ZONE: LazyLock<Zone> = LazyLock::new(Zone::system);
    in_zone(at, &ZONE, "%Y-%m-%dT%H:%M:%S%.3f%:z")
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

/// Formats a time in `zone`, or in UTC if its local year is after 9999.
fn in_zone(at: &Timestamp, zone: &Zone, format: &str) -> String {
    let Some(local) = local_time(at, zone) else { return at.to_string() };
    // RFC 3339 has no seconds in an offset.
    let offset = zone.offset(at.seconds);
    let (sign, minutes) =
        (if offset.is_negative() { '-' } else { '+' }, (offset.as_secs().abs() + 30) / 60);
    let offset = format!("{sign}{:02}:{:02}", minutes / 60, minutes % 60);
    local.strftime(&format.replace("%.f", fraction(local)).replace("%:z", &offset)).to_string()
}

/// Returns the format of 0, 3, 6 or 9 fractional digits, as in the API's JSON.
fn fraction(time: DateTime) -> &'static str {
    match (time.millisecond(), time.microsecond(), time.nanosecond()) {
        (0, 0, 0) => "",
        (_, 0, 0) => "%.3f",
        (_, _, 0) => "%.6f",
        _ => "%.9f",
    }
}

fn local_time(at: &Timestamp, zone: &Zone) -> Option<DateTime> {
    let nanos = SignedDuration::from_nanos(at.nanos.max(0).into());
    let since =
        SignedDuration::from_secs(at.seconds).checked_add(nanos + zone.offset(at.seconds))?;
    EPOCH.checked_add(since).ok()
}

fn parse_time(
    text: &str,
    direction: Direction,
    zone: &Zone,
    now: Timestamp,
) -> Result<Timestamp, String> {
    let text = &stint_text::pasted_value(text);
    let now = Timestamp { nanos: 0, ..now };
    if let Ok(Some(span)) = Timeout::parse(text) {
        let span = SignedDuration::from_millis(span.span().as_ms().try_into().unwrap_or(i64::MAX));
        let now = local_time(&now, &Zone::UTC).unwrap_or(EPOCH);
        let at = match direction {
            Direction::Past => Ok(now.saturating_sub(span).max(EPOCH)),
            Direction::Future => now.checked_add(span),
        };
        let at = at.map_err(|_| format!("the duration \"{text}\" is out of range"))?;
        return Ok(timestamp(at, Offset::UTC));
    }
    let Some(wall_clock) = wall_clock(text, direction, local_time(&now, zone).unwrap_or(EPOCH))
    else {
        // A time with an offset or `Z` does not depend on the local zone.
        return stint_text::normalize_offset(text).parse().map_err(|_| {
            "expected a local time like 2030-01-31 12:00, an RFC 3339 time like \
             2030-01-31T12:00:00Z, or a duration like 10m or 2d"
                .to_owned()
        });
    };
    match zone.rules().to_ambiguous_timestamp(wall_clock).offset() {
        // A time that occurs twice when the clocks go back means the first occurrence.
        AmbiguousOffset::Unambiguous { offset } | AmbiguousOffset::Fold { before: offset, .. } => {
            Ok(timestamp(wall_clock, offset))
        }
        AmbiguousOffset::Gap { .. } => Err(format!(
            "{} does not exist in {} because the clocks go forward; use a later time",
            wall_clock.strftime(&format!("%F %T{}", fraction(wall_clock))),
            zone.name().unwrap_or("your time zone")
        )),
    }
}

/// Parses a wall-clock time without a zone.
fn wall_clock(text: &str, direction: Direction, now: DateTime) -> Option<DateTime> {
    // jiff refuses digits beyond nanoseconds, and reads a leap second as the one before it.
    let (whole, digits) = text.split_once('.').unwrap_or((text, ""));
    let extra = digits.get(9..).filter(|extra| extra.bytes().all(|byte| byte.is_ascii_digit()));
    let text = text.strip_suffix(extra.unwrap_or_default())?;
    let leap = SignedDuration::from_secs(whole.ends_with(":60").into());
    let both = ["%Y-%m-%d %H:%M:%S%.f", "%Y-%m-%d %H:%M", "%Y-%m-%dT%H:%M:%S%.f", "%Y-%m-%dT%H:%M"];
    let both = both.iter().find_map(|form| DateTime::strptime(form, text).ok());
    if let Some(wall_clock) = both.or_else(|| Date::strptime("%F", text).ok().map(DateTime::from)) {
        return Some(wall_clock.saturating_add(leap));
    }
    let time = ["%H:%M", "%H:%M:%S"].iter().find_map(|form| Time::strptime(form, text).ok())?;
    let today = now.date().to_datetime(time).saturating_add(leap);
    match direction {
        Direction::Future if today <= now => today.tomorrow().ok(),
        Direction::Past if today > now => today.yesterday().ok(),
        Direction::Future | Direction::Past => Some(today),
    }
}

fn timestamp(local: DateTime, offset: Offset) -> Timestamp {
    let nanos = local.subsec_nanosecond();
    let whole = local.duration_since(EPOCH) - SignedDuration::from_nanos(nanos.into());
    Timestamp { seconds: whole.as_secs() - i64::from(offset.seconds()), nanos }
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
            ("2026-1-5 9:00:00.1234567891", "2026-01-05T08:00:00.123456789Z"),
            ("2017-01-01 00:59:60", "2017-01-01T00:00:00Z"),
            ("9999-12-31 23:59:59", "9999-12-31T22:59:59Z"),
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
            ("2026-01-01T00:00:00.000010Z", "2026-01-01T01:00:00.000010+01:00", "Jan 01 01:00"),
            ("9999-12-31T22:59:59Z", "9999-12-31T23:59:59+01:00", "Dec 31  9999"),
            ("9999-12-31T23:59:59Z", "9999-12-31T23:59:59Z", "9999-12-31T23:59:59Z"),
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
