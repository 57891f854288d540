//! State shared by the components of one replica.

use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use bytes::Bytes;
use openraft::async_runtime::WatchReceiver as _;
use openraft::type_config::alias::WatchReceiverOf;
use openraft::{Raft, RaftMetrics};
use parking_lot::Mutex;
use stint_core::WorkerId;
use tokio::sync::mpsc;
use tokio::time::Instant;

use crate::apply::state_machine::{Applied, StateMachine};
use crate::clock::Clock;
use crate::config::Timing;
use crate::error::Error;
use crate::failure::Failure;
use crate::limits::{RELEASE_POLL_INTERVAL, SHUTDOWN_TIMEOUT};
use crate::members::condition::Condition;
use crate::members::peer_table::PeerTable;
use crate::members::rollback::RollbackState;
use crate::peers::Peers;
use crate::raft::leader_contact::{self, LeaderContact};
use crate::raft::log_store::LogStore;
use crate::raft_types::Types;
use crate::replica::stats::Counts;
use crate::requests::memory::{Gauge, Memory};
use crate::requests::propose::Forward;
use crate::requests::read::Waiting;

/// The internals of a replica, shared by its tasks.
pub(crate) struct Inner {
    pub(crate) id: WorkerId,
    /// The cluster ID that peers exchange. A restore or repair replaces it with a new ID, the lineage, so
    /// that replicas of the old cluster are rejected.
    pub(crate) cluster: Bytes,
    /// The cluster ID from the configuration, which is the only one that a joining replica knows.
    pub(crate) configured_cluster: [u8; 16],
    pub(crate) timing: Timing,
    pub(crate) clock: Clock,
    pub(crate) raft: Raft<Types, StateMachine>,
    /// The Raft metrics. Read them through [`Self::metrics`].
    pub(crate) raft_metrics: WatchReceiverOf<Types, RaftMetrics<Types>>,
    pub(crate) log: LogStore,
    pub(crate) applied: Arc<Applied>,
    pub(crate) peers: Arc<Peers>,
    pub(crate) peer_table: PeerTable,
    /// State for detecting disk rollbacks, of this replica and of its peers.
    pub(crate) rollback: RollbackState,
    /// Whether this process bootstraps the cluster and is still waiting for its first feature level.
    pub(crate) awaits_level: AtomicBool,
    /// The time of the last contact with a leader.
    pub(crate) leader_contact: LeaderContact,
    pub(crate) queues: Queues,
    pub(crate) health: Health,
    pub(crate) failure: Failure,
}

/// Queues of requests that are batched and sent to the leader.
pub(crate) struct Queues {
    pub(crate) forwards: mpsc::Sender<Forward>,
    pub(crate) barriers: mpsc::Sender<Waiting>,
}

/// The health and counters of this replica.
pub(crate) struct Health {
    /// The condition reported to peers, except for the last log index.
    pub(crate) condition: Mutex<Condition>,
    /// The memory usage of this process.
    pub(crate) memory: Gauge,
    /// Counters for metrics.
    pub(crate) counts: Counts,
    /// Warnings from other components of this process, by topic.
    pub(crate) notices: Mutex<BTreeMap<&'static str, Vec<String>>>,
    /// When a request from another cluster was last logged.
    pub(crate) foreign_peer_logged_at: Mutex<Option<Instant>>,
}

impl Health {
    pub(crate) fn new(memory: Memory) -> Self {
        Self {
            condition: Mutex::default(),
            memory: Gauge::new(memory),
            counts: Counts::default(),
            notices: Mutex::default(),
            foreign_peer_logged_at: Mutex::default(),
        }
    }
}

impl Inner {
    /// Borrows the Raft metrics. Raft cannot publish new metrics while the guard is held, so borrowing them a
    /// second time while holding it can deadlock.
    pub(crate) fn metrics(&self) -> impl Deref<Target = RaftMetrics<Types>> {
        self.raft_metrics.borrow_watched()
    }

    /// Waits until no peer request or Raft task uses the storage. They were asked to stop, but do not report
    /// when they have, so this polls reference counts.
    pub(crate) async fn wait_until_released(this: &Arc<Self>) {
        let is_released = || {
            Arc::strong_count(this) == 1
                && Arc::strong_count(&this.applied) == 1
                && this.log.is_unshared()
        };
        let released = async {
            while !is_released() {
                tokio::time::sleep(RELEASE_POLL_INTERVAL).await;
            }
        };
        if tokio::time::timeout(SHUTDOWN_TIMEOUT, released).await.is_err() {
            tracing::warn!("a request still holds the data directory after shutdown");
        }
    }

    /// Returns the ID and peer address of the known leader, or `None` if contact with it was lost.
    pub(crate) fn leader(&self) -> Option<(u64, String)> {
        let metrics = self.metrics();
        if leader_contact::of(self, &metrics).is_some() {
            return None;
        }
        let id = metrics.current_leader?;
        let node = metrics.membership_config.membership().get_node(&id)?;
        Some((id, node.peer_address.clone()))
    }

    /// Returns whether `id` is a member according to the local log or to a peer's newer membership. A replica
    /// that was down may have to follow a leader that its own log does not list. With an empty log the
    /// initial members count, and a joining replica accepts any peer that its cluster has certified.
    pub(crate) fn is_member(&self, id: u64) -> bool {
        let (members, index) = self.members();
        if members.contains(&id) {
            return true;
        }
        if members.is_empty() {
            return self.peer_table.initial_members.is_empty()
                || self.peer_table.initial_members.contains(&id);
        }
        self.peer_table.is_reported_member(id, index)
    }

    /// Returns the member IDs of the latest local membership, and the index of its entry.
    pub(crate) fn members(&self) -> (Vec<u64>, u64) {
        let metrics = self.metrics();
        let stored = &metrics.membership_config;
        let index = stored.log_id().as_ref().map_or(0, |id| id.index);
        (stored.membership().nodes().map(|(id, _)| *id).collect(), index)
    }

    /// Returns whether the applied entries have removed replica `id` from the cluster.
    pub(crate) fn is_removed(&self, id: WorkerId) -> bool {
        let view = self.applied.read();
        let is_member = view.membership.membership().get_node(&id.get()).is_some();
        !is_member && view.state.is_removed(id)
    }

    /// Returns the ID and peer address of every other member in the latest membership.
    pub(crate) fn other_nodes(&self) -> Vec<(u64, String)> {
        let metrics = self.metrics();
        let nodes = metrics.membership_config.membership().nodes();
        let others = nodes.filter(|(id, _)| **id != self.id.get());
        others.map(|(id, node)| (*id, node.peer_address.clone())).collect()
    }

    /// Waits until this replica has applied the entry.
    pub(crate) async fn wait_applied(&self, index: u64, end: Instant) -> Result<(), Error> {
        let mut progress = self.applied.progress();
        loop {
            if progress.borrow_and_update().is_some_and(|applied| applied >= index) {
                return Ok(());
            }
            if let Some(error) = self.failure.current_error() {
                return Err(error);
            }
            let left = end.saturating_duration_since(Instant::now());
            match tokio::time::timeout(left, progress.changed()).await {
                Ok(Ok(())) => {}
                Ok(Err(_)) => return Err(Error::ShuttingDown),
                Err(_) => {
                    return Err(Error::Unknown(format!(
                        "entry {index} is committed, but this replica is behind"
                    )));
                }
            }
        }
    }
}
