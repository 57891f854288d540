//! Streams snapshots between replicas, frame by frame and from disk to disk.
//!
//! A snapshot can be gigabytes, so an interrupted transfer is resumed. The sender keeps its read transaction
//! and the frames that may have been lost in transit, and the receiver keeps what it has written. The
//! transfer restarts from scratch if either side has expired that state, or if a newer snapshot exists.

pub(crate) mod incoming;
pub(crate) mod outgoing;
pub(crate) mod retention;

use stint_codec::{DecodeError, level_of_header};
use stint_core::Level;
use stint_storage::{Received, StateStore};

/// The snapshot handle that openraft passes around. Neither variant holds the data in memory.
pub(crate) enum SnapshotData {
    /// This replica's last checkpoint and history, opened when the transfer starts.
    Stored(StateStore),
    /// A fully received and verified snapshot that is ready to install.
    Received(Box<Received>),
}

#[cfg(test)]
mod tests;

/// Returns the feature level that a data directory needs for a snapshot, whose history can be ahead of its checkpoint.
pub(crate) fn level_of(received: &Received) -> Result<Level, DecodeError> {
    Ok(level_of_header(&received.checkpoint().header)?.max(Level::FLOOR))
}
