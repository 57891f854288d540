//! Offsets and formats in the placeholders for a scheduled time, as in `{scheduled:date-1d|%Y/%m}`.

use super::{DAY_MS, rfc3339};
use crate::record::{Day, ScheduledTime, Timestamp, limits};

impl ScheduledTime {
    pub(super) fn expand_formats(&self, mut rest: &str) -> String {
        let mut expanded = String::new();
        while let Some((before, after)) = rest.split_once('{') {
            let (value, after) = self.read_format(after).unwrap_or_else(|| ("{".to_owned(), after));
            expanded.extend([before, &value]);
            rest = after;
        }
        expanded + rest
    }

    /// Reads a placeholder with an offset or format from the text after an opening brace. Returns its value and the
    /// text after it.
    pub(crate) fn read_format<'a>(&self, text: &'a str) -> Option<(String, &'a str)> {
        let escaped = text.strip_prefix('{');
        let inner = escaped.unwrap_or(text).strip_prefix("scheduled:")?;
        let end = inner
            .bytes()
            .take(limits::TIME_FORMAT_BYTES_MAX + 1)
            .position(|it| b"{}".contains(&it))?;
        let (name, rest) = inner.split_at(end);
        let value = self.value_of(name).filter(|_| !["date", "time"].contains(&name))?;
        if escaped.is_some() {
            Some((format!("{{scheduled:{name}}}"), rest.strip_prefix("}}")?))
        } else {
            Some((value, rest.strip_prefix('}')?))
        }
    }

    fn value_of(&self, name: &str) -> Option<String> {
        let (name, pattern) =
            name.split_once('|').map_or((name, None), |(name, it)| (name, Some(it)));
        let (base, offset) = name.split_at_checked("date".len())?;
        let (count, unit) = if offset.is_empty() { (0, "d") } else { read_offset(offset)? };
        let date = |fields: [i64; 3]| formatted(pattern.unwrap_or("%Y-%m-%d"), &fields);
        let minutes = match (base, unit) {
            ("date", "d") => return date(Day(self.day.0.saturating_add(count.into())).civil()),
            ("date", "mo") => return date(plus_months(self.day, count)),
            ("time", "d") => 24 * 60,
            ("time", "h") => 60,
            ("time", "m") => 1,
            _ => return None,
        };
        let at = Timestamp::from_ms(
            self.at.as_ms().saturating_add_signed(i64::from(count) * minutes * 60_000),
        );
        let Some(pattern) = pattern else { return Some(rfc3339(at)) };
        let seconds = i64::try_from(at.as_ms() % DAY_MS / 1_000).ok()?;
        formatted(
            pattern,
            &[Day::utc(at).civil(), [seconds / 3_600, seconds / 60 % 60, seconds % 60]].concat(),
        )
    }
}

/// Splits an offset such as `-1d` into its number and unit.
fn read_offset(text: &str) -> Option<(i16, &str)> {
    let (number, unit) = text.split_at(text.find(char::is_alphabetic)?);
    Some((number.parse().ok().filter(|_| number.starts_with(['+', '-']))?, unit))
}

/// Moves a date by whole months. A day that the new month does not have becomes its last one.
fn plus_months(day: Day, count: i16) -> [i64; 3] {
    let [year, month, day] = day.civil();
    let number = year * 12 + month - 1 + i64::from(count);
    let (year, month) = (number.div_euclid(12), number.rem_euclid(12) + 1);
    let length = match month {
        2 => 28 + i64::from(year % 4 == 0 && (year % 100 != 0 || year % 400 == 0)),
        4 | 6 | 9 | 11 => 30,
        _ => 31,
    };
    [year, month, day.min(length)]
}

/// Fills a pattern with the fields from the year down. Returns `None` if it asks for another field.
fn formatted(pattern: &str, fields: &[i64]) -> Option<String> {
    let mut parts = pattern.split('%');
    let mut text = parts.next().filter(|_| pattern.contains('%'))?.to_owned();
    for part in parts {
        let (letter, rest) = part.split_at_checked(1)?;
        let (field, width) =
            (fields.get("YmdHMS".find(letter)?)?, if letter == "Y" { 4 } else { 2 });
        text.extend([format!("{field:0width$}").as_str(), rest]);
    }
    Some(text)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::Level;

    #[test]
    fn offsets_and_formats_apply_from_level_seven() {
        for (text, expected) in [
            ("{scheduled:date+1d}", "2026-02-01"),
            ("{scheduled:date-31d|%Y/%m}", "2025/12"),
            ("{scheduled:date+1mo} {scheduled:date-23mo}", "2026-02-28 2024-02-29"),
            ("{\"a\":{scheduled:date|%Y%m%d}}", "{\"a\":20260131}"),
            ("{scheduled:time-13h}", "2026-01-30T23:00:00Z"),
            ("{scheduled:time+5m|%d. %H:%M:%S}", "31. 12:05:00"),
            ("{{scheduled:date-1d}}", "{scheduled:date-1d}"),
        ] {
            assert_eq!(ScheduledTime::EXAMPLE.expand(text), expected);
            assert_eq!(ScheduledTime::EXAMPLE.expand_at(Level::new(6), text), text);
        }
    }

    #[test]
    fn an_invalid_offset_or_format_stays_text() {
        for name in [
            "date1d",
            "date-1h",
            "date-99999d",
            "date|%H",
            "date|YYYY",
            "time|%",
            "datä",
            "date|%ä",
        ] {
            let text = format!("{{scheduled:{name}}}");
            assert_eq!(ScheduledTime::EXAMPLE.expand(&text), text);
        }
    }
}
