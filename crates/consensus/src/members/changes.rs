//! Online membership changes, which the leader performs one step at a time.
//!
//! A new member joins as a learner. A removal is first recorded in the state, which bans the ID forever and denies its
//! worker a lease, and is then applied to the Raft membership. `reconcile.rs` completes both.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use openraft::errors::{ChangeMembershipError, ClientWriteError, RaftError};
use openraft::{ChangeMembers, Instant as _};
use stint_codec::Origin;
use stint_core::{Command, MembersChange, WorkerId};
use stint_failpoint::failpoint;
use stint_proto::peer::v1 as pb;
use stint_proto::peer::v1::change_members_request::Change as WireChange;
use tokio::time::Instant;

use crate::config::Member;
use crate::error::Error;
use crate::limits::{
    CHANGE_TIMEOUT, LEADER_RETRY_DELAY, MEMBER_BYTES, MEMBERSHIP_BYTES_MAX, REMOVED_GRACE,
};
use crate::members::group::Group;
use crate::members::poll::PeerStatus;
use crate::members::{authority, secret_keys};
use crate::peers::Lane;
use crate::peers::table::Report;

/// The outcome of a membership change.
#[derive(Debug)]
pub(crate) enum ChangeOutcome {
    Done,
    /// This replica is not, or is no longer, the leader.
    NotLeader,
    NoSuchMember,
    /// The change was rejected for this reason.
    Refused(String),
    Unknown(String),
}

impl Group {
    /// Removes a replica on behalf of a client. The replica may be down. Its ID is never reused.
    pub(crate) async fn remove(&self, origin: &Origin, replica: WorkerId) -> Result<(), Error> {
        secret_keys::hand_over(&self.requests, replica.get()).await;
        self.change(&WireChange::MayRemove(replica.get()), replica).await?;
        // A replica can learn of its own removal at any step, because the others commit the entries without it.
        match (self.commit_removal(origin, replica).await, self.node().failure.current_error()) {
            (_, Some(Error::Removed(id))) if id == replica => Ok(()),
            (outcome, _) => outcome,
        }
    }

    /// Transfers leadership on behalf of a client. The entry is only the audit record, so it comes last.
    pub(crate) async fn transfer_leader(
        &self,
        origin: &Origin,
        replica: WorkerId,
    ) -> Result<(), Error> {
        if !self.node().members().0.contains(&replica.get()) {
            return Err(Error::NoSuchMember(replica));
        }
        let transfer = async {
            self.change(&WireChange::Lead(replica.get()), replica).await?;
            self.commit_change(origin, MembersChange::Lead { replica }).await
        };
        transfer.await.map_err(|error| error.unknown_if_stopped("the leader may have changed"))
    }

    /// Commits a client's membership request to the log.
    pub(super) async fn commit_change(
        &self,
        origin: &Origin,
        change: MembersChange,
    ) -> Result<(), Error> {
        let answer =
            self.requests.propose(Command::Members(Box::new(change)), Some(origin)).await?;
        answer.map(drop).map_err(|refusal| Error::MembershipRefused(refusal.to_string()))
    }

    /// Commits a removal and performs it. Once committed, it may take effect even if this replica stops.
    async fn commit_removal(&self, origin: &Origin, replica: WorkerId) -> Result<(), Error> {
        self.commit_change(origin, MembersChange::Remove { replica }).await?;
        match self.change(&WireChange::Remove(replica.get()), replica).await {
            // The leader completes the removal once enough replicas answer.
            Err(Error::MembershipRefused(reason)) => {
                Err(Error::Unknown(format!("the request is committed, but {reason}")))
            }
            other => other.map_err(|error| error.unknown_if_stopped("the request is committed")),
        }
    }

