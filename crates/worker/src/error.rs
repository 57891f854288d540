//! What can go wrong with the worker itself; what goes wrong with a job is the job's result.

use std::io;
use std::path::PathBuf;

use thiserror::Error;

/// The worker cannot start, or cannot go on.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum Error {
    /// A configuration that the worker cannot work by.
    #[error("{0}")]
    Config(String),
    /// The operating system refused what the worker needs for itself.
    #[error("cannot {what} {}: {source}", path.display())]
    Io {
        /// What was to be done, as a verb phrase.
        what: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// Why it was refused.
        source: io::Error,
    },
    /// Its replica has stopped, or its cluster does not have it any more.
    #[error(transparent)]
    Stopped(stint_work::Error),
    /// The worker cannot hand its runs over at the moment. It keeps working.
    #[error("{0}")]
    Busy(String),
    /// The worker's runs cannot be saved for the next program, or read from the previous one.
    #[error("cannot hand the runs over: {0}")]
    Handover(io::Error),
    /// A bug of the worker ended it; its processes have been killed.
    #[error("the worker ended unexpectedly, which is a bug; its log says more")]
    Crashed,
}
