//! Counts the open heartbeat and replication streams from each leader.
//!
//! A leader keeps them open even while it is idle, slow or paused. Its kernel closes them when it dies.

use std::collections::BTreeMap;

use tokio::sync::watch;

use crate::raft_types::LeaderId;

/// The number of open streams of each leader that has any.
type Counts = BTreeMap<LeaderId, usize>;

/// The inbound streams of one replica.
#[derive(Default)]
pub(crate) struct LeaderStreams(watch::Sender<Counts>);

impl LeaderStreams {
    /// Counts a stream until the returned guard is dropped.
    pub(crate) fn open(&self, leader: LeaderId) -> OpenLeaderStream {
        self.0.send_if_modified(|counts| {
            *counts.entry(leader).or_default() += 1;
            false
        });
        OpenLeaderStream { counts: self.0.clone(), leader }
    }

    pub(crate) fn has_any(&self, leader: LeaderId) -> bool {
        self.0.borrow().contains_key(&leader)
    }

    /// Returns a receiver that is notified when the last stream of a leader ends.
    pub(crate) fn subscribe(&self) -> watch::Receiver<Counts> {
        self.0.subscribe()
    }
}

/// The guard of one counted stream.
pub(crate) struct OpenLeaderStream {
    counts: watch::Sender<Counts>,
    leader: LeaderId,
}

impl Drop for OpenLeaderStream {
    fn drop(&mut self) {
        self.counts.send_if_modified(|counts| {
            counts.entry(self.leader).and_modify(|count| *count -= 1);
            counts.retain(|_, count| *count > 0);
            !counts.contains_key(&self.leader)
        });
    }
}
