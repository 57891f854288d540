//! An error with a byte range, before it is resolved to a line and column.

use std::ops::Range;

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
        let (key, message) = reword_parser_error(error);
        let message = match key {
            Some(key) => format!("{path}.{key}: {message}"),
            None => format!("{path}: {message}"),
        };
        let is_missing_key = message.contains(": missing key ");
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

/// Rewords a serde error for configuration files. Also returns the affected key, if the message does not name
/// it.
fn reword_parser_error(mut error: toml::de::Error) -> (Option<String>, String) {
    let message = error.message().trim().replace('`', "\"").replace('\n', ", ");
    for (theirs, ours) in [
        ("unknown field ", "unknown key "),
        ("missing field ", "missing key "),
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
