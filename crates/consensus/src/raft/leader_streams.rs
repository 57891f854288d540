//! Counts the open heartbeat and replication streams from each leader, and notes when one has fallen silent.
//!
//! A leader keeps them open even while it is idle, slow or paused. Its kernel closes them when it dies.

use std::collections::BTreeMap;

use tokio::sync::watch;
use tokio::time::Instant;

use crate::raft_types::LeaderId;

/// The number of open streams of each leader that has any.
type Counts = BTreeMap<LeaderId, usize>;

/// The inbound streams of one replica.
#[derive(Default)]
pub(crate) struct LeaderStreams {
    counts: watch::Sender<Counts>,
    /// The last term whose leader left a probe unanswered, and when.
    silence: watch::Sender<Option<(u64, Instant)>>,
}

impl LeaderStreams {
    /// Counts a stream until the returned guard is dropped.
    pub(crate) fn open(&self, leader: LeaderId) -> OpenLeaderStream {
        self.counts.send_if_modified(|counts| {
            *counts.entry(leader).or_default() += 1;
            false
        });
        OpenLeaderStream { counts: self.counts.clone(), leader }
    }

    pub(crate) fn has_any(&self, leader: LeaderId) -> bool {
        self.counts.borrow().contains_key(&leader)
    }

    pub(crate) fn record_silence(&self, term: u64) {
        self.silence.send_replace(Some((term, Instant::now())));
        self.counts.send_modify(|_| {});
    }

    pub(crate) fn silent_since(&self, term: u64) -> Option<Instant> {
        self.silence.borrow().filter(|(of, _)| *of == term).map(|(_, since)| since)
    }

    /// Waits until the leader of this term has left a probe unanswered.
    pub(crate) async fn silence(&self, term: u64) {
        drop(self.silence.subscribe().wait_for(|it| it.is_some_and(|(of, _)| of == term)).await);
    }

    /// Returns a receiver that is notified when the last stream of a leader ends, or when it falls silent.
    pub(crate) fn subscribe(&self) -> watch::Receiver<Counts> {
        self.counts.subscribe()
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
