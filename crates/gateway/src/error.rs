//! Startup errors. Later failures become responses.

use thiserror::Error;

/// The gateway could not be started.
#[derive(Debug, Error)]
pub enum Error {
    /// The listener could not be set up.
    #[error("the client listener cannot be used: {0}")]
    Listener(#[from] std::io::Error),
}
