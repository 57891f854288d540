//! The invitations that are remembered, and the replicas that were removed.

use std::collections::{BTreeMap, VecDeque};

use crate::record::{Invitation, MembersRefusal, Refusal, Taker, TokenHash, WorkerId, limits};
use crate::state::State;

/// The invitations and the removed replicas of a state.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Members {
    pub(crate) invitations: BTreeMap<[u8; 32], Invitation>,
    /// The oldest first.
    pub(crate) removed: VecDeque<WorkerId>,
}

impl Members {
    /// As a checkpoint has it.
    pub(crate) fn from_parts(invitations: Vec<Invitation>, removed: Vec<WorkerId>) -> Self {
        let invitations = invitations.into_iter().map(|one| (one.hash.0, one)).collect();
        Self { invitations, removed: removed.into() }
    }

    pub(crate) fn invitations(&self) -> impl Iterator<Item = &Invitation> {
        self.invitations.values()
    }

    pub(crate) fn removed(&self) -> impl Iterator<Item = WorkerId> + '_ {
        self.removed.iter().copied()
    }

    pub(crate) fn is_removed(&self, replica: WorkerId) -> bool {
        self.removed.contains(&replica)
    }

    pub(crate) fn are_within_limits(&self) -> bool {
        self.invitations.len() <= limits::INVITATIONS_MAX
            && self.removed.len() <= limits::REPLICAS_REMOVED_MAX
    }
}

impl State {
    /// All invitations that are remembered, expired and taken ones too.
    pub fn invitations(&self) -> impl Iterator<Item = &Invitation> {
        self.members.invitations()
    }

    /// Whether this disk of this replica has taken the invitation.
    pub fn has_taken(&self, hash: TokenHash, replica: WorkerId, disk: [u8; 16]) -> bool {
        let invitation = self.members.invitations.get(&hash.0);
        let is_by = |by: &Taker| (by.replica, by.disk) == (replica, disk);
        invitation.is_some_and(|one| one.taken_by.as_ref().is_some_and(is_by))
    }

    /// Whether the replica was removed from the cluster.
    pub fn is_removed(&self, replica: WorkerId) -> bool {
        self.members.is_removed(replica)
    }

    /// A worker of a removed replica gets neither lease nor jobs.
    pub(crate) fn check_not_removed(&self, worker: WorkerId) -> Result<(), Refusal> {
        if self.is_removed(worker) {
            return Err(MembersRefusal::ReplicaRemoved(worker).into());
        }
        Ok(())
    }
}
