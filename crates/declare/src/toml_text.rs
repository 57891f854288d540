//! Writes readable TOML, with bare keys where possible and multi-line strings for scripts.

use std::borrow::Cow;
use std::fmt::Write as _;

use stint_core::{CapacityMap, Parameters};

/// Builds the key-value lines of a table, in insertion order.
#[derive(Debug, Default)]
pub(crate) struct Keys(String);

impl Keys {
    pub(crate) fn add(&mut self, name: &str, value: &str) {
        self.0.extend([name, " = ", value, "\n"]);
    }

    pub(crate) fn add_if(&mut self, is_set: bool, name: &str, value: impl FnOnce() -> String) {
        if is_set {
            self.add(name, &value());
        }
    }

    pub(crate) fn add_some<T>(
        &mut self,
        name: &str,
        value: Option<T>,
        raw: impl FnOnce(T) -> String,
    ) {
        if let Some(value) = value {
            self.add(name, &raw(value));
        }
    }

    /// Adds a dotted key for an entry of a nested table.
    pub(crate) fn add_within(&mut self, table: &str, name: &str, value: &str) {
        self.add(&format!("{table}.{}", key(name)), value);
    }

    pub(crate) fn into_text(self) -> String {
        self.0
    }
}

/// Formats a key, with quotes only if needed.
pub fn key(name: &str) -> Cow<'_, str> {
    let is_bare = |c: char| c.is_ascii_alphanumeric() || c == '_' || c == '-';
    if !name.is_empty() && name.chars().all(is_bare) {
        return Cow::Borrowed(name);
    }
    Cow::Owned(line(name))
}

/// Formats a string, as a multi-line string if it contains newlines.
pub fn text(text: &str) -> String {
    if !text.contains('\n') {
        return line(text);
    }
    // TOML ignores the newline after the opening quotes.
    let is_plain = |c: char| !c.is_control() || c == '\n' || c == '\t';
    if text.chars().all(is_plain) && !text.contains("'''") && !text.ends_with('\'') {
        return format!("'''\n{text}'''");
    }
    let lines: Vec<_> = text.split('\n').map(escaped).collect();
    format!("\"\"\"\n{}\"\"\"", lines.join("\n"))
}

/// Formats a string on a single line.
pub(crate) fn line(text: &str) -> String {
    let has_escapes = text.contains(['"', '\\']);
    if has_escapes && !text.contains(|c: char| c.is_control() || c == '\'') {
        return format!("'{text}'");
    }
    format!("\"{}\"", escaped(text))
}

/// Formats an array of strings.
pub(crate) fn list<'a>(texts: impl IntoIterator<Item = &'a str>) -> String {
    format!("[{}]", texts.into_iter().map(line).collect::<Vec<_>>().join(", "))
}

/// Formats an inline table.
pub(crate) fn table<'a>(entries: impl IntoIterator<Item = (&'a str, String)>) -> String {
    let entries = entries.into_iter().map(|(name, value)| format!("{} = {value}", key(name)));
    let entries: Vec<_> = entries.collect();
    if entries.is_empty() { "{}".to_owned() } else { format!("{{ {} }}", entries.join(", ")) }
}

/// Formats a capacity map as an inline table.
pub(crate) fn amounts(amounts: &CapacityMap) -> String {
    table(amounts.iter().map(|(name, amount)| (name, amount.to_string())))
}

/// Formats parameters as an inline table.
pub(crate) fn parameters(parameters: &Parameters) -> String {
    table(parameters.iter().map(|(name, value)| (name, line(value))))
}

fn escaped(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '"' => escaped.push_str("\\\""),
            '\\' => escaped.push_str("\\\\"),
            '\n' => escaped.push_str("\\n"),
            '\t' => escaped.push_str("\\t"),
            c if c.is_control() => {
                // Writing to a `String` cannot fail.
                write!(escaped, "\\u{:04x}", u32::from(c)).ok();
            }
            c => escaped.push(c),
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn toml_strings_round_trip() {
        for (raw, expected) in [
            ("", "\"\""),
            ("it's", "\"it's\""),
            ("a \"b\" \\", "'a \"b\" \\'"),
            ("'\"", "\"'\\\"\""),
            ("a\nb'", "\"\"\"\na\nb'\"\"\""),
            ("\n\necho '{a}'\n", "'''\n\n\necho '{a}'\n'''"),
            ("a\n'''\\n\"\"\"\"", "\"\"\"\na\n'''\\\\n\\\"\\\"\\\"\\\"\"\"\""),
            ("a\r\n\u{7f}\u{85}\u{feff}\t", "\"\"\"\na\\u000d\n\\u007f\\u0085\u{feff}\\t\"\"\""),
        ] {
            for text in [text(raw), line(raw)] {
                let read: toml::Table = format!("{} = {text}", key(raw)).parse().unwrap();
                assert_eq!(read.get(raw).and_then(toml::Value::as_str), Some(raw));
            }
            assert_eq!(text(raw), expected);
        }
    }
}
