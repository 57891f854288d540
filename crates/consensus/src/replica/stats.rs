//! Replica metrics: proposals, leader changes and the log.

use stint_storage::Distribution;

use crate::requests::handle::Requests;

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

pub(crate) fn of(requests: &Requests) -> RaftStats {
    let (checkpoint_index, purged_index) = {
        let metrics = requests.node.metrics();
        (
            metrics.snapshot.as_ref().map_or(0, |id| id.index),
            metrics.purged.as_ref().map_or(0, |id| id.index),
        )
    };
    RaftStats {
        proposals: requests.proposals.read(),
        proposals_failed: requests.proposals_failed.read(),
        leader_changes: requests.node.leader_changes.read(),
        commits: requests.node.log.commits(),
        checkpoint_index,
        purged_index,
    }
}
