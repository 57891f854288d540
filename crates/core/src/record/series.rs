//! A series: the jobs that a worker holds in one slot, and runs one after another.

use crate::record::{CapacityMap, Job, LeaseId, Span};

/// A leased job's place in its series.
#[derive(Debug, Clone, Copy, PartialEq, Eq, GetSize)]
pub struct SeriesPlace {
    /// The lease of the first job, which identifies the series.
    pub first: LeaseId,
    /// Whether the job counts against limits and capacity for the whole series. That is the one with the oldest lease.
    pub has_slot: bool,
    /// Whether the log has yet to show that the job's turn has come.
    pub is_prefetched: bool,
}

impl SeriesPlace {
    /// The length of the longest series. Four such series fill a claim.
    pub const JOBS_MAX: u32 = 64;

    /// The shortest queue from which series form without `prefetch`. For fewer jobs, they would save little.
    pub const QUEUE_MIN: usize = 32;

    /// A worker with this many leases gets no prefetched jobs, which bounds its record and its queue of updates.
    pub const WORKER_LEASES_MAX: usize = 1_024;

    /// How long a worker holds a job without starting it. This bounds the delay that a slow job causes for the rest
    /// of its series, and that a series causes for more urgent jobs, a pause or a drain.
    pub const HOLD_MAX: Span = Span::from_ms(1_000);
}

impl Job {
    /// Checks whether the job has a lease, but no sign of a process, because it is behind others in its series.
    pub fn is_prefetched(&self) -> bool {
        self.extra().series.is_some_and(|place| place.is_prefetched) && !self.has_used_lease()
    }

    /// Checks whether the first attempt has left output, progress or a token in the log.
    pub(crate) fn has_used_lease(&self) -> bool {
        let extra = self.extra();
        extra.line_count > 0
            || extra.progress.is_some()
            || extra.token.is_some()
            || extra.children.total > 0
    }

    /// Checks whether another job of its series counts against limits and capacity in its place.
    pub(crate) fn shares_slot(&self) -> bool {
        self.extra().series.is_some_and(|place| !place.has_slot)
    }

    /// Returns the capacity that a leased job holds on its worker.
    pub(crate) fn held_capacity(&self) -> CapacityMap {
        if self.shares_slot() { CapacityMap::default() } else { self.need() }
    }
}
