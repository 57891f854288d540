//! Invites, admits and removes replicas, and records their roles.

use crate::change::remote_workers;
use crate::record::bounds::at_most;
use crate::record::{
    Answer, Events, Feature, Invitation, Joiner, Level, MemberRole, MembersChange, MembersRefusal,
    Refusal, RemoteWorkerRefusal, Reply, SharedSecretKind, SharedSecretLines, Timestamp, TokenHash,
    WorkerId, limits,
};
use crate::state::State;

pub(crate) fn apply(state: &mut State, events: &mut Events, change: MembersChange) -> Answer {
    match change {
        MembersChange::Invite { hash, expires_at } => invite(state, hash, expires_at)?,
        MembersChange::Join { replica, .. } if state.is_remote_worker_id(replica) => {
            return Err(RemoteWorkerRefusal::IdInUse(replica).into());
        }
        MembersChange::Join { hash, replica, disk, newest_level } => {
            let joiner = Joiner { replica, disk, newest_level, at: state.now };
            join(state, hash, joiner)?;
            if state.level.supports(Feature::Takeovers)
                && make_room_for_role(state, replica).is_ok()
            {
                state.members.roles.entry(replica).or_insert(MemberRole::Voter);
            }
        }
        MembersChange::Remove { replica } => remove(state, events, replica),
        MembersChange::Lead { replica } => state.check_not_removed(replica)?,
        MembersChange::RevokeInvitation { hash } => revoke_invitation(state, hash),
        MembersChange::RotateAuthority => {}
        MembersChange::Assign { replica, role } => {
            state.check_not_removed(replica)?;
            make_room_for_role(state, replica)?;
            state.members.roles.insert(replica, role);
        }
        MembersChange::Forget { replica } => {
            if state.workers.get(&replica).is_some_and(|it| it.remote.is_none() && it.is_gone()) {
                remote_workers::forget(state, events, replica);
            }
        }
    }
    Ok(Reply::Ok)
}

/// Drops the records of voters from a full table. A replica without a record is treated as a voter.
fn make_room_for_role(state: &mut State, replica: WorkerId) -> Result<(), Refusal> {
    let roles = &mut state.members.roles;
    if roles.contains_key(&replica) {
        return Ok(());
    }
    if roles.len() >= limits::MEMBER_ROLES_MAX {
        roles.retain(|_, role| *role != MemberRole::Voter);
    }
    at_most("number of standbys and leaving replicas", roles.len() + 1, limits::MEMBER_ROLES_MAX)
}

fn invite(state: &mut State, hash: TokenHash, expires_at: Timestamp) -> Result<(), MembersRefusal> {
    let now = state.now;
    if let Some(previous) = state.members.invitations.get(&hash.0) {
        let is_same = previous.expires_at == expires_at;
        return if is_same { Ok(()) } else { Err(MembersRefusal::DuplicateInvitation) };
    }
    if expires_at <= now || expires_at > now.plus(limits::INVITATION_MAX) {
        return Err(MembersRefusal::InvitationTime);
    }
    let invitations = &mut state.members.invitations;
    if invitations.len() >= limits::INVITATIONS_MAX {
        // Drop spent invitations, which are only kept for better error messages.
        invitations.retain(|_, one| match &one.taken_by {
            Some(by) => by.is_joining(now),
            None => one.expires_at > now,
        });
    }
    if invitations.len() >= limits::INVITATIONS_MAX {
        return Err(MembersRefusal::TooManyInvitations { limit: limits::INVITATIONS_MAX });
    }
    invitations.insert(hash.0, Invitation { hash, expires_at, taken_by: None });
    Ok(())
}

/// Keeps a redeemed replica invitation, with which its replica can finish joining and which no other can use.
fn revoke_invitation(state: &mut State, hash: TokenHash) {
    state.members.invitations.retain(|_, one| one.hash != hash || one.taken_by.is_some());
    state.remote_workers.invitations.remove(&hash.0);
}

fn join(state: &mut State, hash: TokenHash, joiner: Joiner) -> Result<(), MembersRefusal> {
    let Joiner { replica, newest_level, .. } = joiner;
    if state.is_removed(replica) {
        return Err(MembersRefusal::ReplicaRemoved(replica));
    }
    let (now, level) = (state.now, state.level);
    let invitation = state.members.invitations.get_mut(&hash.0);
    let invitation = invitation.ok_or(MembersRefusal::NoSuchInvitation)?;
    match invitation.taken_by {
        Some(by) if (by.replica, by.disk) == (replica, joiner.disk) => {}
        Some(by) => return Err(MembersRefusal::InvitationTaken(by.replica)),
        None if invitation.expires_at <= now => {
            return Err(MembersRefusal::InvitationExpired(invitation.expires_at));
        }
        None => {}
    }
    // This also applies to a replica that took the invitation before the feature level was raised.
    if newest_level < level {
        return Err(MembersRefusal::TooOld { replica, newest_level, level });
    }
    invitation.taken_by = Some(joiner);
    Ok(())
}

/// Refuses a feature level that a joining replica does not support. The leader has not checked such a replica
/// yet.
pub(crate) fn check_joiners_support(state: &State, to: Level) -> Result<(), MembersRefusal> {
    let mut joiners = state.invitations().filter_map(|one| one.taken_by);
    let overlaps = |by: &Joiner| {
        by.newest_level < to && by.is_joining(state.now) && !state.is_removed(by.replica)
    };
    match joiners.find(overlaps) {
        Some(Joiner { replica, newest_level, .. }) => {
            Err(MembersRefusal::JoinInProgress { replica, newest_level })
        }
        None => Ok(()),
    }
}

fn remove(state: &mut State, events: &mut Events, replica: WorkerId) {
    let removed = &mut state.members.removed;
    if removed.contains(&replica) {
        return;
    }
    if removed.len() >= limits::REPLICAS_REMOVED_MAX {
        removed.pop_front();
    }
    removed.push_back(replica);
    state.members.roles.remove(&replica);
    for kind in [SharedSecretKind::Cluster, SharedSecretKind::Worker] {
        state.replace_lines(SharedSecretLines { replica, kind, ids: [].into() });
    }
    remote_workers::forget_if_revoked(state, events, replica);
}
