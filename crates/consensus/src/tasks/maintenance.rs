//! Disk maintenance: transfers leadership away from a full or slow disk, triggers checkpoints and purges the
//! log.

use std::sync::Arc;

use stint_failpoint::failpoint;
use stint_storage::Usage;
use tokio::time::Instant;

use crate::config::LogRetention;
use crate::error::Error;
use crate::limits::history::CHECKPOINT_PAYOFF;
use crate::limits::{
    APPEND_TIMEOUT_FACTOR, DISK_LOW_BYTES, DISK_LOW_PERCENT, DISK_SLOW, FULL_HANDOVER_INTERVAL,
    MAINTENANCE_INTERVAL,
};
use crate::raft::node::Node;
use crate::requests::handle::Requests;
use crate::tasks::purge::Purge;

/// Runs until it is aborted.
pub(crate) async fn run(requests: Arc<Requests>, retention: LogRetention) {
    let mut interval = tokio::time::interval(MAINTENANCE_INTERVAL);
    interval.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    let mut purge = Purge::new(retention);
    let mut handed_over: Option<Instant> = None;
    let mut disks = DiskComparison::default();
    let mut checkpointed = Instant::now();
    loop {
        interval.tick().await;
        requests.node.peers.outgoing.expire();
        requests.node.peers.incoming.expire();
        let is_recent = handed_over.is_some_and(|at| at.elapsed() < FULL_HANDOVER_INTERVAL);
        let is_full = matches!(requests.check_disk_space(), Err(Error::DiskFull(_)));
        if let Some(slow) = slow_disk_warning(&requests.node)
            && !is_recent
        {
            tracing::warn!(slow, "log writes are stalled");
        }
        let is_slowest = disks.is_next_leader_faster(&requests.node);
        // A successor with space has no reason to pass leadership back.
        let may_transfer = !is_recent || is_full && requests.node.next_leader_has_space();
        if may_transfer && requests.node.is_leader() && (is_full || is_slowest) {
            tracing::warn!(is_full, "transferring leadership: the disk is full or slow");
            requests.node.hand_over().await;
            handed_over = Some(Instant::now());
        }
        // Tests force a checkpoint with this failpoint instead of writing enough data.
        let is_wanted = failpoint!("consensus::upkeep::checkpoint").is_err();
        let is_old = checkpointed.elapsed() >= retention.checkpoint_interval;
        let payoff = if is_old { 1 } else { CHECKPOINT_PAYOFF };
        if is_wanted
            || requests.node.applied.is_checkpoint_due(retention.checkpoint_work, payoff)
            || requests.node.applied.bytes_since_checkpoint() >= retention.checkpoint_bytes
        {
            checkpointed = Instant::now();
            if let Err(error) = requests.node.raft.trigger().snapshot().await {
                tracing::debug!(%error, "cannot trigger a checkpoint: Raft has stopped");
            }
        }
        purge.run_once(&requests.node).await;
    }
}

/// Compares the leader's disk with the next leader's. Replicas may share a disk or be under the same load. A transfer
/// then does harm, because the election needs syncs too.
#[derive(Default)]
struct DiskComparison {
    /// The end of the log at the previous check, if this replica was the leader.
    previous_end: Option<u64>,
    /// When the next leader last lacked an entry of the previous check.
    lagged_at: Option<Instant>,
    /// The end of the log one check before this disk was found to be slow. Newer entries may still be in transit.
    slow_at: Option<u64>,
}

impl DiskComparison {
    /// Returns whether this disk is slow and the next leader's is not, or this one hangs and the other still writes.
    /// Call it every [`MAINTENANCE_INTERVAL`].
    fn is_next_leader_faster(&mut self, node: &Node) -> bool {
        let end = if node.is_leader() { node.metrics().last_log_index } else { None };
        let previous_end = end.and(std::mem::replace(&mut self.previous_end, end));
        if previous_end.is_some_and(|index| !node.next_leader_has(index)) {
            self.lagged_at = Some(Instant::now());
        }
        let wait = node.log.longest_wait();
        let hung_after = node.timing.election_max * APPEND_TIMEOUT_FACTOR;
        self.slow_at = self.slow_at.or(previous_end).filter(|_| wait >= DISK_SLOW);
        let has_kept_up = self.lagged_at.is_none_or(|at| at.elapsed() >= hung_after);
        (has_kept_up || wait >= hung_after)
            && self.slow_at.is_some_and(|index| node.next_leader_has(index))
    }
}

/// Returns a warning if the disk is hung or very slow.
pub(crate) fn slow_disk_warning(node: &Node) -> Option<String> {
    let waits = node.log.longest_wait();
    let dir = node.applied.store().dir().display();
    (waits >= DISK_SLOW).then(|| {
        format!(
            "{dir}: a write has been pending for {} s; the disk hangs or is overloaded. If this persists, \
             stop this replica: the others continue without it",
            waits.as_secs()
        )
    })
}

/// Returns a warning if the disk is nearly full.
pub(crate) fn low_space_warning(node: &Node, disk: Usage) -> Option<String> {
    let Usage { free_bytes, total_bytes, .. } = disk;
    let is_short = free_bytes < DISK_LOW_BYTES && free_bytes / DISK_LOW_PERCENT < total_bytes / 100;
    is_short.then(|| {
        let dir = node.applied.store().dir().display();
        format!(
            "{dir}: the disk is nearly full: {} MiB of {} MiB are free. Free some space: below {} MiB, \
             new work is refused",
            free_bytes >> 20,
            total_bytes >> 20,
            stint_storage::NEW_WORK_FREE_BYTES >> 20
        )
    })
}
