//! An error with a byte range, before it is resolved to a line and column.

use std::fmt::Display;
use std::ops::{Range, RangeInclusive};

use toml::Spanned;

/// The start of serde's message for a missing field. The `toml` crate keeps only the text of such an error.
const SERDE_MISSING_FIELD: &str = "missing field ";

/// An error at a byte range of a source text, which the caller holds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyError {
    pub place: Range<usize>,
    /// The error and how to fix it.
    pub message: String,
    /// Whether the error is a missing key. That may be spurious, if the key was dropped because its value was
    /// invalid.
    pub(crate) is_missing_key: bool,
}

impl KeyError {
    pub(crate) fn new(place: &Range<usize>, message: &str) -> Self {
        Self { place: place.clone(), message: message.to_owned(), is_missing_key: false }
    }

    pub(crate) fn missing(place: &Range<usize>, message: &str) -> Self {
        Self { is_missing_key: true, ..Self::new(place, message) }
    }

    /// Converts a TOML error in the table at `path`.
    pub(crate) fn within(path: &str, error: toml::de::Error) -> Self {
        let place = error.span().unwrap_or(0..0);
        let is_missing_key = error.message().starts_with(SERDE_MISSING_FIELD);
        let (key, message) = reword_parser_error(error);
        let message = match key {
            Some(key) => format!("{path}.{key}: {message}"),
            None => format!("{path}: {message}"),
        };
        Self { place, message, is_missing_key }
    }
}

impl From<toml::de::Error> for KeyError {
    fn from(error: toml::de::Error) -> Self {
        let place = error.span().unwrap_or(0..0);
        let (key, message) = reword_parser_error(error);
        Self::new(&place, &key.map_or(message.clone(), |key| format!("{key}: {message}")))
    }
}

/// Collects the errors in one table, so that all of them are reported together.
pub(crate) struct Errors {
    /// The dotted path of the table.
    pub(crate) path: String,
    pub(crate) all: Vec<KeyError>,
}

impl Errors {
    pub(crate) fn new(path: String) -> Self {
        Self { path, all: Vec::new() }
    }

    pub(crate) fn report<T>(&mut self, value: &Spanned<T>, key: &str, what: &str) {
        self.all.push(KeyError::new(&value.span(), &format!("{}.{key}: {what}", self.path)));
    }

    /// Records an error if the key is set to a value outside `range`.
    pub(crate) fn check_range<T: PartialOrd + Display>(
        &mut self,
        key: &str,
        value: Option<&Spanned<T>>,
        range: RangeInclusive<T>,
    ) {
        if let Some(value) = value.filter(|value| !range.contains(value.get_ref())) {
            let (found, least, most) = (value.get_ref(), range.start(), range.end());
            self.report(
                value,
                key,
                &format!("{found} is out of range: expected {least} to {most}"),
            );
        }
    }

    /// Parses an optional string value. Records the error and returns `None` if it is invalid.
    pub(crate) fn parse<'t, T>(
        &mut self,
        key: &str,
        text: impl Into<Option<&'t Spanned<String>>>,
        parse: impl FnOnce(&str) -> Result<T, String>,
    ) -> Option<T> {
        let text = text.into()?;
        parse(text.get_ref()).map_err(|what| self.report(text, key, &what)).ok()
    }
}

/// Rewords a serde error for configuration files. Also returns the affected key, if the message does not name
/// it.
fn reword_parser_error(mut error: toml::de::Error) -> (Option<String>, String) {
    let message = error.message().trim().replace('`', "\"").replace('\n', ", ");
    for (theirs, ours) in [
        ("unknown field ", "unknown key "),
        (SERDE_MISSING_FIELD, "missing key "),
        ("duplicate field ", "duplicate key "),
    ] {
        if let Some(rest) = message.strip_prefix(theirs) {
            let text = format!("{ours}{}", rest.replacen(", expected", "; expected", 1));
            // Show the version, because the file may have been written for an older or newer one.
            let version = env!("CARGO_PKG_VERSION");
            let is_unknown = ours.starts_with("unknown");
            let text = if is_unknown { format!("{text} (in version {version})") } else { text };
            return (None, text);
        }
    }
    // Without its input, the error shows the key path and not the source line.
    error.set_input(None);
    let shown = error.to_string();
    let key = shown.lines().find_map(|line| line.strip_prefix("in `")?.strip_suffix('`'));
    (key.map(str::to_owned), message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, serde::Deserialize)]
    struct Table {
        #[serde(rename = "count")]
        _count: u32,
    }

    #[test]
    fn a_quoted_value_is_not_taken_for_a_missing_key() {
        for (text, is_missing_key) in [("", true), ("count = 'error: missing key id'", false)] {
            let error = KeyError::within("table", toml::from_str::<Table>(text).unwrap_err());
            assert_eq!(error.is_missing_key, is_missing_key, "{}", error.message);
        }
    }
}