    /// Asks the current leader to perform a membership change, and retries until the timeout.
    pub(crate) async fn change(&self, change: &WireChange, replica: WorkerId) -> Result<(), Error> {
        let end = Instant::now() + CHANGE_TIMEOUT;
        loop {
            if let Some(error) = self.node().failure.current_error() {
                return Err(error);
            }
            let left = end.saturating_duration_since(Instant::now());
            let attempt = tokio::time::timeout(left, self.change_once(change));
            let reason = match self.node().failure.interrupt(attempt).await? {
                Ok(ChangeOutcome::Done) => return Ok(()),
                Ok(ChangeOutcome::NoSuchMember) => return Err(Error::NoSuchMember(replica)),
                Ok(ChangeOutcome::Refused(reason)) => return Err(Error::MembershipRefused(reason)),
                Ok(ChangeOutcome::NotLeader) => "no leader is known".to_owned(),
                Ok(ChangeOutcome::Unknown(reason)) => reason,
                Err(_) => "the request timed out".to_owned(),
            };
            if Instant::now() + LEADER_RETRY_DELAY >= end {
                return Err(Error::Unknown(format!("membership change: {reason}")));
            }
            tokio::time::sleep(LEADER_RETRY_DELAY).await;
        }
    }

    async fn change_once(&self, change: &WireChange) -> ChangeOutcome {
        if self.node().is_leader() {
            return self.change_as_leader(change).await;
        }
        let Some((leader, address)) = self.node().leader() else { return ChangeOutcome::NotLeader };
        if leader == self.node().id.get() {
            return ChangeOutcome::NotLeader;
        }
        let Ok(mut client) = self.node().peers.client(leader, &address, Lane::Request) else {
            return ChangeOutcome::NotLeader;
        };
        let request = pb::ChangeMembersRequest {
            cluster: self.node().cluster.to_vec(),
            change: Some(change.clone()),
        };
        match client.change_members(request).await {
            Ok(answer) => of_wire(answer.into_inner()),
            Err(status) => ChangeOutcome::Unknown(status.to_string()),
        }
    }

    /// Performs a membership change if this replica is the leader.
    pub(crate) async fn change_as_leader(&self, change: &WireChange) -> ChangeOutcome {
        if !self.node().is_leader() {
            return ChangeOutcome::NotLeader;
        }
        match change {
            WireChange::Add(new) => self.add_as_leader(new.clone()).await,
            WireChange::MayRemove(replica) => self.may_remove_as_leader(*replica).await,
            WireChange::Remove(replica) => self.remove_as_leader(*replica).await,
            WireChange::Lead(replica) => self.transfer_as_leader(*replica).await,
        }
    }

    async fn add_as_leader(&self, new: pb::NewMember) -> ChangeOutcome {
        let pb::NewMember { replica, node } = new;
        let Some(node) = node else {
            return ChangeOutcome::Refused("the new member has no address".to_owned());
        };
        let node = Member::from(node);
        let known = self.node().nodes();
        match known.get(&replica) {
            Some((previous, _)) if *previous == node => return ChangeOutcome::Done,
            Some(_) => {
                return ChangeOutcome::Refused(format!(
                    "replica {replica:012x} is already a member with different addresses"
                ));
            }
            None => {}
        }
        let is_taken = |(other, (previous, _)): (&u64, &(Member, bool))| {
            let same = if previous.peer_address == node.peer_address {
                &previous.peer_address
            } else if previous.client_address == node.client_address {
                &previous.client_address
            } else {
                return None;
            };
            Some(format!("address {same} is used by replica {other:012x}; remove it first"))
        };
        if let Some(reason) = known.iter().find_map(is_taken) {
            return ChangeOutcome::Refused(reason);
        }
        let all = known.values().map(|(member, _)| member).chain([&node]);
        if let Err(reason) = check_size(all) {
            return ChangeOutcome::Refused(reason);
        }
        if let Err(reason) = failpoint!("consensus::members::add") {
            return ChangeOutcome::Unknown(reason.to_string());
        }
        self.write(ChangeMembers::AddNodes(BTreeMap::from([(replica, node)]))).await
    }

    /// Checks that `replica` can be removed without losing the quorum. If it is this leader, leadership is
    /// transferred first.
    async fn may_remove_as_leader(&self, replica: u64) -> ChangeOutcome {
        if let Some(refusal) = self.check_removable(replica) {
            return refusal;
        }
        if replica == self.node().id.get() {
            self.node().hand_over().await;
            return ChangeOutcome::NotLeader;
        }
        ChangeOutcome::Done
    }

