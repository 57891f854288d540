//! Retention settings and the command for history compaction.
//!
//! History is not part of the state, so a compaction entry lists each job to remove. Every replica then
//! removes the same jobs, wherever it starts replaying its log. The state machine only checks that the
//! retention settings are unchanged, and that the proposer still holds the lease of its compaction job.

use crate::record::{Epoch, JobId, LeaseId, Settings, Span, Timeout, Timestamp, WorkerId};

/// The built-in action whose jobs compact the history.
pub const COMPACTION_ACTION: &str = "onlinegc_joblogs";

/// The limits that compaction enforces on history.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Retention {
    /// The most jobs to keep. `None` means no limit.
    pub to_keep: Option<u64>,
    /// How long to keep a job after it ends. `None` means forever.
    pub max_age: Option<Span>,
}

impl Retention {
    /// Checks whether a job that ended at `ended_at` exceeds the maximum age at `now`.
    pub fn is_too_old(&self, ended_at: Timestamp, now: Timestamp) -> bool {
        self.max_age.is_some_and(|age| ended_at.plus(age) < now)
    }
}

impl Settings {
    /// Returns the retention limits, or `None` if compaction is disabled.
    pub fn retention(&self) -> Option<Retention> {
        self.job_history_compaction_enabled.then(|| Retention {
            to_keep: self.job_history_to_keep,
            max_age: self.job_history_max_age.as_ref().map(Timeout::span),
        })
    }
}

/// One batch of removals by a compaction job.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Compaction {
    /// The worker that runs the compaction job.
    pub worker: WorkerId,
    pub epoch: Epoch,
    /// The compaction job.
    pub job: JobId,
    pub lease: LeaseId,
    /// The retention limits that were used to select `jobs`.
    pub by: Retention,
    /// Finished jobs and tombstones of deleted jobs, at most [`crate::limits::COMPACTED_PER_ENTRY_MAX`].
    pub jobs: Vec<JobId>,
}
