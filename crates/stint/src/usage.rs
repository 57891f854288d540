//! The error for an invalid command line.

/// An invalid use of the command line, with its message.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct Usage(pub(crate) String);
