//! Graceful leadership transfer.

use openraft::async_runtime::WatchReceiver as _;
use stint_failpoint::failpoint;
use tokio::time::MissedTickBehavior;

use crate::limits::HANDOVER_TIMEOUT;
use crate::raft::node::Node;

impl Node {
    /// Transfers leadership to the most up-to-date voter, and waits for it with a timeout. Does nothing on a
    /// follower.
    pub(crate) async fn hand_over(&self) {
        if !self.is_leader() {
            return;
        }
        if let Some(next) = self.next_leader() {
            self.hand_over_to(next).await;
        }
    }

    /// Transfers leadership to `next`. Returns the new leader, which may be a different replica, or `None` on
    /// failure or timeout.
    pub(crate) async fn hand_over_to(&self, next: u64) -> Option<u64> {
        let us = self.id.get();
        failpoint!("consensus::members::hand_over").ok()?;
        let mut metrics = self.raft.metrics();
        // openraft sends the transfer once, and gives up after `election_min` if the message is lost or `next` is
        // still syncing its log. The leader accepts no more writes by then, so repeat it.
        let mut repeats = tokio::time::interval(self.timing.election_min.min(HANDOVER_TIMEOUT / 4));
        repeats.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let handed_over = async {
            loop {
                let leader = metrics.borrow_watched().current_leader;
                if leader.is_some_and(|leader| leader != us) {
                    return leader;
                }
                tokio::select! {
                    biased;
                    _ = repeats.tick() => self.raft.trigger().transfer_leader(next).await.ok()?,
                    changed = metrics.changed() => changed.ok()?,
                }
            }
        };
        let leader = tokio::time::timeout(HANDOVER_TIMEOUT, handed_over).await;
        if leader.is_err() {
            tracing::warn!(
                "leadership transfer timed out; the other replicas will hold an election"
            );
        }
        leader.ok().flatten()
    }

    /// Returns whether the voter that would lead next has synced the log up to this index.
    pub(crate) fn next_leader_has(&self, index: u64) -> bool {
        let Some(next) = self.next_leader() else { return false };
        let metrics = self.metrics();
        let matched = metrics.replication.as_ref().and_then(|all| all.get(&next)?.as_ref());
        matched.is_some_and(|id| id.index >= index)
    }

    /// Returns whether the voter that would lead next has last reported enough disk space for new work.
    pub(crate) fn next_leader_has_space(&self) -> bool {
        let disk = self.next_leader().and_then(|id| self.peer_table.report(id)?.condition?.disk);
        disk.is_some_and(|(free, _)| free >= stint_storage::NEW_WORK_FREE_BYTES)
    }

    /// Returns the other voter with the highest matched index.
    fn next_leader(&self) -> Option<u64> {
        let us = self.id.get();
        let metrics = self.metrics();
        let is_voter = |id: u64| {
            id != us && metrics.membership_config.membership().voter_ids().any(|voter| voter == id)
        };
        let progress = metrics.replication.as_ref()?;
        let others = progress.iter().filter(|(id, _)| is_voter(**id));
        let most = others.max_by_key(|(_, matched)| matched.as_ref().map(|id| id.index));
        most.map(|(id, _)| *id)
    }
}
