//! Timestamps, spans and the duration strings of the v0 API.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use derive_more::Display;
use thiserror::Error;

/// A point in log time, in milliseconds since the Unix epoch.
///
/// The leader stamps it on each entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, GetSize)]
pub struct Timestamp(u64);

impl Timestamp {
    /// The earliest timestamp.
    pub const ZERO: Self = Self(0);

    pub const fn from_ms(ms: u64) -> Self {
        Self(ms)
    }

    pub const fn as_ms(self) -> u64 {
        self.0
    }

    /// Adds `span`, saturating on overflow.
    #[must_use]
    pub const fn plus(self, span: Span) -> Self {
        Self(self.0.saturating_add(span.0))
    }

    /// Returns the time elapsed since `earlier`, or zero if that is later.
    pub const fn since(self, earlier: Self) -> Span {
        Span(self.0.saturating_sub(earlier.0))
    }

    /// Returns the whole days since the Unix epoch. Job output is stored by this day.
    pub fn day(self) -> u32 {
        u32::try_from(self.0 / 86_400_000).unwrap_or(u32::MAX)
    }
}

/// A length of time in milliseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, GetSize)]
pub struct Span(u64);

impl Span {
    pub const ZERO: Self = Self(0);

    pub const fn from_ms(ms: u64) -> Self {
        Self(ms)
    }

    pub const fn as_ms(self) -> u64 {
        self.0
    }

    /// Formats in whole seconds, such as `90s`, or in milliseconds if that would lose precision.
    pub fn in_seconds(self) -> String {
        let ms = self.0;
        if ms.is_multiple_of(1_000) { format!("{}s", ms / 1_000) } else { format!("{ms}ms") }
    }
}

/// Rounds down to milliseconds, and saturates.
impl From<Duration> for Span {
    fn from(duration: Duration) -> Self {
        Self(u64::try_from(duration.as_millis()).unwrap_or(u64::MAX))
    }
}

impl From<Span> for Duration {
    fn from(span: Span) -> Self {
        Self::from_millis(span.0)
    }
}

/// Formats as a duration string, such as `1h30m`, with only the units that Go supports.
impl fmt::Display for Span {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut rest = self.0;
        for (unit, name) in [(3_600_000, "h"), (60_000, "m"), (1_000, "s"), (1, "ms")] {
            if rest >= unit {
                write!(f, "{}{name}", rest / unit)?;
                rest %= unit;
            }
        }
        if self.0 == 0 { f.write_str("0s") } else { Ok(()) }
    }
}

/// A duration string from a client, such as `1h30m`, together with its parsed value.
///
/// The text is kept because the v0 API returns it verbatim. Days and weeks are converted to hours, because
/// clients parse the text with Go's grammar, which has no larger unit. Clones share their storage, since many
/// jobs get the same value from their action.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Display, GetSize)]
#[display("{}", self.text())]
pub struct Timeout(Arc<Written>);

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, GetSize)]
struct Written {
    text: Box<str>,
    span: Span,
}

/// An error from parsing a duration.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum ParseTimeoutError {
    /// The text is not a sequence of numbers with units.
    #[error("\"{0}\" is not a duration: write it like 30s, 1h30m, 7d or 300ms")]
    Malformed(String),
    #[error("\"{0}\" is negative: a timeout must be positive")]
    Negative(String),
    /// The value exceeds Go's maximum duration of about 292 years.
    #[error("\"{0}\" is too long: the longest duration is about 292 years")]
    TooLong(String),
}

impl Timeout {
    /// Parses a duration in the grammar of Go's `time.ParseDuration`, extended with `d` (24 hours) and `w` (7
    /// days). Returns `None` for an empty string.
    ///
    /// The value is rounded up to whole milliseconds.
    pub fn parse(text: &str) -> Result<Option<Self>, ParseTimeoutError> {
        if text.is_empty() {
            return Ok(None);
        }
        let truncated = || text.chars().take(64).collect::<String>();
        if text.starts_with('-') {
            return Err(ParseTimeoutError::Negative(truncated()));
        }
        let mut rest = text.strip_prefix('+').unwrap_or(text);
        if rest == "0" {
            return Ok(Some(Self::new(text, Span::ZERO)));
        }
        if rest.is_empty() {
            return Err(ParseTimeoutError::Malformed(truncated()));
        }
        let mut total_ns: u128 = 0;
        while !rest.is_empty() {
            let (ns, after) =
                term_ns(rest).ok_or_else(|| ParseTimeoutError::Malformed(truncated()))?;
            total_ns = total_ns.saturating_add(ns);
            if total_ns > NS_MAX {
                return Err(ParseTimeoutError::TooLong(truncated()));
            }
            rest = after;
        }
        let ms = u64::try_from(total_ns.div_ceil(1_000_000)).unwrap_or(u64::MAX);
        let span = Span::from_ms(ms);
        let is_new_unit = text.contains(['d', 'w']);
        Ok(Some(if is_new_unit {
            Self::new(&span.to_string(), span)
        } else {
            Self::new(text, span)
        }))
    }

