//! The interface between a worker and its cluster. A worker proposes commands under its own ID, receives the
//! updates that concern it, and queries its own jobs.
//!
//! The transport is a direct call inside a replica and a stream elsewhere; `stint-dispatch` implements both.
//! Start at [`Link`].
#![deny(missing_docs)]

mod client;
mod update;

use std::sync::Arc;
use std::time::Duration;

use thiserror::Error;
use tokio::sync::mpsc;

pub use client::{
    ActionCatalog, ActionCatalogEntry, Call, ClusterClient, Compacted, Host, InputPage,
    NotificationContext, Removed, Want,
};
pub use update::{Update, WorkerState, parent_key};

/// A worker's handle to its cluster.
pub type Cluster = Arc<dyn ClusterClient>;

/// A worker's two-way connection to its cluster.
pub struct Link {
    /// The handle for proposals and queries.
    pub cluster: Cluster,
    /// The updates for this worker, in log order.
    pub updates: mpsc::Receiver<Update>,
}

/// A renewal is delayed by at most the lease duration divided by this value.
const RENEWAL_WAIT_DIVISOR: u32 = 20;

/// The maximum delay of a renewal.
const RENEWAL_WAIT_MAX: Duration = Duration::from_millis(500);

/// Returns how long a replica delays a remote worker's renewal to batch it with others.
pub fn renewal_wait(lease: Duration) -> Duration {
    (lease / RENEWAL_WAIT_DIVISOR).min(RENEWAL_WAIT_MAX)
}

/// The call failed. A rejected command is a `Refusal`, not an error.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum Error {
    /// The call may or may not have taken effect, and a retry may succeed.
    #[error("{0}")]
    Unavailable(String),
    /// A replica refused the command because its disk is full. A retry succeeds once space is freed.
    #[error("the disk is full: {0}")]
    DiskFull(String),
    /// The replica that hosts this worker has stopped.
    #[error("the worker's replica has stopped")]
    ReplicaStopped,
    /// An administrator has revoked the worker.
    #[error("this worker was revoked; to join again it needs a new invitation")]
    Revoked,
    /// The cluster has no worker with this identity.
    #[error(
        "the cluster does not know this worker: it was revoked, or was forgotten after a long \
         absence; to join again it needs a new invitation"
    )]
    Forgotten,
    /// The cluster rejected the worker's invitation, version or certificate, or is a different cluster.
    #[error("{0}")]
    Refused(String),
}

impl Error {
    /// Returns whether a retry may succeed.
    pub const fn is_transient(&self) -> bool {
        matches!(self, Self::Unavailable(_) | Self::DiskFull(_))
    }
}
