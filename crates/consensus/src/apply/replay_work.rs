//! Estimates the replay that a restart would need, and decides when a checkpoint is worth its cost.
//!
//! The number of entries says little, because one entry can submit 10,000 jobs. A checkpoint writes the whole state,
//! so a fixed threshold would make the cost of a job grow with the length of the queue.

use std::sync::atomic::{AtomicU64, Ordering};

use stint_core::{Event, State};

use crate::limits::history::{
    CHECKPOINT_BYTES_PER_WORK, ENTRY_BYTES_PER_WORK, ENTRY_WORK_MIN, WORK_PER_RECORD,
};

/// The work of applying entries, in events.
#[derive(Default)]
pub(super) struct ReplayWork {
    total: AtomicU64,
    /// The part of `total` that the last checkpoint covers.
    checkpointed: AtomicU64,
    /// The size of that checkpoint, if this process wrote it.
    checkpoint_bytes: AtomicU64,
}

impl ReplayWork {
    /// Counts applied entries, by their events and their total size.
    pub(super) fn add<'a>(&self, entries: impl Iterator<Item = &'a [Event]>, bytes: usize) {
        let of_entry = |events: &[Event]| ENTRY_WORK_MIN.max(events.iter().map(work_of).sum());
        let work = wide(entries.map(of_entry).sum()) + wide(bytes) / ENTRY_BYTES_PER_WORK;
        self.total.fetch_add(work, Ordering::Relaxed);
    }

    /// Returns the work since startup.
    pub(super) fn total(&self) -> u64 {
        self.total.load(Ordering::Relaxed)
    }

    /// Records a checkpoint of `bytes` that covers an earlier [`Self::total`].
    pub(super) fn record_checkpoint(&self, total: u64, bytes: usize) {
        self.checkpointed.store(total, Ordering::Relaxed);
        self.checkpoint_bytes.store(wide(bytes), Ordering::Relaxed);
    }

    /// Returns the work since the last checkpoint.
    pub(super) fn pending(&self) -> u64 {
        self.total().saturating_sub(self.checkpointed.load(Ordering::Relaxed))
    }

    /// Returns the pending work that justifies a checkpoint of `state`, given that of an empty state. The checkpoint
    /// must save `payoff` times its own work.
    pub(super) fn threshold(&self, state: &State, base: u64, payoff: u64) -> u64 {
        let by_count = wide(state.jobs().len() + state.crons().len());
        let by_size = self.checkpoint_bytes.load(Ordering::Relaxed) / CHECKPOINT_BYTES_PER_WORK;
        base.saturating_add(payoff * by_count.max(by_size))
    }
}

fn work_of(event: &Event) -> usize {
    if let Event::Compacted(jobs) | Event::Redated { jobs, .. } = event {
        return jobs.len() * WORK_PER_RECORD;
    }
    if matches!(
        event,
        Event::Deleted(_) | Event::Retried { .. } | Event::Superseded { .. } | Event::Dismissed(_)
    ) {
        WORK_PER_RECORD
    } else {
        1
    }
}

fn wide(count: usize) -> u64 {
    u64::try_from(count).unwrap_or(u64::MAX)
}
