//! All that a worker knows of its cluster: it proposes as itself, hears what concerns it, and asks about its
//! own jobs.
//!
//! It does not say how: in a replica that is a call, elsewhere a stream, and `stint-dispatch` has both. Start
//! at [`Link`].
#![deny(missing_docs)]

mod news;
mod reach;

use std::sync::Arc;
use std::time::Duration;

use thiserror::Error;
use tokio::sync::mpsc;

pub use news::{News, Standing};
pub use reach::{Background, Call, Catalog, Compacted, Host, Listed, Reach, Removed, Want};

/// The cluster, as one worker reaches it.
pub type Cluster = Arc<dyn Reach>;

/// Both directions between one worker and its cluster.
pub struct Link {
    /// What the worker says and asks.
    pub cluster: Cluster,
    /// What it hears, in the order of the log.
    pub news: mpsc::Receiver<News>,
}

/// A renewal waits for others for this part of its lease,
const RENEWAL_WAIT_PART: u32 = 20;

/// and at most for so long.
const RENEWAL_WAIT_MAX: Duration = Duration::from_millis(500);

/// How long a replica keeps a machine's renewal back, so that others ride in the same entry.
pub fn renewal_wait(lease: Duration) -> Duration {
    (lease / RENEWAL_WAIT_PART).min(RENEWAL_WAIT_MAX)
}

/// There is no answer. A refusal of the log is not here: it is one.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum Error {
    /// It may or may not have been carried out; a later try may succeed. All others are final.
    #[error("{0}")]
    Unavailable(String),
    /// The replica that the worker is part of has stopped.
    #[error("the worker's replica has stopped")]
    ReplicaStopped,
    /// An administrator has revoked the worker.
    #[error("this worker was revoked; to join again it needs a new invitation")]
    Revoked,
    /// The cluster has no worker of this identity.
    #[error(
        "the cluster does not know this worker: it was revoked, or was gone for so long that it was \
         forgotten; to join again it needs a new invitation"
    )]
    Forgotten,
    /// The cluster does not take its invitation, version or certificate, or is another cluster.
    #[error("{0}")]
    Refused(String),
}

impl Error {
    /// Remote workers receive errors as text, so this prefix is part of their protocol.
    const DISK_FULL: &str = "the disk is full: ";

    /// Creates the error for a command that a replica refused because its disk is full.
    pub fn disk_full(detail: &str) -> Self {
        Self::Unavailable(format!("{}{detail}", Self::DISK_FULL))
    }

    /// Returns whether this is a [`disk_full`](Self::disk_full) error.
    pub fn is_disk_full(&self) -> bool {
        matches!(self, Self::Unavailable(text) if text.starts_with(Self::DISK_FULL))
    }
}