    /// Returns the reason why `replica` cannot be removed, if any.
    fn check_removable(&self, replica: u64) -> Option<ChangeOutcome> {
        let nodes = self.node().nodes();
        let Some((_, is_voter)) = nodes.get(&replica) else {
            let id = WorkerId::new(replica)?;
            let state = &self.node().applied.read().state;
            if state.is_removed(id) {
                return None;
            }
            let is_left_behind = state.worker(id).is_some_and(|it| it.remote.is_none());
            return Some(if is_left_behind {
                ChangeOutcome::Refused(format!(
                    "replica {id} left with a restore or repair, and its worker is dropped once it has no runs. If its \
                     host is off, run: stint worker confirm-off {id}"
                ))
            } else {
                ChangeOutcome::NoSuchMember
            });
        };
        if !is_voter {
            return None;
        }
        let left: Vec<u64> = nodes
            .iter()
            .filter(|(id, (_, is_voter))| *is_voter && **id != replica)
            .map(|(id, _)| *id)
            .collect();
        if left.is_empty() {
            let reason = format!("replica {replica:012x} is the last voter");
            return Some(ChangeOutcome::Refused(reason));
        }
        let unresponsive: Vec<_> = left.iter().filter(|id| !self.is_responsive(**id)).collect();
        if 2 * (left.len() - unresponsive.len()) > left.len() {
            return None;
        }
        let unresponsive: Vec<_> = unresponsive.iter().map(|id| format!("{id:012x}")).collect();
        Some(self.refuse_unreachable(format!(
            "removing replica {replica:012x} would lose the quorum: it leaves {} voters, of which {} \
             cannot be reached. Remove or restart those first",
            left.len(),
            unresponsive.join(", ")
        )))
    }

    pub(super) async fn remove_as_leader(&self, replica: u64) -> ChangeOutcome {
        let nodes = self.node().nodes();
        let Some((_, is_voter)) = nodes.get(&replica) else { return ChangeOutcome::Done };
        if let Some(refusal) = self.check_removable(replica) {
            return refusal;
        }
        if replica == self.node().id.get() {
            self.node().hand_over().await;
            return ChangeOutcome::NotLeader;
        }
        if let Err(reason) = failpoint!("consensus::members::remove") {
            return ChangeOutcome::Unknown(reason.to_string());
        }
        // The removed replica has the key of a managed peer authority, and could go on signing with it.
        if let Err(reason) =
            authority::rotate(&self.requests, stint_tls::Rotation::Without(replica)).await
        {
            return ChangeOutcome::Unknown(reason);
        }
        let ids = BTreeSet::from([replica]);
        let change = if *is_voter {
            ChangeMembers::RemoveVoters(ids)
        } else {
            ChangeMembers::RemoveNodes(ids)
        };
        self.write(change).await
    }

    async fn transfer_as_leader(&self, replica: u64) -> ChangeOutcome {
        if replica == self.node().id.get() {
            return ChangeOutcome::Done;
        }
        let nodes = self.node().nodes();
        let Some((_, is_voter)) = nodes.get(&replica) else { return ChangeOutcome::NoSuchMember };
        if !is_voter {
            let reason =
                format!("replica {replica:012x} is not a voter yet; wait until it has caught up");
            return ChangeOutcome::Refused(reason);
        }
        if !self.is_responsive(replica) {
            return self.refuse_unreachable(format!("replica {replica:012x} cannot be reached"));
        }
        if self.node().hand_over_to(replica).await == Some(replica) {
            return ChangeOutcome::Done;
        }
        // A different replica may have won the election. The caller retries with the new leader.
        ChangeOutcome::Unknown(format!("replica {replica:012x} did not take over"))
    }

    /// Commits a Raft membership change. Other entries may be interleaved between its two entries.
    pub(super) async fn write(&self, change: ChangeMembers<u64, Member>) -> ChangeOutcome {
        match self.node().raft.change_membership(change, false).await {
            Ok(_) => ChangeOutcome::Done,
            Err(RaftError::APIError(ClientWriteError::ForwardToLeader(_))) => {
                ChangeOutcome::NotLeader
            }
            Err(RaftError::APIError(ClientWriteError::ChangeMembershipError(error))) => {
                let is_transient = matches!(
                    error,
                    ChangeMembershipError::InProgress(_)
                        | ChangeMembershipError::UncommittedLeaderLog(_)
                );
                if is_transient {
                    return ChangeOutcome::Unknown("another change is in progress".to_owned());
                }
                ChangeOutcome::Refused(error.to_string())
            }
            Err(other) => ChangeOutcome::Unknown(other.to_string()),
        }
    }

