//! Errors from reading text.

use std::io;

use thiserror::Error;

use crate::limits::TEXT_BYTES_MAX;

/// An error from reading a file or request body as text.
#[derive(Debug, Error)]
pub enum Error {
    #[error("cannot be read: {0}")]
    Unreadable(#[from] io::Error),
    /// The input exceeds the size limit.
    #[error("larger than the limit of {} MiB for a text file", TEXT_BYTES_MAX >> 20)]
    TooLarge,
    #[error("invalid PEM: {0}")]
    Pem(String),
    /// The content is invalid at this position.
    #[error("line {line}: {reason}")]
    Malformed {
        /// The line number, from 1.
        line: usize,
        /// The column in characters, from 1.
        column: usize,
        /// The error and how to fix it.
        reason: String,
    },
}

impl Error {
    /// Creates an error at the position just after `text`.
    pub(crate) fn after(text: &str, reason: impl Into<String>) -> Self {
        let line = text.matches('\n').count() + 1;
        let column = text.rsplit('\n').next().map_or(0, |line| line.chars().count()) + 1;
        Self::Malformed { line, column, reason: reason.into() }
    }
}
