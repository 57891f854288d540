//! The errors of proposals, reads and recovery tools.

use std::fmt::Display;

use stint_codec::{DecodeError, too_new};
use stint_core::{Level, WorkerId};
use thiserror::Error;

/// A failed operation. A command that the state machine rejects is a `Refusal`, not an error.
#[derive(Debug, Clone, Error)]
pub enum Error {
    /// No leader was found in time. Nothing was proposed, and a retry may succeed.
    #[error("no leader: {0}; try again, or check `stint cluster status`")]
    NoLeader(String),
    /// The proposal may or may not be in the log.
    #[error("outcome unknown: {0}; the request may or may not have been applied")]
    Unknown(String),
    /// The leader cannot accept proposals now and nothing was proposed, or this replica is too far behind to
    /// serve a read.
    #[error("{0}")]
    Unavailable(String),
    /// The disk is full. Writes are rejected until space is freed.
    #[error("the disk is full: {0}")]
    DiskFull(String),
    /// A replica is nearly out of memory. New work is rejected until jobs finish.
    #[error("memory is nearly exhausted: {0}")]
    MemoryFull(String),
    /// The events at the requested index are no longer retained.
    #[error(
        "events from index {wanted} are no longer available, the oldest is at index {oldest}; \
         read the current state, then watch from its index"
    )]
    Compacted {
        /// The requested index.
        wanted: u64,
        /// The first index from which all events are retained.
        oldest: u64,
    },
    /// The backup or data directory cannot be restored or repaired. Nothing was changed.
    #[error("{0}")]
    Invalid(String),
    /// A storage error during startup, or in a tool that works on a stopped replica.
    #[error(transparent)]
    Storage(#[from] stint_storage::Error),
    /// The cluster has no such replica.
    #[error("replica {0}: no such member of this cluster")]
    NoSuchMember(WorkerId),
    /// The membership change was rejected.
    #[error("{0}")]
    MembershipRefused(String),
    /// A stored secret cannot be decrypted, and a retry will not change that.
    #[error("{0}")]
    SecretUnreadable(String),
    /// Only a member that does not answer may have the key of the stored secrets. A retry can succeed.
    #[error(
        "no reachable replica has the key of the stored secrets; start or remove replica {0:012x}"
    )]
    SecretKeyUnreachable(u64),
    /// The command needs a feature level that the cluster has not reached. Nothing was proposed.
    #[error("this needs feature level {needs}, but the cluster has {has}; {}", level_advice(*is_held))]
    LevelTooLow {
        /// The required feature level.
        needs: Level,
        /// The cluster's feature level.
        has: Level,
        /// Whether a replica holds the level, so that waiting does not help.
        is_held: bool,
    },
    /// The data directory or the cluster has a feature level that this version does not support. The replica
    /// refuses to start, or stops.
    #[error("{what}: {}", too_new(*.level))]
    TooOld {
        /// The file, directory or entry that needs the level.
        what: String,
        /// The unsupported feature level.
        level: Level,
    },
    /// This replica was removed from the cluster, and stops.
    #[error(
        "replica {0} was removed from the cluster; its data directory can be deleted. A new replica \
         needs a new id and a new data directory"
    )]
    Removed(WorkerId),
    /// This replica is stopping.
    #[error("this replica is shutting down; ask another one")]
    ShuttingDown,
    /// This replica's disk or Raft task has failed, and the replica stops.
    #[error("this replica has failed: {0}; see its log for details")]
    Failed(String),
    /// An operation has failed on this replica, which keeps running.
    #[error("{0}")]
    Aborted(String),
}

impl Error {
    /// Turns the error of a replica that has stopped, which promises that nothing has changed, into an unknown outcome.
    pub(crate) fn unknown_if_stopped(self, progress: &str) -> Self {
        let has_stopped = matches!(
            self,
            Self::Failed(_)
                | Self::Aborted(_)
                | Self::Removed(_)
                | Self::TooOld { .. }
                | Self::ShuttingDown
        );
        if has_stopped { Self::Unknown(format!("{progress}, but {self}")) } else { self }
    }

    pub(crate) fn failed(cause: impl Display) -> Self {
        Self::Aborted(cause.to_string())
    }

    /// Returns the failure to read or write a value that is stored with the log.
    pub(crate) fn log_failed(cause: impl Display) -> Self {
        Self::Aborted(format!("the log: {cause}"))
    }
}

impl From<DecodeError> for Error {
    fn from(error: DecodeError) -> Self {
        if let DecodeError::TooNew { what, level } = error {
            return Self::TooOld { what: what.to_owned(), level };
        }
        Self::Invalid(format!("cannot decode the data on disk: {error}"))
    }
}

const fn level_advice(is_held: bool) -> &'static str {
    if is_held {
        "it stays there until cluster.hold_level is removed from every replica"
    } else {
        "the level rises automatically once all replicas run a version that supports it, and `stint cluster status` \
         shows which do not"
    }
}
