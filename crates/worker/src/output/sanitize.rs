//! Sanitizes and truncates job output for notifications and error lines.

const ESCAPE: char = '\u{1b}';

/// Marks omitted text.
const ELLIPSIS: &str = "…";

/// Returns the text as one line, without color codes, control characters or bidirectional overrides.
pub(crate) fn single_line(text: &str) -> String {
    let mut plain = String::with_capacity(text.len());
    let mut chars = text.chars().peekable();
    while let Some(c) = chars.next() {
        match c {
            ESCAPE if chars.next_if_eq(&'[').is_some() => {
                while chars.next_if(|c| (' '..='?').contains(c)).is_some() {}
                chars.next_if(|c| ('@'..='~').contains(c));
            }
            '\t' => plain.push(c),
            '\n' | '\r' | '\u{2028}' | '\u{2029}' => plain.push(' '),
            '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}' => {}
            c if c.is_control() => {}
            c => plain.push(c),
        }
    }
    plain
}

/// Truncates to `bytes_max` by removing the middle, since the cause of an error is often at the end.
pub(crate) fn truncate_middle(text: &str, bytes_max: usize) -> String {
    if text.len() <= bytes_max {
        return text.to_owned();
    }
    let Some(budget) = bytes_max.checked_sub(ELLIPSIS.len()) else { return String::new() };
    let (start, _) = text.split_at(text.floor_char_boundary(budget / 2));
    let (_, end) = text.split_at(text.ceil_char_boundary(text.len() - budget / 2));
    [start, ELLIPSIS, end].concat()
}

/// Returns the last lines that fit into `bytes_max`, or a truncated last line if none does.
pub(crate) fn last_lines(text: &str, bytes_max: usize) -> String {
    let mut rest = text;
    while let Some((_, later)) = rest.split_once('\n').filter(|_| rest.len() > bytes_max) {
        rest = later;
    }
    truncate_middle(rest, bytes_max)
}

/// Makes text safe for a chat service with unknown markup. A zero-width space breaks up mentions, tags and link targets.
/// Backticks, which could close a code span, become apostrophes.
pub(crate) fn neutralize_markup(text: &str) -> String {
    let mut safe = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '`' => safe.push('\''),
            '@' | '<' | ']' => safe.extend([c, '\u{200b}']),
            c => safe.push(c),
        }
    }
    safe
}