    fn new(text: &str, span: Span) -> Self {
        Self(Arc::new(Written { text: text.into(), span }))
    }

    /// Returns the client's text, with any days and weeks converted to hours.
    pub fn text(&self) -> &str {
        &self.0.text
    }

    pub fn span(&self) -> Span {
        self.0.span
    }
}

/// Go's durations are 64-bit counts of nanoseconds.
const NS_MAX: u128 = 9_223_372_036_854_775_807;

/// More digits than this always overflow a 64-bit count of nanoseconds.
const DIGITS_MAX: usize = 20;

/// Parses one number and unit at the start of `text`. Returns the nanoseconds and the remaining text.
fn term_ns(text: &str) -> Option<(u128, &str)> {
    let (whole, rest) = digits(text);
    let (fraction, rest) = match rest.strip_prefix('.') {
        Some(rest) => digits(rest),
        None => ("", rest),
    };
    if whole.is_empty() && fraction.is_empty() {
        return None;
    }
    // "ms" must come before "m", which is its prefix.
    let (unit_ns, rest) = [
        ("ns", 1_u128),
        ("us", 1_000),
        ("\u{b5}s", 1_000),
        ("\u{3bc}s", 1_000),
        ("ms", 1_000_000),
        ("s", 1_000_000_000),
        ("m", 60_000_000_000),
        ("h", 3_600_000_000_000),
        ("d", 86_400_000_000_000),
        ("w", 604_800_000_000_000),
    ]
    .into_iter()
    .find_map(|(name, ns)| rest.strip_prefix(name).map(|rest| (ns, rest)))?;
    let significant = whole.trim_start_matches('0');
    let whole: u128 = match significant.len() {
        0 => 0,
        1..=DIGITS_MAX => significant.parse().ok()?,
        _ => u128::from(u64::MAX),
    };
    let mut ns = whole.saturating_mul(unit_ns);
    let mut scale = unit_ns;
    for digit in fraction.chars() {
        scale /= 10;
        ns = ns.saturating_add(u128::from(digit.to_digit(10)?) * scale);
    }
    Some((ns, rest))
}

fn digits(text: &str) -> (&str, &str) {
    let end = text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len());
    text.split_at(end)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ms(text: &str) -> u64 {
        Timeout::parse(text).unwrap().unwrap().span().as_ms()
    }

    #[test]
    fn durations_parse_as_in_go() {
        for (text, expected) in [
            ("30s", 30_000),
            ("1h30m", 5_400_000),
            ("1.5h", 5_400_000),
            ("300ms", 300),
            ("1h2m3.004s", 3_723_004),
            ("0", 0),
            ("0s", 0),
            ("+5s", 5_000),
            (".5s", 500),
            ("5.s", 5_000),
            ("1ns", 1),
            ("1500us", 2),
            ("2\u{b5}s", 1),
            ("00000000000000000000000000005s", 5_000),
        ] {
            assert_eq!(ms(text), expected, "{text}");
        }
        assert_eq!(Timeout::parse("").unwrap(), None);
    }

    #[test]
    fn durations_that_go_rejects_are_rejected() {
        for text in ["5", "s", "1x", "1h 2m", ".", ".s", "+", "1h2", "3 s", "١s", "1e3s"] {
            let outcome = Timeout::parse(text);
            assert!(matches!(outcome, Err(ParseTimeoutError::Malformed(_))), "{text}: {outcome:?}");
        }
        assert!(matches!(Timeout::parse("-1s"), Err(ParseTimeoutError::Negative(_))));
        for text in ["2562048h", "99999999999999999999999999h"] {
            assert!(matches!(Timeout::parse(text), Err(ParseTimeoutError::TooLong(_))), "{text}");
        }
    }

    #[test]
    fn a_duration_keeps_its_original_text() {
        assert_eq!(Timeout::parse("1.5h").unwrap().unwrap().to_string(), "1.5h");
    }

    #[test]
    fn days_and_weeks_are_stored_in_go_syntax() {
        for (text, kept) in [
            ("1d", "24h"),
            ("7d", "168h"),
            ("2w", "336h"),
            ("1w1d", "192h"),
            ("1.5d", "36h"),
            ("1d1h30m", "25h30m"),
            ("1d5s300ms", "24h5s300ms"),
            ("0d", "0s"),
        ] {
            let read = Timeout::parse(text).unwrap().unwrap();
            assert_eq!(read.text(), kept, "{text}");
            assert_eq!(ms(kept), read.span().as_ms(), "{text}");
        }
        assert!(matches!(Timeout::parse("106752d"), Err(ParseTimeoutError::TooLong(_))));
    }
}
