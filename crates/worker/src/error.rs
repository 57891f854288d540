//! Errors of the worker itself. A job's failure is reported as that job's result.

use std::io;
use std::path::PathBuf;

use thiserror::Error;

/// An error that keeps the worker from starting or continuing.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum Error {
    /// The configuration is invalid.
    #[error("{0}")]
    Config(String),
    /// A system call failed.
    #[error("cannot {what} {}: {source}", path.display())]
    Io {
        /// The operation, as a verb phrase.
        what: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// The system's error.
        source: io::Error,
    },
    /// The replica has stopped, or the cluster has removed this worker.
    #[error(transparent)]
    Stopped(stint_worker_api::Error),
    /// The worker cannot hand its runs over at the moment. It keeps working.
    #[error("{0}")]
    Busy(String),
    /// The worker's runs cannot be saved for the upgraded executable, or read from the previous one.
    #[error("cannot hand the runs over: {0}")]
    Handover(io::Error),
    /// The worker panicked. Its processes have been killed.
    #[error("the worker crashed, which is a bug; see its log")]
    Crashed,
}
