//! The length and pause state of an action's queue.

use std::sync::Arc;

use crate::record::{ActionName, Maintenance, Timestamp};

/// The pause of an action's queue.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Pause {
    /// The time at which the pause began.
    pub at: Timestamp,
    /// The user who last paused the queue, or empty if the caller was anonymous.
    pub by: String,
    /// That user's explanation.
    pub reason: String,
}

/// A summary of one action's unfinished jobs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QueueStatus {
    pub action: ActionName,
    /// Set if the queue is paused.
    pub pause: Option<Pause>,
    /// The maintenance that holds all or some of its jobs.
    pub maintenance: Option<Arc<Maintenance>>,
    /// The number of jobs that are due and unclaimed.
    pub due: usize,
    /// The number of jobs that are scheduled for later.
    pub scheduled: usize,
    /// The number of running jobs.
    pub running: usize,
    /// The scheduled time of the job that has been due the longest.
    pub oldest_due: Option<Timestamp>,
}
