//! Compact formatting of values.

use std::collections::BTreeMap;
use std::time::SystemTime;

use stint_client::Timestamp;
pub(crate) use stint_text::{counted, in_two_units, plain};

/// Formats an output line for display: strips escape sequences, expands tabs and truncates it.
pub(crate) fn output(text: &str, chars_max: usize) -> String {
    let mut shown = String::with_capacity(text.len().min(chars_max));
    let mut chars = text.chars().peekable();
    let mut count = 0;
    while let Some(c) = chars.next() {
        if count >= chars_max {
            shown.push('…');
            break;
        }
        match c {
            '\u{1b}' => skip_sequence(&mut chars),
            '\t' => {
                let blanks = 8 - count % 8;
                shown.extend(std::iter::repeat_n(' ', blanks));
                count += blanks;
            }
            c if c.is_control() => {}
            c => {
                shown.push(c);
                count += 1;
            }
        }
    }
    shown
}

/// Skips what follows an ESC (ECMA-48): a control sequence, a control string, or one character.
fn skip_sequence(chars: &mut std::iter::Peekable<std::str::Chars<'_>>) {
    match chars.next() {
        Some('[') => while chars.next().is_some_and(|c| !('\u{40}'..='\u{7e}').contains(&c)) {},
        Some(']' | 'P' | '_' | '^' | 'X') => {
            while let Some(c) = chars.next() {
                if c == '\u{7}' || c == '\u{1b}' && chars.next_if_eq(&'\\').is_some() {
                    break;
                }
            }
        }
        Some(_) | None => {}
    }
}

/// Formats the time since `at`, or until it if it is in the future.
pub(crate) fn age(at: Option<&Timestamp>, now: SystemTime) -> String {
    let Some(at) = at.and_then(instant) else { return "-".to_owned() };
    match now.duration_since(at) {
        Ok(ago) => in_two_units(ago),
        Err(ahead) => format!("in {}", in_two_units(ahead.duration())),
    }
}

/// Formats the time remaining until `at`.
pub(crate) fn left(at: Option<&Timestamp>, now: SystemTime) -> String {
    let Some(at) = at.and_then(instant) else { return "-".to_owned() };
    at.duration_since(now).map_or_else(|_| "expired".to_owned(), in_two_units)
}

/// Formats the time between two instants.
pub(crate) fn between(from: Option<&Timestamp>, to: Option<&Timestamp>) -> String {
    let lengths = from.and_then(instant).zip(to.and_then(instant));
    let between = lengths.and_then(|(from, to)| to.duration_since(from).ok());
    between.map_or_else(|| "-".to_owned(), in_two_units)
}

/// Returns a sort key: milliseconds since the Unix epoch.
pub(crate) fn order(at: Option<&Timestamp>) -> i64 {
    at.map_or(i64::MIN, |at| {
        at.seconds.saturating_mul(1_000).saturating_add(i64::from(at.nanos / 1_000_000))
    })
}

fn instant(at: &Timestamp) -> Option<SystemTime> {
    SystemTime::try_from(*at).ok()
}

/// Formats amounts as `name=amount` pairs.
pub(crate) fn amounts(map: &BTreeMap<String, i64>) -> String {
    let shown: Vec<_> = map.iter().map(|(name, n)| format!("{}={n}", plain(name))).collect();
    if shown.is_empty() { "-".to_owned() } else { shown.join(" ") }
}

/// The minimum length of an abbreviated ID. It is unique for most jobs, so the column seldom changes its width.
pub(crate) const ID_CHARS: u16 = 18;

/// Abbreviates an ID, but not below the unique prefix that the cluster has reported.
pub(crate) fn short(id: &str, unique: &str) -> String {
    plain(&id.chars().take(usize::from(ID_CHARS).max(unique.len())).collect::<String>())
}

/// Says who holds work, why, and until when.
pub fn held(hold: &stint_client::v0::Hold, until: &str) -> String {
    let by = if hold.by.is_empty() { String::new() } else { format!(" by {}", hold.by) };
    let reason = if hold.reason.is_empty() { String::new() } else { format!(" ({})", hold.reason) };
    plain(&format!("held{by} until {until}{reason}"))
}

/// Returns the text, or a dash if it is empty.
pub fn or_dash(text: &str) -> String {
    if text.is_empty() { "-".to_owned() } else { plain(text) }
}

/// Formats a size in bytes.
pub fn bytes(n: u64) -> String {
    match n {
        0..1_048_576 => format!("{} KiB", n >> 10),
        1_048_576..1_073_741_824 => format!("{} MiB", n >> 20),
        _ => format!("{}.{} GiB", n >> 30, (n >> 20) % 1_024 * 10 / 1_024),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escape_sequences_are_stripped_from_output() {
        for (line, shown) in [
            ("plain", "plain"),
            ("\u{1b}[31mred\u{1b}[0m", "red"),
            ("\u{1b}]0;title\u{7}after", "after"),
            ("\u{1b}]8;;http://x\u{1b}\\link", "link"),
            ("a\tb", "a       b"),
            ("\u{1b}cgone", "gone"),
            ("\u{1b}[2", ""),
            ("bell\u{7}\r", "bell"),
        ] {
            assert_eq!(output(line, 100), shown, "{line:?}");
        }
        assert_eq!(output("abcdef", 3), "abc…");
    }

    #[test]
    fn ids_are_abbreviated_to_a_prefix() {
        let id = "0199aaaa-bbbb-7ccc-8ddd-eeee12345678";
        assert_eq!(short(id, "0199aaaa-bbbb"), "0199aaaa-bbbb-7ccc");
        assert_eq!(short(id, "0199aaaa-bbbb-7ccc-8ddd"), "0199aaaa-bbbb-7ccc-8ddd");
        assert_eq!(short("000000000001", ""), "000000000001");
    }
}
