//! What a worker hears.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use stint_core::{Epoch, Job, LeaseId, WorkerStatus};

use crate::Error;

/// Something that concerns one worker. It may be told twice.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum News {
    /// It may have missed something, and what it wanted is forgotten. All that it holds is told again.
    Anew {
        /// Its current or last life.
        epoch: Epoch,
        /// All leases of that life.
        leases: BTreeSet<LeaseId>,
    },
    /// What the log says of it.
    Standing(Standing),
    /// A claim would get it something. To hear that again, it has to say again what it wants.
    Offered {
        /// Its share of what waits.
        max: u32,
    },
    /// It holds a lease on this job.
    Claimed {
        /// The job.
        job: Arc<Job>,
        /// Whether the job's parameters are a notification.
        is_notification: bool,
    },
    /// The run under this lease is to end.
    Canceled(LeaseId),
    /// This lease is over.
    Lost(LeaseId),
    /// The declared actions have changed.
    Declared,
    /// The feature level has risen, so the cluster can keep more of the worker's offer.
    Upgraded,
    /// By how many minutes its clock is ahead of the cluster's.
    ClockAhead(i64),
    /// It cannot go on.
    Stopped(Error),
}

/// A worker as the log has it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Standing {
    /// Its current or last life.
    pub epoch: Epoch,
    /// Whether that goes on.
    pub status: WorkerStatus,
    /// What is left of the time to drain. No instant, since the worker's clock may be wrong.
    pub stops_in: Option<Duration>,
}
