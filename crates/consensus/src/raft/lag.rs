//! Measures how long a follower takes to apply what its leader has committed.
//!
//! It times one commit index at a time, and takes the newest when that one is applied.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::limits::CATCH_UP_TIMEOUT;

/// The lag of this replica. It has none before the first message of a leader.
#[derive(Default)]
pub(crate) struct Lag(Mutex<Option<Target>>);

struct Target {
    index: u64,
    since: Instant,
    /// The highest commit index so far. Messages that were queued behind entries have older ones.
    newest: u64,
    /// Whether the previous target took too long, or there was none.
    was_late: bool,
}

impl Lag {
    /// Records the commit index in a leader's message, and the index that this replica has applied.
    pub(super) fn record(&self, committed: u64, applied: u64) {
        let (mut target, since) = (self.0.lock(), Instant::now());
        let first = Target { index: committed, since, newest: committed, was_late: true };
        let target = target.get_or_insert(first);
        let newest = target.newest.max(committed);
        target.newest = newest;
        if applied >= target.index {
            let was_late = target.since.elapsed() >= CATCH_UP_TIMEOUT;
            *target = Target { index: newest, since, newest, was_late };
        }
    }

    /// Returns how long a committed entry has been waiting, if this replica does not keep up.
    pub(super) fn behind_for(&self, applied: u64) -> Option<Duration> {
        let target = self.0.lock();
        let target = target.as_ref().filter(|target| applied < target.index)?;
        let waited = target.since.elapsed();
        (target.was_late || waited >= CATCH_UP_TIMEOUT).then_some(waited)
    }
}
