//! What the parts of one replica share.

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
use crate::codec::raft::Types;
use crate::config::Timing;
use crate::error::Error;
use crate::failure::Failure;
use crate::limits::{GOODBYE_TIMEOUT, LET_GO_LOOK};
use crate::measures::Counts;
use crate::members::condition::Condition;
use crate::members::others::Others;
use crate::members::returned::Past;
use crate::peers::Peers;
use crate::raft::log_store::LogStore;
use crate::raft::silence::{self, LeaderContact};
use crate::requests::memory::{Gauge, Memory};
use crate::requests::propose::Forward;
use crate::requests::read::Waiting;

/// One replica, as its own tasks see it.
pub(crate) struct Inner {
    pub(crate) id: WorkerId,
    /// The cluster by which peers know each other: since it was founded, or began anew.
    pub(crate) cluster: Bytes,
    /// The cluster as its configuration names it: that is all that a new replica knows.
    pub(crate) cluster_named: [u8; 16],
    pub(crate) timing: Timing,
    pub(crate) clock: Clock,
    pub(crate) raft: Raft<Types, StateMachine>,
    /// What Raft says of itself: see [`Self::metrics`].
    pub(crate) said: WatchReceiverOf<Types, RaftMetrics<Types>>,
    pub(crate) log: LogStore,
    pub(crate) applied: Arc<Applied>,
    pub(crate) peers: Arc<Peers>,
    pub(crate) others: Others,
    /// What others may have forgotten, and what this replica has.
    pub(crate) past: Past,
    /// Whether this process creates the cluster and still waits for its first feature level.
    pub(crate) awaits_level: AtomicBool,
    /// When there was a leader, for sure.
    pub(crate) leader_contact: LeaderContact,
    pub(crate) queues: Queues,
    pub(crate) health: Health,
    pub(crate) failure: Failure,
}

/// What waits to be sent to the leader, together with what comes meanwhile.
pub(crate) struct Queues {
    pub(crate) forwards: mpsc::Sender<Forward>,
    pub(crate) barriers: mpsc::Sender<Waiting>,
}

/// How this replica is.
pub(crate) struct Health {
    /// What others are told of it, but for where its log ends.
    pub(crate) condition: Mutex<Condition>,
    /// How much memory it has taken.
    pub(crate) memory: Gauge,
    /// What it counts while it works.
    pub(crate) counts: Counts,
    /// What others in this process have to say of it, by topic.
    pub(crate) notices: Mutex<BTreeMap<&'static str, Vec<String>>>,
    /// When it was last told that a replica of another cluster speaks to this one.
    pub(crate) stranger_told: Mutex<Option<Instant>>,
}

impl Health {
    pub(crate) fn new(memory: Memory) -> Self {
        Self {
            condition: Mutex::default(),
            memory: Gauge::new(memory),
            counts: Counts::default(),
            notices: Mutex::default(),
            stranger_told: Mutex::default(),
        }
    }
}

impl Inner {
    /// What Raft says of itself. Raft waits, if it wants to say more, until this is dropped; and whoever asks
    /// again meanwhile waits for ever.
    pub(crate) fn metrics(&self) -> impl Deref<Target = RaftMetrics<Types>> {
        self.said.borrow_watched()
    }

    /// Waits until no call of a peer and no task of Raft uses the disk any more: they have been
    /// told to end, but nobody says when each of them has.
    pub(crate) async fn wait_until_let_go(this: &Arc<Self>) {
        let is_alone = || {
            Arc::strong_count(this) == 1
                && Arc::strong_count(&this.applied) == 1
                && this.log.is_unshared()
        };
        let alone = async {
            while !is_alone() {
                tokio::time::sleep(LET_GO_LOOK).await;
            }
        };
        if tokio::time::timeout(GOODBYE_TIMEOUT, alone).await.is_err() {
            tracing::warn!("the data directory is still in use by a call that does not end");
        }
    }

    /// The leader as far as this replica knows, and where its peers reach it; none if it has been
    /// silent for long.
    pub(crate) fn leader(&self) -> Option<(u64, String)> {
        let metrics = self.metrics();
        if silence::of(self, &metrics).is_some() {
            return None;
        }
        let id = metrics.current_leader?;
        let node = metrics.membership_config.membership().get_node(&id)?;
        Some((id, node.peer_address.clone()))
    }

    /// Whether the log names this replica, as far as it is here, or a member has said so. An empty
    /// log names nobody yet: the founders are, and one that joins takes whoever its cluster has
    /// certified. A replica that was away may have to follow a leader that it has never
    /// heard of.
    pub(crate) fn is_member(&self, id: u64) -> bool {
        let (members, index) = self.members();
        if members.contains(&id) {
            return true;
        }
        if members.is_empty() {
            return self.others.founders.is_empty() || self.others.founders.contains(&id);
        }
        self.others.have_named(id, index)
    }

    /// The ids of all members, and the entry that says so; the latest that this replica has.
    pub(crate) fn members(&self) -> (Vec<u64>, u64) {
        let metrics = self.metrics();
        let stored = &metrics.membership_config;
        let index = stored.log_id().as_ref().map_or(0, |id| id.index);
        (stored.membership().nodes().map(|(id, _)| *id).collect(), index)
    }

    /// Whether the cluster has removed this replica, by the entries that are applied here.
    pub(crate) fn is_removed(&self, id: WorkerId) -> bool {
        let view = self.applied.read();
        let is_member = view.membership.membership().get_node(&id.get()).is_some();
        !is_member && view.state.is_removed(id)
    }

    /// All other members by the latest membership, and where they are reached.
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
            if let Some(error) = self.failure.seen() {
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
