//! Errors that end `stint top`.

use std::io;

use thiserror::Error;

/// The view cannot be shown.
#[derive(Debug, Error)]
pub enum Error {
    /// Standard input or output is not a terminal.
    #[error(
        "standard input and output must be a terminal; use `stint top --once` to print a \
         snapshot as text"
    )]
    NoTerminal,
    /// The cluster is unreachable or refused the request.
    #[error(transparent)]
    Cluster(#[from] stint_client::Error),
    /// A terminal operation failed.
    #[error("terminal error: {0}")]
    Terminal(#[from] io::Error),
}
