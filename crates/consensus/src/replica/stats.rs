//! Replica metrics: proposals, leader changes and the log.

use stint_storage::{Counter, Distribution, LatencyHistogram};

use crate::inner::Inner;

/// The live counters.
#[derive(Debug, Default)]
pub(crate) struct Counts {
    /// The latency of proposals that got a reply or a refusal.
    pub(crate) proposals: LatencyHistogram,
    /// The number of proposals that ended in an error.
    pub(crate) proposals_failed: Counter,
    /// The number of observed leader changes.
    pub(crate) leader_changes: Counter,
}

/// A snapshot of one replica's metrics.
#[derive(Debug, Clone)]
pub struct RaftStats {
    /// The latency of this replica's proposals, until they were applied locally.
    pub proposals: Distribution,
    /// The number of this replica's proposals that failed or whose outcome is unknown.
    pub proposals_failed: u64,
    /// The number of observed leader changes.
    pub leader_changes: u64,
    /// The latency of log commits, including `fdatasync`.
    pub commits: Distribution,
    /// The index of the last entry in the checkpoint.
    pub checkpoint_index: u64,
    /// The index of the last entry purged from the log.
    pub purged_index: u64,
}

pub(crate) fn of(inner: &Inner) -> RaftStats {
    let (checkpoint_index, purged_index) = {
        let metrics = inner.metrics();
        (
            metrics.snapshot.as_ref().map_or(0, |id| id.index),
            metrics.purged.as_ref().map_or(0, |id| id.index),
        )
    };
    let Counts { proposals, proposals_failed, leader_changes } = &inner.health.counts;
    RaftStats {
        proposals: proposals.read(),
        proposals_failed: proposals_failed.read(),
        leader_changes: leader_changes.read(),
        commits: inner.log.commits(),
        checkpoint_index,
        purged_index,
    }
}
