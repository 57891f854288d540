//! An error in a file, with its line and column.

use std::fmt;

use crate::error::KeyError;
use crate::unknown_key::with_suggestion;

/// An error in a file, with a position that a user can find in an editor.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Problem {
    /// The file name, or empty for unnamed text.
    pub file: String,
    /// The line number from 1, or 0 if the error concerns the whole file.
    pub line: usize,
    /// The column in characters, from 1.
    pub column: usize,
    /// The key, the error and how to fix it.
    pub message: String,
}

impl Problem {
    /// Creates a problem that concerns the whole file.
    pub(crate) fn of_file(file: &str, message: impl Into<String>) -> Self {
        Self { file: file.to_owned(), line: 0, column: 0, message: message.into() }
    }

    pub(crate) fn new(file: &str, text: &str, err: KeyError) -> Self {
        let before = text.get(..err.place.start).unwrap_or(text);
        let line = before.matches('\n').count() + 1;
        let column = before.rsplit('\n').next().map_or(0, |text| text.chars().count()) + 1;
        Self { file: file.to_owned(), line, column, message: with_suggestion(err.message) }
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { file, line, column, message } = self;
        if !file.is_empty() {
            write!(f, "{file}:")?;
        }
        if *line > 0 {
            write!(f, "{line}:{column}:")?;
        }
        let gap = if file.is_empty() && *line == 0 { "" } else { " " };
        write!(f, "{gap}{message}")
    }
}
