//! Parses dates and times as people and other programs write them.

use jiff::civil::{Date, DateTime, Time, date};

/// An instant, and the UTC offset that it was written with.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct WrittenTime {
    /// Milliseconds since 1970.
    pub unix_ms: u64,
    /// Seconds east of UTC.
    pub offset_seconds: i64,
}

/// Parses an RFC 3339 time from 1970 on, with any offset that [`normalize_offset`] knows. A leap second is the first
/// second of the next minute.
///
/// `jiff::Timestamp` would refuse `9999-12-31T23:59:59Z`, which clients send for "never", and accept much of ISO 8601.
pub fn parse_time(text: &str) -> Option<WrittenTime> {
    let text = normalize_offset(text);
    let (clock, rest) = text.split_at_checked("2026-01-31T12:00:00".len())?;
    let (fraction, offset) = rest.split_at(rest.find(['Z', 'z', '+', '-', '−'])?);
    let digits = if fraction.is_empty() { "0" } else { fraction.strip_prefix('.')? };
    let is_valid = shape(clock).replace(['t', ' '], "T") == "0000-00-00T00:00:00"
        && !digits.is_empty()
        && digits.bytes().all(|byte| byte.is_ascii_digit());
    let local = clock.parse::<DateTime>().ok().filter(|_| is_valid)?;
    let offset_seconds = parse_offset(offset)?;
    let seconds = local.duration_since(date(1970, 1, 1).into()).as_secs() - offset_seconds
        + i64::from(clock.ends_with("60"));
    let ms: u64 = format!("{digits:0<3.3}").parse().ok()?;
    Some(WrittenTime { unix_ms: u64::try_from(seconds).ok()? * 1_000 + ms, offset_seconds })
}

/// Parses a date such as `2026-01-31` or `2026-1-31`.
pub fn parse_date(text: &str) -> Option<Date> {
    Date::strptime("%Y -%m -%d", text.trim()).ok()
}

/// Rewrites a time that ends in `+0100`, `+01` or ` +01:00` for an RFC 3339 parser. Other text is unchanged.
pub fn normalize_offset(text: &str) -> String {
    let Some((time, offset)) = text.rfind(['+', '-']).map(|at| text.split_at(at)) else {
        return text.to_owned();
    };
    let seconds = match time.matches(':').count() {
        0 => return text.to_owned(),
        1 => ":00",
        _ => "",
    };
    let time = time.trim_end();
    match offset.split_at_checked("+01".len()) {
        Some((hours, "")) => format!("{time}{seconds}{hours}:00"),
        Some((hours, minutes)) => {
            format!("{time}{seconds}{hours}:{}", minutes.strip_prefix(':').unwrap_or(minutes))
        }
        None => text.to_owned(),
    }
}

/// Parses `Z` or `+01:00`, and returns the seconds east of UTC.
fn parse_offset(text: &str) -> Option<i64> {
    let Some(length) = text.strip_prefix(['+', '-', '−']) else {
        return (text.len() == 1).then_some(0);
    };
    let length = Time::strptime("%H:%M", length).ok().filter(|_| shape(length) == "00:00")?;
    let seconds = length.duration_since(Time::MIN).as_secs();
    Some(if text.starts_with('+') { seconds } else { -seconds })
}

/// Replaces each digit with a zero.
fn shape(text: &str) -> String {
    text.replace(|c: char| c.is_ascii_digit(), "0")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_follow_rfc_3339() {
        for (text, unix_ms) in [
            ("1970-01-01t00:00:01.5z", Some(1_500)),
            ("1970-01-01 00:00:00.0129999999999−01:00", Some(3_600_012)),
            ("2016-12-31T23:59:60.25Z", Some(1_483_228_800_250)),
            ("9999-12-31T23:59:59Z", Some(253_402_300_799_000)),
            ("9999-12-31T23:59:59-23:59", Some(253_402_387_139_000)),
            ("1969-12-31T23:59:59.999Z", None),
            ("2026-01-31T12:00:61Z", None),
            ("2026-01-31T12:00:00.Z", None),
            ("2026-01-31T12:00:00,5Z", None),
            ("2026-01-31T12:00Z", None),
            ("20260131T120000.000Z", None),
            ("2026-01-31T12:00:00+24:00", None),
            ("2026-01-31T12:00:00+01:00:00", None),
            ("2026-01-31T12:00:00Z[UTC]", None),
        ] {
            assert_eq!(parse_time(text).map(|time| time.unix_ms), unix_ms, "{text}");
        }
    }

    #[test]
    fn a_date_has_hyphens_and_no_time() {
        for text in ["2026-01-05", "2026-1-5", " 2026 - 01 - 05 ", "+2026-01-05"] {
            assert_eq!(parse_date(text), Some(date(2026, 1, 5)), "{text}");
        }
        for text in ["20260105", "2026-01-05T00:00:00", "2026-02-30", "12026-01-05", ""] {
            assert_eq!(parse_date(text), None, "{text}");
        }
    }
}
