//! Parses RFC 3339 timestamps in requests.

use stint_core::Timestamp;

use crate::api::ApiError;
use crate::parse::quoted;

/// Go's zero time, which strictly typed clients send for an unset time.
const GO_ZERO: &str = "0001-01-01T00:00:00Z";

/// Parses a time with any offset, truncating it to milliseconds. An empty string means unset.
pub(super) fn parse(field: &str, text: &str) -> Result<Option<Timestamp>, ApiError> {
    if text.is_empty() || text == GO_ZERO {
        return Ok(None);
    }
    let invalid = || {
        let expected = "a time since 1970 like 2017-02-17T01:09:47Z";
        ApiError::field(field, expected, quoted(text))
    };
    // An unescaped plus sign in a query arrives as a space.
    let restored = match text.rsplit_once(' ') {
        Some((time, offset)) if time.contains(':') && offset.starts_with(['0', '1']) => {
            format!("{time}+{offset}")
        }
        Some(_) | None => text.to_owned(),
    };
    let at = stint_text::parse_time(&restored).ok_or_else(invalid)?;
    Ok(Some(Timestamp::from_ms(at.unix_ms)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_any_utc_offset() {
        for (text, ms) in [
            ("2017-02-17T01:09:47.771Z", 1_487_293_787_771),
            ("2017-02-17T03:09:47.771+02:00", 1_487_293_787_771),
            ("2017-02-16T20:09:47.7719-05:00", 1_487_293_787_771),
            ("2017-02-17T02:09:47.771+0100", 1_487_293_787_771),
            ("2017-02-17T02:09:47.771 0100", 1_487_293_787_771),
            ("1970-01-01T00:00:00Z", 0),
        ] {
            assert_eq!(parse("t", text), Ok(Some(Timestamp::from_ms(ms))), "{text}");
        }
        assert_eq!(parse("t", ""), Ok(None));
        assert_eq!(parse("t", "0001-01-01T00:00:00Z"), Ok(None), "Go's zero time");
    }

    #[test]
    fn rejects_invalid_and_pre_1970_times() {
        for text in [
            "soon",
            "2017-02-17",
            "2017-02-17T01:09:47",
            "2017-02-30T01:09:47Z",
            "2017-02-17T25:09:47Z",
            "1969-12-31T23:59:59.999Z",
            "1970-01-01T00:00:00+00:01",
            "-0001-01-01T00:00:00Z",
            "0001-01-01T00:00:01Z",
            "99999-01-01T00:00:00Z",
        ] {
            let error = parse("scheduledAt", text).unwrap_err();
            let expected = format!(
                "scheduledAt: expected a time since 1970 like 2017-02-17T01:09:47Z, got \"{text}\""
            );
            assert_eq!(error.to_string(), expected);
        }
    }
}