    /// Returns whether `replica` has recently acknowledged a heartbeat from this leader.
    pub(super) fn is_responsive(&self, replica: u64) -> bool {
        if replica == self.node().id.get() {
            return true;
        }
        let metrics = self.node().metrics();
        let last_ack = metrics.heartbeat.as_ref().and_then(|known| known.get(&replica));
        last_ack.is_some_and(|at| at.as_ref().is_some_and(|at| at.elapsed() < self.silence_max()))
    }

    /// Returns how long a replica may be silent before it counts as unreachable.
    fn silence_max(&self) -> Duration {
        2 * self.node().timing.election_max
    }

    /// Refuses a change because a replica does not answer. A new leader has not waited long enough to know that,
    /// and lets the caller retry.
    fn refuse_unreachable(&self, reason: String) -> ChangeOutcome {
        let (role, term) = (*self.node().role.borrow(), self.node().metrics().current_term);
        // The election counts as the last contact, and is recorded before the role changes.
        let has_waited = role.is_leader
            && role.term == term
            && self.node().leader_contact.elapsed().is_none_or(|led| led >= self.silence_max());
        if has_waited { ChangeOutcome::Refused(reason) } else { ChangeOutcome::Unknown(reason) }
    }
}

/// Checks that a membership with these members can be stored.
pub(super) fn check_size<'a>(all: impl Iterator<Item = &'a Member>) -> Result<(), String> {
    let sizes = all.map(|it| MEMBER_BYTES + it.peer_address.len() + it.client_address.len());
    if sizes.sum::<usize>() > MEMBERSHIP_BYTES_MAX {
        return Err(format!(
            "the addresses of all replicas would exceed {MEMBERSHIP_BYTES_MAX} bytes; use shorter ones"
        ));
    }
    Ok(())
}

/// Returns a warning if the number of voters is even.
pub fn even_voters_warning(voters: usize) -> Option<String> {
    (voters.is_multiple_of(2) && voters > 0).then(|| {
        format!(
            "{voters} replicas vote: losing {} stops the cluster, just as with {} voters; add or \
             remove one",
            voters / 2,
            voters - 1
        )
    })
}

/// Processes the membership information in a peer's status.
pub(crate) fn handle_status(group: &Arc<Group>, answer: &PeerStatus) {
    if answer.is_removed {
        let group = Arc::clone(group);
        // This leads to a shutdown that stops the calling task, so it must not be awaited here.
        drop(tokio::spawn(async move { stop_as_removed(&group).await }));
    }
    let (build, condition) = (answer.build.clone(), answer.condition.clone());
    let broken = answer.links.iter().flat_map(|it| &it.broken).copied().collect();
    let report =
        Report { build, condition, broken, round_trip: answer.round_trip, at: Instant::now() };
    group.node().peer_table.record(answer.peer, report, answer.membership_index, &answer.members);
}

/// Stops this replica because it was removed from the cluster.
pub(super) async fn stop_as_removed(group: &Group) {
    tokio::time::sleep(REMOVED_GRACE).await;
    group.node().failure.record(Error::Removed(group.node().id));
}

pub(crate) fn to_wire(outcome: ChangeOutcome) -> pb::change_members_response::Result {
    use pb::change_members_response::Result as Wire;
    match outcome {
        ChangeOutcome::Done => Wire::Done(true),
        ChangeOutcome::NotLeader => Wire::NotLeader(true),
        ChangeOutcome::NoSuchMember => Wire::NoSuchMember(true),
        ChangeOutcome::Refused(reason) => Wire::Refused(reason),
        ChangeOutcome::Unknown(reason) => Wire::Unknown(reason),
    }
}

fn of_wire(answer: pb::ChangeMembersResponse) -> ChangeOutcome {
    use pb::change_members_response::Result as Wire;
    match answer.result {
        Some(Wire::Done(_)) => ChangeOutcome::Done,
        Some(Wire::NotLeader(_)) => ChangeOutcome::NotLeader,
        Some(Wire::NoSuchMember(_)) => ChangeOutcome::NoSuchMember,
        Some(Wire::Refused(reason)) => ChangeOutcome::Refused(reason),
        Some(Wire::Unknown(reason)) => ChangeOutcome::Unknown(reason),
        None => ChangeOutcome::Unknown("the leader's answer is empty".to_owned()),
    }
}
