//! Decides how much output a run with a `disconnect_timeout` may buffer while the cluster is not accepting
//! output. Other runs also get a spool if their output is refused because a disk is full.
//!
//! Normally a full buffer slows the job down through its pipes. During an outage that would stop the job, so the
//! buffer grows, and when it is at its limit the oldest lines are dropped. The last lines usually say why a job failed.

use std::sync::atomic::{AtomicUsize, Ordering};

use stint_core::{Line, Stream};
use tokio::time::Instant;

use crate::limits::{
    SPOOL_AFTER, SPOOL_BYTES_MAX, SPOOL_DROP_AFTER, SPOOL_STEP_BYTES, SPOOLS_BYTES_MAX,
};

/// Bytes reserved by all spools of this process.
static RESERVED: AtomicUsize = AtomicUsize::new(0);

/// One run's share of the memory for spooled output.
#[derive(Debug)]
pub(super) struct Spool {
    /// When a batch was last taken or confirmed.
    taken_at: Instant,
    reserved: usize,
    /// The size of the unconfirmed batches, which count towards the limits too.
    pub(super) in_flight_bytes: usize,
    /// The number of lines dropped since the last batch was taken.
    dropped: u64,
}

/// The next step for an output whose normal buffer is full.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Step {
    Read,
    WaitUntil(Instant),
    /// Drop the oldest line, which the spool has counted.
    DropOldest,
}

impl Spool {
    pub(super) fn new() -> Self {
        Self { taken_at: Instant::now(), reserved: 0, in_flight_bytes: 0, dropped: 0 }
    }

    /// Decides what to do with a buffer of `bytes`.
    pub(super) fn step(&mut self, bytes: usize) -> Step {
        let stalled_for = self.taken_at.elapsed();
        if stalled_for < SPOOL_AFTER {
            Step::WaitUntil(self.taken_at + SPOOL_AFTER)
        } else if bytes + self.in_flight_bytes < self.reserved || self.grow() {
            Step::Read
        } else if stalled_for < SPOOL_DROP_AFTER {
            Step::WaitUntil(self.taken_at + SPOOL_DROP_AFTER)
        } else {
            self.dropped += 1;
            Step::DropOldest
        }
    }

    /// Records that a batch was taken, with `bytes` still buffered. Returns a note for the output if lines
    /// were dropped.
    pub(super) fn taken(&mut self, bytes: usize) -> Option<Line> {
        self.taken_at = Instant::now();
        self.shrink_to(bytes);
        let dropped = std::mem::take(&mut self.dropped);
        (dropped > 0).then(|| Line {
            stream: Stream::Note,
            text: format!("{dropped} lines were dropped while the cluster accepted no output"),
        })
    }

    /// Records that the cluster has accepted a batch, so it is not stalled.
    pub(super) fn confirmed(&mut self) {
        self.taken_at = Instant::now();
    }

    fn grow(&mut self) -> bool {
        let add = |all: usize| Some(all + SPOOL_STEP_BYTES).filter(|all| *all <= SPOOLS_BYTES_MAX);
        let has_grown = self.reserved < SPOOL_BYTES_MAX
            && RESERVED.try_update(Ordering::Relaxed, Ordering::Relaxed, add).is_ok();
        if has_grown {
            self.reserved += SPOOL_STEP_BYTES;
        }
        has_grown
    }

    fn shrink_to(&mut self, bytes: usize) {
        let freed = self.reserved.saturating_sub(bytes);
        self.reserved -= freed;
        RESERVED.fetch_sub(freed, Ordering::Relaxed);
    }
}

impl Drop for Spool {
    fn drop(&mut self) {
        self.shrink_to(0);
    }
}
