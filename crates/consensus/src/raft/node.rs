//! The lowest layer of a running replica: Raft, the applied state and the peer connections.
//!
//! `Requests` adds proposals and reads to a `Node`, and `Group` adds membership to both. Each task holds the
//! lowest of the three that it needs.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use openraft::async_runtime::WatchReceiver as _;
use openraft::type_config::alias::WatchReceiverOf;
use openraft::{Raft, RaftMetrics};
use parking_lot::Mutex;
use stint_core::{MemberRole, WorkerId};
use stint_proto::peer::v1::AppendEntriesRequest;
use stint_storage::Counter;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::apply::applied::Applied;
use crate::apply::missing_output;
use crate::apply::state_machine::StateMachine;
use crate::blocking::blocking;
use crate::clock::Clock;
use crate::config::{Member, Timing};
use crate::error::Error;
use crate::failure::Failure;
use crate::peers::Peers;
use crate::peers::table::PeerTable;
use crate::peers::warning::Notices;
use crate::raft::borrowed::Borrowed;
use crate::raft::leader_contact::{LeaderContact, LeaderOutage};
use crate::raft::leader_streams::LeaderStreams;
use crate::raft::log_store::LogStore;
use crate::raft_types::{LogId, Types, Vote, vote_of};
use crate::secret_keys::SecretKeys;

/// The status topic for warnings about disk corruption.
const DAMAGE: &str = "damage";

/// The part of the Raft state that background tasks wait for. Raft's own metrics change with every message.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Role {
    pub(crate) is_leader: bool,
    pub(crate) leader: Option<u64>,
    pub(crate) term: u64,
    /// The entry with the latest membership.
    pub(crate) membership: Option<LogId>,
}

/// A replica's Raft instance, with its storage and connections.
pub(crate) struct Node {
    pub(crate) id: WorkerId,
    /// The cluster ID that peers exchange. A restore or repair replaces it with a new ID, the lineage, so
    /// that replicas of the old cluster are rejected.
    pub(crate) cluster: Bytes,
    pub(crate) timing: Timing,
    pub(crate) clock: Clock,
    pub(crate) raft: Raft<Types, StateMachine>,
    /// The Raft metrics. Read them through [`Self::metrics`].
    pub(crate) raft_metrics: WatchReceiverOf<Types, RaftMetrics<Types>>,
    pub(crate) role: watch::Sender<Role>,
    pub(crate) log: LogStore,
    pub(crate) applied: Arc<Applied>,
    pub(crate) peers: Arc<Peers>,
    pub(crate) peer_table: PeerTable,
    pub(crate) secret_keys: Arc<SecretKeys>,
    /// The time of the last contact with a leader.
    pub(crate) leader_contact: LeaderContact,
    pub(crate) leader_streams: LeaderStreams,
    /// The number of observed leader changes.
    pub(crate) leader_changes: Counter,
    /// Warnings from other components of this process, by topic.
    pub(crate) notices: Mutex<Notices>,
    pub(crate) failure: Failure,
}

impl Node {
    /// Borrows the Raft metrics. Raft cannot publish new metrics while the guard is held, so borrowing them a
    /// second time while holding it can deadlock. A debug build panics instead.
    pub(crate) fn metrics(&self) -> impl Deref<Target = RaftMetrics<Types>> {
        Borrowed::new(|| self.raft_metrics.borrow_watched())
    }

    pub(crate) fn is_leader(&self) -> bool {
        self.metrics().state.is_leader()
    }

    /// Returns the current vote, or `None` if Raft has stopped. The metrics have only the last durable one.
    pub(crate) async fn vote(&self) -> Option<Vote> {
        self.raft.with_raft_state(|state| *state.vote_ref()).await.ok()
    }

