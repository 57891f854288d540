//! The errors for an invalid command line or configuration.

use std::path::PathBuf;

/// An invalid use of the command line, with its message.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct Usage(pub String);

/// A configuration error with its location.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ConfigError {
    /// The file cannot be read.
    #[error("{}: cannot be read: {reason}", file.display())]
    Unreadable {
        file: PathBuf,
        /// The operating system's error.
        reason: String,
    },
    /// The file contains an invalid value.
    #[error("{}:{line}:{column}: {message}", file.display())]
    Invalid {
        file: PathBuf,
        /// Counted from 1.
        line: usize,
        /// Counted from 1, in characters.
        column: usize,
        /// The problem and how to fix it.
        message: String,
    },
    /// An environment variable or `--set` flag is invalid.
    #[error("{origin}: {message}")]
    Override {
        /// The variable or flag.
        origin: String,
        /// The problem and how to fix it.
        message: String,
    },
}
