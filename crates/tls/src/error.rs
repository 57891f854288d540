//! Errors in certificate and key files.

use std::path::PathBuf;

use thiserror::Error;

/// A certificate or key file cannot be used.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum Error {
    /// A file cannot be read.
    #[error("{}: cannot be read: {reason}", file.display())]
    Unreadable {
        /// The file.
        file: PathBuf,
        /// The operating system's error.
        reason: String,
    },
    /// A file has invalid contents or permissions.
    #[error("{}: {reason}", file.display())]
    Unusable {
        /// The file.
        file: PathBuf,
        /// The problem, and how to fix it.
        reason: String,
    },
    /// A key or certificate cannot be generated.
    #[error("cannot generate a certificate: {0}")]
    Generation(String),
}

impl From<rcgen::Error> for Error {
    fn from(error: rcgen::Error) -> Self {
        Self::Generation(error.to_string())
    }
}
