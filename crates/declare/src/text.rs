//! Parses and formats string values with units: durations, sizes and umasks.

use std::fmt;
use std::time::Duration;

use serde::de::{Error, Visitor};
use serde::{Deserialize, Deserializer};
use stint_core::{Span, Timeout};

use crate::schema::value;
use crate::toml_text::line;

/// Deserializes a value with a unit. For a bare number, the error suggests adding `unit`.
pub(crate) fn with_unit<'de, D: Deserializer<'de>, T>(
    deserializer: D,
    unit: &'static str,
    parse: impl FnOnce(&str) -> Result<T, String>,
) -> Result<T, D::Error> {
    struct Amount(&'static str);
    impl Visitor<'_> for Amount {
        type Value = String;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            write!(f, "a string like \"90{}\"", self.0)
        }

        fn visit_str<E: Error>(self, text: &str) -> Result<String, E> {
            Ok(text.to_owned())
        }

        fn visit_i64<E: Error>(self, number: i64) -> Result<String, E> {
            let unit = self.0;
            Err(E::custom(format!("{number} has no unit: write it like \"{number}{unit}\"")))
        }
    }
    parse(&deserializer.deserialize_any(Amount(unit))?).map_err(D::Error::custom)
}

/// A duration such as `100ms`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Length(pub Duration);

impl<'de> Deserialize<'de> for Length {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        with_unit(deserializer, "s", length).map(Self)
    }
}

/// Parses a duration string into a [`Duration`].
///
/// # Errors
/// Fails if `text` is empty or not a valid duration.
pub fn length(text: &str) -> Result<Duration, String> {
    duration(text).map(|timeout| timeout.span().into())
}

/// Parses a duration string and keeps its text. All of stint uses this grammar.
///
/// # Errors
/// Fails if `text` is empty or not a valid duration.
pub fn duration(text: &str) -> Result<Timeout, String> {
    match Timeout::parse(text) {
        Ok(Some(timeout)) => Ok(timeout),
        Ok(None) => Err("empty: write a duration like 30s, 1h30m, 7d or 300ms".to_owned()),
        Err(error) => Err(error.to_string()),
    }
}

/// A duration that keeps its original text, because clients see that text.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Time(pub(crate) Timeout);

impl<'de> Deserialize<'de> for Time {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        with_unit(deserializer, "s", duration).map(Self)
    }
}

/// An amount of memory such as `512MiB`, in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Size(pub u64);

impl<'de> Deserialize<'de> for Size {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        with_unit(deserializer, "MiB", |text| Self::try_from(text.to_owned()))
    }
}

impl TryFrom<String> for Size {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let digits = text.bytes().take_while(|byte| matches!(byte, b'0'..=b'9' | b'.')).count();
        let (number, unit) = text.split_at(digits);
        let unit: Option<u128> = match unit.trim_start() {
            "B" if !number.contains('.') => Some(1),
            "KiB" => Some(1 << 10),
            "MiB" => Some(1 << 20),
            "GiB" => Some(1 << 30),
            "TiB" => Some(1 << 40),
            _ => None,
        };
        unit.and_then(|unit| scale(number, unit)).map(Self).ok_or_else(|| {
            format!(
                "\"{text}\" is not a size: write it like 512MiB or 2.5GiB (B, KiB, MiB, GiB, TiB)"
            )
        })
    }
}

/// Multiplies a decimal number by `unit`, rounding up to a whole byte.
fn scale(number: &str, unit: u128) -> Option<u64> {
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let digits: u128 = [whole, fraction].concat().parse().ok()?;
    let divisor = 10_u128.checked_pow(u32::try_from(fraction.len()).ok()?)?;
    u64::try_from(digits.checked_mul(unit)?.div_ceil(divisor)).ok()
}

/// A file mode creation mask, written in octal as in a shell.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct Umask(pub(crate) u32);

impl TryFrom<String> for Umask {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let is_octal =
            (3..=4).contains(&text.len()) && text.bytes().all(|b| (b'0'..=b'7').contains(&b));
        let mask = u32::from_str_radix(&text, 8).ok().filter(|mask| is_octal && *mask <= 0o777);
        mask.map(Self).ok_or_else(|| {
            format!("\"{text}\" is not a umask: write three octal digits, as in \"027\"")
        })
    }
}

value!(Length => Duration, |length| length.0, |length| format_span(Span::from(*length)));
value!(Time => Timeout, |time| time.0, |time| line(time.text()));
value!(Size => u64, |size| size.0, |bytes| format_size(*bytes));
value!(Umask => u32, |umask| umask.0, |mask| format!("\"{mask:03o}\""));

/// A duration that is stored as a [`Span`].
#[derive(Debug, Deserialize)]
#[serde(transparent)]
pub(crate) struct Delay(Time);

impl Delay {
    pub(crate) fn span(&self) -> Span {
        self.0.0.span()
    }
}

value!(Delay => Span, |delay| delay.span(), |span| format_span(*span));

/// Formats a duration in the largest unit that divides it exactly.
pub(crate) fn format_span(span: Span) -> String {
    let ms = span.as_ms();
    let units = [(3_600_000, "h"), (60_000, "m"), (1_000, "s")];
    let fitting = units.into_iter().find(|(unit, _)| ms > 0 && ms.is_multiple_of(*unit));
    let (unit, name) = fitting.unwrap_or((1, "ms"));
    format!("\"{}{name}\"", ms / unit)
}

/// Formats a size in the largest unit that divides it exactly.
pub(crate) fn format_size(bytes: u64) -> String {
    let units = [(40, "TiB"), (30, "GiB"), (20, "MiB"), (10, "KiB")];
    let fitting = units.into_iter().find(|(bits, _)| bytes > 0 && bytes.trailing_zeros() >= *bits);
    let (bits, unit) = fitting.unwrap_or((0, "B"));
    format!("\"{}{unit}\"", bytes >> bits)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_memory_size_needs_a_unit() {
        for (text, bytes) in [
            ("512MiB", 512 << 20),
            ("1 GiB", 1 << 30),
            ("2.3GiB", 2_469_606_196),
            ("0.5 MiB", 512 << 10),
            ("7B", 7),
            ("0KiB", 0),
        ] {
            assert_eq!(Size::try_from(text.to_owned()), Ok(Size(bytes)), "{text}");
        }
        for text in [
            "",
            "512",
            "MiB",
            "1.5B",
            "1,5GiB",
            "1.2.3GiB",
            ".GiB",
            "-1B",
            "1MB",
            "99999999999TiB",
            "1GiB ",
        ] {
            assert!(Size::try_from(text.to_owned()).is_err(), "{text}");
        }
    }

    #[test]
    fn a_umask_is_octal() {
        assert_eq!(Umask::try_from("027".to_owned()), Ok(Umask(0o27)));
        assert_eq!(Umask::try_from("0077".to_owned()), Ok(Umask(0o77)));
        for text in ["", "27", "028", "1777", "00027", "+27"] {
            assert!(Umask::try_from(text.to_owned()).is_err(), "{text}");
        }
    }

    #[test]
    fn an_empty_duration_is_none() {
        assert!(length("").is_err());
        assert_eq!(length("1.5s"), Ok(Duration::from_millis(1_500)));
    }
}
