//! Stores the roles and invitations of replicas, and the ids of removed ones.

use std::collections::{BTreeMap, VecDeque};

use crate::record::{
    Invitation, Joiner, MemberRole, MembersRefusal, Refusal, TokenHash, WorkerId, limits,
};
use crate::state::State;

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Members {
    pub(crate) roles: BTreeMap<WorkerId, MemberRole>,
    pub(crate) invitations: BTreeMap<[u8; 32], Invitation>,
    /// Oldest first.
    pub(crate) removed: VecDeque<WorkerId>,
}

impl Members {
    pub(crate) fn from_parts(
        roles: BTreeMap<WorkerId, MemberRole>,
        invitations: Vec<Invitation>,
        removed: Vec<WorkerId>,
    ) -> Self {
        let invitations = invitations.into_iter().map(|one| (one.hash.0, one)).collect();
        Self { roles, invitations, removed: removed.into() }
    }

    pub(crate) fn are_within_limits(&self) -> bool {
        self.invitations.len() <= limits::INVITATIONS_MAX
            && self.roles.len() <= limits::MEMBER_ROLES_MAX
            && self.removed.len() <= limits::REPLICAS_REMOVED_MAX
    }
}

impl State {
    /// Returns the role that a replica should have. An initial member has none until it is changed.
    pub fn member_role(&self, replica: WorkerId) -> Option<MemberRole> {
        self.members.roles.get(&replica).copied()
    }

    /// Returns all stored invitations, including expired and used ones.
    pub fn invitations(&self) -> impl Iterator<Item = &Invitation> {
        self.members.invitations.values()
    }

    /// Checks whether this replica redeemed the invitation from this disk.
    pub fn has_taken(&self, hash: TokenHash, replica: WorkerId, disk: [u8; 16]) -> bool {
        let invitation = self.members.invitations.get(&hash.0);
        let is_by = |by: &Joiner| (by.replica, by.disk) == (replica, disk);
        invitation.is_some_and(|one| one.taken_by.as_ref().is_some_and(is_by))
    }

    /// Checks whether the replica was removed from the cluster.
    pub fn is_removed(&self, replica: WorkerId) -> bool {
        self.members.removed.contains(&replica)
    }

    /// Returns the removed replicas, oldest first.
    pub fn removed_replicas(&self) -> impl Iterator<Item = WorkerId> {
        self.members.removed.iter().copied()
    }

    /// Refuses the worker of a removed replica.
    pub(crate) fn check_not_removed(&self, worker: WorkerId) -> Result<(), Refusal> {
        if self.is_removed(worker) {
            return Err(MembersRefusal::ReplicaRemoved(worker).into());
        }
        Ok(())
    }
}
