//! The stored waits: of a running job for other jobs, and of a large job for room.

use std::collections::BTreeSet;

use crate::record::{CapacityMap, JobId, Parent, Timestamp, WorkerId};

/// A replica's report that the process of a job waits for other jobs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RunWait {
    pub run: Parent,
    /// Up to [`crate::limits::LOAN_AWAITED_MAX`] queued jobs that have to finish before the wait can end.
    pub awaited: Vec<JobId>,
}

/// The limits, capacity and slot of a running job, which the jobs that it waits for may use.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Loan {
    /// The waiting job. The record lasts until its run ends.
    pub lender: JobId,
    /// See [`RunWait::awaited`].
    pub awaited: Vec<JobId>,
    /// The time from which no further job starts on the loan, unless the wait is reported again.
    pub until: Timestamp,
    /// The jobs that have started on it. Some may have ended.
    pub borrowers: Vec<JobId>,
}

/// The room that is kept free for a queued job.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reservation {
    pub job: JobId,
    /// A worker that can run the job.
    pub worker: WorkerId,
    /// The part of the job's need that it has lacked on that worker. Empty while it waits for a limit.
    pub capacity: CapacityMap,
    /// The shared limits that it has found full. It reserves one slot of each.
    pub limits: BTreeSet<String>,
    pub since: Timestamp,
    /// The time at which a job in its way has run for too long.
    pub until: Timestamp,
}
