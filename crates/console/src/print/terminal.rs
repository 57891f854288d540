//! Makes text safe for a terminal. Jobs and clients choose much of what is printed, and a terminal obeys escape
//! sequences that set its title, write to the clipboard, move the cursor or type an answer.
//!
//! All output to a terminal passes through here. Pipes and files get the original bytes.

use std::fmt::Write as _;

const ESCAPE: char = '\u{1b}';
const RESET: &str = "\u{1b}[0m";

/// Strips control characters and escape sequences, except colours, tabs, line feeds and carriage returns.
/// Colours are reset at the end. A sequence that is split between two calls loses its ESC, so the rest is
/// harmless.
pub(super) fn safe(text: &str) -> String {
    let mut safe = String::with_capacity(text.len());
    let (mut rest, mut needs_reset) = (text, false);
    while let Some(c) = rest.chars().next() {
        let length = if c == ESCAPE { sequence_length(rest) } else { c.len_utf8() };
        let (piece, after) = rest.split_at(length);
        rest = after;
        if is_colour(piece) {
            safe.push_str(piece);
            needs_reset = piece != RESET;
        } else if is_bidi_control(c) {
            safe.push(char::REPLACEMENT_CHARACTER);
        } else if !c.is_control() || matches!(c, '\t' | '\n' | '\r') {
            safe.push(c);
        }
    }
    if needs_reset {
        safe.insert_str(safe.trim_end_matches('\n').len(), RESET);
    }
    safe
}

/// Escapes the control characters that JSON allows inside strings. The JSON value is unchanged.
pub(super) fn safe_json(json: &str) -> String {
    let mut safe = String::with_capacity(json.len());
    for c in json.chars() {
        if is_bidi_control(c) || c.is_control() && c != '\n' {
            // Writing to a string cannot fail.
            write!(safe, "\\u{:04x}", u32::from(c)).ok();
        } else {
            safe.push(c);
        }
    }
    safe
}

/// Returns whether a character can reorder the text that follows it.
const fn is_bidi_control(c: char) -> bool {
    matches!(c, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

fn is_colour(sequence: &str) -> bool {
    let parameters = sequence.strip_prefix("\u{1b}[").and_then(|rest| rest.strip_suffix('m'));
    parameters.is_some_and(|all| all.chars().all(|c| c.is_ascii_digit() || c == ';' || c == ':'))
}

/// Returns the length in bytes of the ECMA-48 escape sequence at the start of `text`, or 1 if it is
/// incomplete.
fn sequence_length(text: &str) -> usize {
    let bytes = text.as_bytes();
    let find = |from: usize, is_end: fn(u8) -> bool| {
        bytes.iter().copied().enumerate().skip(from).find(|(_, byte)| is_end(*byte))
    };
    let end = match bytes.get(1) {
        Some(b'[') => find(2, |byte| !(b' '..=b'?').contains(&byte)),
        // A control string ends with BEL, or with ESC and a backslash, which is parsed as a separate
        // sequence.
        Some(b']' | b'P' | b'X' | b'^' | b'_') => {
            let end = find(2, |byte| matches!(byte, 0x07 | 0x1b | b'\n'));
            return end.filter(|(_, byte)| *byte != b'\n').map_or(1, |(at, _)| at);
        }
        Some(_) | None => find(1, |byte| !(b' '..=b'/').contains(&byte)),
    };
    end.filter(|(_, byte)| byte.is_ascii_graphic()).map_or(1, |(at, _)| at + 1)
}
