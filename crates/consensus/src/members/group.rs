//! The handle through which a replica takes part in membership. The other files of this module add its methods.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use stint_storage::{Log, PEERS_FILE};
use tokio::time::Instant;

use crate::blocking::blocking;
use crate::config::{Addresses, Member};
use crate::error::Error;
use crate::limits::{RELEASE_POLL_INTERVAL, SHUTDOWN_TIMEOUT};
use crate::members::disks::{DiskId, Disks};
use crate::members::vote_floor::RollbackState;
use crate::peers::condition::Condition;
use crate::raft::node::Node;
use crate::requests::handle::Requests;

/// A replica as a member of its Raft group.
pub(crate) struct Group {
    pub(crate) requests: Arc<Requests>,
    /// The cluster ID from the configuration, which is the only one that a joining replica knows.
    pub(crate) configured_cluster: [u8; 16],
    /// `None` if the members' addresses never change.
    pub(crate) addresses: Option<Addresses>,
    /// The address at which a peer last reported reaching a process with this replica's ID.
    pub(crate) dialed_at: Mutex<Option<String>>,
    /// The disk IDs of this replica and its peers.
    pub(crate) disks: Disks,
    /// State for detecting disk rollbacks, of this replica and of its peers.
    pub(crate) rollback: RollbackState,
    /// When this leader first saw each learner.
    pub(crate) learners: Mutex<BTreeMap<u64, Instant>>,
    /// The condition reported to peers, except for the last log index.
    pub(crate) condition: Mutex<Condition>,
    /// When a request from another cluster was last logged.
    pub(crate) foreign_peer_logged_at: Mutex<Option<Instant>>,
}

impl Group {
    /// Loads the disk IDs and the rollback state from the log's metadata.
    pub(crate) fn new(
        requests: Requests,
        configured_cluster: [u8; 16],
        addresses: Option<Addresses>,
        log: &Log,
    ) -> Result<Self, Error> {
        // The leader may promote a learner before the lists are first compared.
        let has_lists = requests.node.applied.store().dir().join(PEERS_FILE).exists();
        *requests.node.peers.listed_voters.lock() = has_lists.then(Vec::new);
        Ok(Self {
            requests: Arc::new(requests),
            configured_cluster,
            addresses,
            dialed_at: Mutex::default(),
            disks: Disks::read(log)?,
            rollback: RollbackState::read(log)?,
            learners: Mutex::default(),
            condition: Mutex::default(),
            foreign_peer_logged_at: Mutex::default(),
        })
    }

    pub(crate) fn hold_level(&self, holds: bool) {
        *self.node().peer_table.holds_level.lock() = holds;
    }

    pub(crate) fn holds_level(&self) -> bool {
        *self.node().peer_table.holds_level.lock()
    }

    pub(crate) fn node(&self) -> &Arc<Node> {
        &self.requests.node
    }

    /// Returns the addresses to announce. There are none before admission, which a clone does not pass.
    pub(crate) fn advertised(&self) -> Option<&Member> {
        let addresses = self.addresses.as_ref().filter(|_| *self.rollback.admitted.borrow())?;
        Some(&addresses.advertised)
    }

    /// Records a peer's disk ID durably, unless one is already known.
    pub(crate) async fn record_disk(self: &Arc<Self>, peer: u64, disk: DiskId) {
        if self.disks.of(peer).is_some() {
            return;
        }
        let writing = Arc::clone(&self.disks.writing).lock_owned().await;
        let (mut members, _) = self.node().members();
        if members.is_empty() {
            members.clone_from(&self.node().peer_table.initial_members);
        }
        let group = Arc::clone(self);
        let record = move || {
            // The write continues if the caller is cancelled, so the guard stays with the write.
            let _writing = writing;
            group.disks.record(peer, disk, &members)
        };
        match blocking(record).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => tracing::warn!(%error, "cannot record a peer's disk id"),
            Err(error) => tracing::warn!(%error, "the task that records a peer's disk id failed"),
        }
    }

    /// Waits until no peer request or Raft task uses the storage. They were asked to stop, but do not report
    /// when they have, so this polls reference counts.
    pub(crate) async fn wait_until_released(this: &Arc<Self>) {
        let is_released = || {
            Arc::strong_count(this) == 1
                && Arc::strong_count(&this.requests) == 1
                && Arc::strong_count(this.node()) == 1
                && Arc::strong_count(&this.node().applied) == 1
                && this.node().log.is_unshared()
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
}