    /// Returns the ID and peer address of the known leader, or `None` if contact with it was lost.
    pub(crate) fn leader(&self) -> Option<(u64, String)> {
        let metrics = self.metrics();
        if self.outage_in(&metrics).is_some() {
            return None;
        }
        let id = metrics.current_leader?;
        let node = metrics.membership_config.membership().get_node(&id)?;
        Some((id, self.peers.routes.resolve(id, &node.peer_address)))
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
            let changed = self.leader_contact.unless_cut_off(progress.changed());
            match self.failure.interrupt(tokio::time::timeout(left, changed)).await? {
                Ok(Some(Ok(()))) => {}
                Ok(Some(Err(_))) => return Err(Error::ShuttingDown),
                Ok(None) | Err(_) => {
                    return Err(Error::Unknown(format!(
                        "entry {index} is committed, but this replica is behind"
                    )));
                }
            }
        }
    }

    /// Returns the current leader outage, if any. During one, requests should not wait for a leader.
    pub(crate) fn leader_outage(&self) -> Option<LeaderOutage> {
        let metrics = self.metrics();
        self.outage_in(&metrics)
    }

    /// Returns the time without contact with a leader or, on the leader, with a majority.
    pub(crate) fn quiet_for(&self) -> Duration {
        self.leader_contact.quiet_for(self.id.get(), &self.metrics())
    }

    /// Returns how long a committed entry has been waiting to be applied, if this replica does not keep up.
    pub(crate) fn behind_for(&self) -> Option<Duration> {
        let applied = self.metrics().last_applied.map_or(0, |id| id.index);
        self.leader_contact.lag.behind_for(applied)
    }

    /// Records a message from the current leader. It counts even if a full or hung disk rejects its entries.
    pub(crate) fn record_contact(&self, message: &AppendEntriesRequest) {
        let (term, applied) = {
            let metrics = self.metrics();
            (metrics.current_term, metrics.last_applied.map_or(0, |id| id.index))
        };
        let is_current = |vote: Vote| vote.committed && vote.leader_id.term >= term;
        if message.vote.as_ref().map(vote_of).is_some_and(is_current) {
            self.leader_contact.record();
            let committed = message.leader_commit.as_ref().map_or(0, |id| id.index);
            self.leader_contact.lag.record(committed, applied);
        }
    }

    /// Fails if a request could only time out: during a leader outage, or while this replica is that far behind.
    pub(crate) fn check_can_serve(&self) -> Result<(), Error> {
        if let Some(outage) = self.leader_outage() {
            return Err(Error::NoLeader(outage.to_string()));
        }
        match self.behind_for().filter(|lag| *lag >= self.timing.request) {
            Some(lag) => Err(Error::Unavailable(format!(
                "this replica is {} s behind its leader; ask another replica",
                lag.as_secs()
            ))),
            None => Ok(()),
        }
    }

    /// Like [`Self::leader_outage`], for a caller that has already borrowed the metrics.
    pub(crate) fn outage_in(&self, metrics: &RaftMetrics<Types>) -> Option<LeaderOutage> {
        self.leader_contact.outage(self.id.get(), &self.timing, metrics)
    }

    /// Converts a storage read error. Corruption adds a status warning and is reported as unavailable, so
    /// that the client tries a replica with intact data.
    fn unreadable(&self, error: &stint_storage::Error) -> Error {
        if !error.is_damage() {
            return Error::Aborted(error.to_string());
        }
        let message = crate::failure::damage::describe(error, self.id);
        tracing::error!("{message}");
        let mut notices = self.notices.lock();
        notices.insert(DAMAGE, vec![message.clone()]);
        Error::Unavailable(format!("{message}. Ask another replica"))
    }

    /// Runs a storage read on the blocking thread pool.
    pub(crate) async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> Result<T, stint_storage::Error> + Send + 'static,
    ) -> Result<T, Error> {
        let done = blocking(work).await;
        done.map_err(|_| Error::ShuttingDown)?.map_err(|error| self.unreadable(&error))
    }

    /// Flushes applied entries to history, for a caller that reads only history. Does nothing on a full disk.
    pub(crate) async fn flush_history(&self) -> Result<(), Error> {
        let applied = Arc::clone(&self.applied);
        let write = move || match applied.flushed() {
            Ok(_) | Err(stint_storage::Error::DiskFull { .. }) => Ok(()),
            Err(error) => Err(error),
        };
        self.blocking(write).await
    }

    /// Flushes history at shutdown. Anything that cannot be written is still in the log.
    pub(crate) async fn flush_on_shutdown(&self) {
        if let Err(error) = self.flush_history().await {
            tracing::debug!(%error, "cannot flush finished jobs to history");
        }
    }

    pub(crate) fn lacks_output(&self) -> bool {
        missing_output::is_set(&self.applied.store().log).unwrap_or(true)
    }

    pub(crate) fn lacks_secret_key(&self) -> bool {
        let id = self.applied.read().state.secret_key().map(|record| record.id);
        id.is_some_and(|id| self.secret_keys.get(id).is_none())
    }

    /// Returns the members that do not vote and should have this role, with their peer addresses. It must not be called
    /// while the metrics are borrowed.
    pub(crate) fn learners_as(&self, wanted: MemberRole) -> BTreeMap<u64, String> {
        let learners = self.nodes().into_iter().filter(|(_, (_, is_voter))| !is_voter);
        let learners = learners.map(|(id, (member, _))| (id, member.peer_address));
        learners.filter(|(id, _)| self.desired_role(*id) == wanted).collect()
    }

    /// Returns a learner's role. Until an upgraded cluster has recorded it, any learner in a cluster with lists may be a
    /// standby, and this host's own list is no evidence.
    fn desired_role(&self, id: u64) -> MemberRole {
        let recorded = WorkerId::new(id).and_then(|id| self.applied.read().state.member_role(id));
        let may_vote = self.peers.listed_voters.lock().as_ref().is_none_or(|it| it.contains(&id));
        recorded.unwrap_or(if may_vote { MemberRole::Voter } else { MemberRole::Standby })
    }

    /// Returns all members, each with whether it is a voter.
    pub(crate) fn nodes(&self) -> BTreeMap<u64, (Member, bool)> {
        let metrics = self.metrics();
        let membership = metrics.membership_config.membership();
        let voters: BTreeSet<u64> = membership.voter_ids().collect();
        membership.nodes().map(|(id, node)| (*id, (node.clone(), voters.contains(id)))).collect()
    }
}
