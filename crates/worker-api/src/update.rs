//! The updates that a worker receives from its cluster.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use stint_core::{Epoch, Job, LeaseId, WorkerStatus};

use crate::Error;

/// An update for one worker. It may be delivered more than once.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Update {
    /// The worker may have missed updates, and its request for an offer was dropped. All its claims are sent
    /// again.
    Resync {
        /// The worker's current or last epoch.
        epoch: Epoch,
        /// All leases of that epoch.
        leases: BTreeSet<LeaseId>,
    },
    /// The worker's status according to the log.
    WorkerState(WorkerState),
    /// At least one job is available for this worker to claim. The worker must ask again for the next offer.
    Offered {
        /// The worker's share of the waiting jobs.
        max: u32,
        /// Whether the offer is for exempt jobs.
        is_exempt: bool,
    },
    /// The worker holds a lease on this job.
    Claimed {
        /// The job.
        job: Arc<Job>,
        /// Whether the job's parameters are a notification.
        is_notification: bool,
        /// Whether more jobs of its action are due. This is only a hint.
        has_backlog: bool,
        /// Whether the job is under a rate, so that a late start must be reported.
        has_rate: bool,
        /// The [`parent_key`] of each ancestor that has submitted children, or is a workflow run and no step, outermost first.
        parents: Vec<String>,
    },
    /// The run under this lease must be canceled.
    Canceled(LeaseId),
    /// This lease has ended.
    Lost(LeaseId),
    /// The declared actions, or the stored secrets that they can use, have changed.
    Declared,
    /// The number of minutes that the worker's clock is ahead of cluster time.
    ClockAhead(i64),
    /// The worker cannot continue.
    Stopped(Error),
}

/// A worker's status according to the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct WorkerState {
    /// The worker's current or last epoch.
    pub epoch: Epoch,
    /// The status of that epoch.
    pub status: WorkerStatus,
    /// The remaining drain time. This is a duration because the worker's clock may be wrong.
    pub stops_in: Option<Duration>,
}

/// Returns the key under which the results of an action's children are kept. `set` is empty if no set declares the action.
pub fn parent_key(identity: &str, set: &str, team: Option<&str>) -> String {
    format!("{identity}\0{set}\0{}", team.unwrap_or_default())
}
