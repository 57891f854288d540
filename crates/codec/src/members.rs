//! Encodes membership commands, invitations and refusals.

use stint_core::{Invitation, Joiner, Level, MembersChange, MembersRefusal};
use stint_proto::log::v1 as pb;
use stint_proto::log::v1::members_change::Change as Wire;
use stint_proto::peer::v1 as peer;

use super::token::hash_of;
use super::{DecodeError, Decoded, at, missing, wire_level, worker_id};

pub(super) fn change(change: &MembersChange) -> pb::MembersChange {
    let change = match change {
        MembersChange::Invite { hash, expires_at } => {
            Wire::Invite(pb::Invite { hash: hash.0.to_vec(), expires_at_ms: expires_at.as_ms() })
        }
        MembersChange::Join { hash, replica, disk, newest_level } => Wire::Join(pb::Join {
            hash: hash.0.to_vec(),
            replica: replica.get(),
            disk: disk.to_vec(),
            newest_level: wire_level(*newest_level),
        }),
        MembersChange::Remove { replica } => Wire::Remove(replica.get()),
        MembersChange::Lead { replica } => Wire::Lead(replica.get()),
    };
    pb::MembersChange { change: Some(change) }
}

pub(super) fn change_of(change: pb::MembersChange) -> Decoded<MembersChange> {
    Ok(match change.change.ok_or_else(|| missing("membership change"))? {
        Wire::Invite(invite) => MembersChange::Invite {
            hash: hash_of(&invite.hash)?,
            expires_at: at(invite.expires_at_ms),
        },
        Wire::Join(join) => MembersChange::Join {
            hash: hash_of(&join.hash)?,
            replica: worker_id(join.replica)?,
            disk: disk_of(&join.disk)?,
            newest_level: Level::new(join.newest_level),
        },
        Wire::Remove(replica) => MembersChange::Remove { replica: worker_id(replica)? },
        Wire::Lead(replica) => MembersChange::Lead { replica: worker_id(replica)? },
    })
}

/// Decodes a disk ID.
pub fn disk_of(bytes: &[u8]) -> Decoded<[u8; 16]> {
    let wrong = |_| DecodeError::new("disk id", format!("{} bytes, not 16", bytes.len()));
    <[u8; 16]>::try_from(bytes).map_err(wrong)
}

pub(super) fn invitation(invitation: &Invitation) -> pb::Invitation {
    let taken_by = invitation.taken_by.as_ref();
    pb::Invitation {
        hash: invitation.hash.0.to_vec(),
        expires_at_ms: invitation.expires_at.as_ms(),
        taken_by: taken_by.map_or(0, |by| by.replica.get()),
        disk: taken_by.map(|by| by.disk.to_vec()).unwrap_or_default(),
        newest_level: taken_by.map_or(0, |by| wire_level(by.newest_level)),
        taken_at_ms: taken_by.map_or(0, |by| by.at.as_ms()),
    }
}

pub(super) fn invitation_of(invitation: &pb::Invitation) -> Decoded<Invitation> {
    let taken_by = match invitation.taken_by {
        0 => None,
        replica => Some(Joiner {
            replica: worker_id(replica)?,
            disk: disk_of(&invitation.disk)?,
            newest_level: Level::new(invitation.newest_level),
            at: at(invitation.taken_at_ms),
        }),
    };
    let hash = hash_of(&invitation.hash)?;
    Ok(Invitation { hash, expires_at: at(invitation.expires_at_ms), taken_by })
}

pub(super) fn refusal(refused: &MembersRefusal) -> peer::Refusal {
    let empty = peer::Refusal::default();
    match refused {
        MembersRefusal::NoSuchInvitation => peer::Refusal { kind: 140, ..empty },
        MembersRefusal::InvitationExpired(at) => {
            peer::Refusal { kind: 141, a: at.as_ms(), ..empty }
        }
        MembersRefusal::InvitationTaken(by) => {
            peer::Refusal { kind: 142, worker: by.get(), ..empty }
        }
        MembersRefusal::InvitationTime => peer::Refusal { kind: 143, ..empty },
        MembersRefusal::DuplicateInvitation => peer::Refusal { kind: 144, ..empty },
        MembersRefusal::TooManyInvitations { limit } => {
            let limit = u64::try_from(*limit).unwrap_or(u64::MAX);
            peer::Refusal { kind: 145, a: limit, ..empty }
        }
        MembersRefusal::ReplicaRemoved(replica) => {
            peer::Refusal { kind: 146, worker: replica.get(), ..empty }
        }
        MembersRefusal::TooOld { replica, newest_level, level } => {
            let (a, b) = (u64::from(newest_level.get()), u64::from(level.get()));
            peer::Refusal { kind: 225, worker: replica.get(), a, b, ..empty }
        }
        MembersRefusal::JoinInProgress { replica, newest_level } => {
            let a = u64::from(newest_level.get());
            peer::Refusal { kind: 226, worker: replica.get(), a, ..empty }
        }
    }
}

pub(super) fn refusal_of(refused: &peer::Refusal) -> Decoded<MembersRefusal> {
    Ok(match refused.kind {
        140 => MembersRefusal::NoSuchInvitation,
        141 => MembersRefusal::InvitationExpired(at(refused.a)),
        142 => MembersRefusal::InvitationTaken(worker_id(refused.worker)?),
        143 => MembersRefusal::InvitationTime,
        144 => MembersRefusal::DuplicateInvitation,
        145 => MembersRefusal::TooManyInvitations {
            limit: usize::try_from(refused.a).unwrap_or(usize::MAX),
        },
        146 => MembersRefusal::ReplicaRemoved(worker_id(refused.worker)?),
        225 => {
            let (replica, newest_level, level) =
                (worker_id(refused.worker)?, level(refused.a), level(refused.b));
            MembersRefusal::TooOld { replica, newest_level, level }
        }
        226 => MembersRefusal::JoinInProgress {
            replica: worker_id(refused.worker)?,
            newest_level: level(refused.a),
        },
        other => return Err(DecodeError::new("refusal", other)),
    })
}

fn level(number: u64) -> Level {
    Level::new(u32::try_from(number).unwrap_or(u32::MAX))
}

#[cfg(test)]
mod tests {
    use stint_core::{Timestamp, TokenHash, WorkerId};

    use super::*;

    #[test]
    fn a_joining_replicas_feature_level_round_trips() {
        let (hash, replica) = (TokenHash([5; 32]), WorkerId::new(4).expect("an id"));
        let (disk, newest_level) = ([9; 16], Level::new(7));
        let join = MembersChange::Join { hash, replica, disk, newest_level };
        assert_eq!(change_of(change(&join)), Ok(join));
        let expires_at = Timestamp::from_ms(3);
        let taken_by = Some(Joiner { replica, disk, newest_level, at: Timestamp::from_ms(2) });
        let taken = Invitation { hash, expires_at, taken_by };
        assert_eq!(invitation_of(&invitation(&taken)), Ok(taken));
    }
}
