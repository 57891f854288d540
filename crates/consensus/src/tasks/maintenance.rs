//! Disk maintenance: transfers leadership away from a full or slow disk, triggers checkpoints and purges the
//! log.

use std::sync::Arc;

use stint_failpoint::failpoint;
use stint_storage::Usage;
use tokio::time::Instant;

use crate::config::LogRetention;
use crate::error::Error;
use crate::limits::{
    DISK_LOW_BYTES, DISK_LOW_PERCENT, DISK_SLOW, FULL_HANDOVER_INTERVAL, MAINTENANCE_INTERVAL,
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
    // The end of the log when the disk was first found to be slow.
    let mut slow_at: Option<Option<u64>> = None;
    loop {
        interval.tick().await;
        requests.node.peers.outgoing.expire();
        requests.node.peers.incoming.expire();
        let is_recent = handed_over.is_some_and(|at| at.elapsed() < FULL_HANDOVER_INTERVAL);
        let is_full = matches!(requests.check_disk_space(), Err(Error::DiskFull(_)));
        let is_slow = slow_disk_warning(&requests.node);
        if let Some(slow) = &is_slow
            && !is_recent
        {
            tracing::warn!(slow, "log writes are stalled");
        }
        // A transfer helps only if the next leader's disk is faster. Replicas may share a disk or be under
        // the same load.
        slow_at =
            is_slow.map(|_| slow_at.unwrap_or_else(|| requests.node.metrics().last_log_index));
        let is_slowest = slow_at.is_some_and(|index| requests.node.next_leader_has(index));
        if !is_recent && requests.node.raft.is_leader() && (is_full || is_slowest) {
            tracing::warn!(is_full, "transferring leadership: the disk is full or slow");
            requests.node.hand_over().await;
            handed_over = Some(Instant::now());
        }
        // Tests force a checkpoint with this failpoint instead of writing enough data.
        let is_wanted = failpoint!("consensus::upkeep::checkpoint").is_err();
        if (is_wanted
            || requests.node.applied.is_checkpoint_due(retention.checkpoint_work)
            || requests.node.applied.bytes_since_checkpoint() >= retention.checkpoint_bytes)
            && let Err(error) = requests.node.raft.trigger().snapshot().await
        {
            tracing::debug!(%error, "cannot trigger a checkpoint: Raft has stopped");
        }
        purge.run_once(&requests.node).await;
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
