//! Parses the durations of other tools and formats them for stint.

/// Formats a duration like `1h30m`.
pub(crate) fn format(seconds: u64) -> String {
    stint_core::Span::from_ms(seconds.saturating_mul(1_000)).to_string()
}

/// Parses a duration of `timeout` or `sleep`: a number with an optional suffix `s`, `m`, `h` or `d`.
pub(crate) fn parse_coreutils(text: &str) -> Option<u64> {
    let (number, unit) = match text.char_indices().last()? {
        (_, c) if c.is_ascii_digit() => (text, 1),
        (at, 's') => (text.get(..at)?, 1),
        (at, 'm') => (text.get(..at)?, 60),
        (at, 'h') => (text.get(..at)?, 3_600),
        (at, 'd') => (text.get(..at)?, 86_400),
        _ => return None,
    };
    number.parse::<u64>().ok()?.checked_mul(unit)
}

/// Parses a systemd time span such as `1h 30min` or `90` into seconds, rounding up. Returns `None` for
/// `infinity`.
pub(crate) fn parse_systemd(text: &str) -> Option<u64> {
    let mut micros: u64 = 0;
    let mut rest = text.trim();
    if rest.is_empty() {
        return None;
    }
    while !rest.is_empty() {
        let end = rest.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(rest.len());
        let (number, after) = rest.split_at(end);
        let after = after.trim_start();
        let end = after.find(|c: char| !c.is_alphabetic()).unwrap_or(after.len());
        let (unit, after) = after.split_at(end);
        let unit = match unit {
            "us" | "usec" | "µs" | "μs" => 1,
            "ms" | "msec" => 1_000,
            "" | "s" | "sec" | "second" | "seconds" => 1_000_000,
            "m" | "min" | "minute" | "minutes" => 60_000_000,
            "h" | "hr" | "hour" | "hours" => 3_600_000_000,
            "d" | "day" | "days" => 86_400_000_000,
            "w" | "week" | "weeks" => 604_800_000_000,
            "M" | "month" | "months" => 2_629_800_000_000,
            "y" | "year" | "years" => 31_557_600_000_000,
            _ => return None,
        };
        micros = micros.checked_add(scaled(number, unit)?)?;
        rest = after.trim_start();
    }
    Some(micros.div_ceil(1_000_000))
}

/// Multiplies `unit` by a decimal number such as `1.5`.
fn scaled(number: &str, mut unit: u64) -> Option<u64> {
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let whole = if whole.is_empty() && !fraction.is_empty() { 0 } else { whole.parse().ok()? };
    let mut product = unit.checked_mul(whole)?;
    for digit in fraction.chars() {
        unit /= 10;
        product = product.checked_add(unit * u64::from(digit.to_digit(10)?))?;
    }
    Some(product)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn converts_systemd_and_coreutils_durations() {
        for (text, expected) in [
            ("90", Some("1m30s")),
            ("1h 30min", Some("1h30m")),
            ("5min 20s", Some("5m20s")),
            ("2days", Some("48h")),
            ("1.5h", Some("1h30m")),
            (".5min 1s", Some("31s")),
            ("1.2.3s", None),
            ("500ms", Some("1s")),
            ("0", Some("0s")),
            ("infinity", None),
            ("", None),
            ("5 parsecs", None),
        ] {
            assert_eq!(parse_systemd(text).map(format).as_deref(), expected, "{text}");
        }
        for (text, seconds) in
            [("5m", Some(300)), ("1d", Some(86_400)), ("30", Some(30)), ("5x", None)]
        {
            assert_eq!(parse_coreutils(text), seconds, "{text}");
        }
    }
}
