//! Encodes the commands, records and refusals for remote workers.

use std::sync::Arc;

use stint_core::{Machine, MachineInvitation, MachinesChange, MachinesRefusal, Profile};
use stint_proto::log::v1 as pb;
use stint_proto::log::v1::machines_change::Change as Wire;
use stint_proto::peer::v1 as peer;

use super::token::hash_of;
use super::{DecodeError, Decoded, at, missing, worker_id};

pub(super) fn change(change: &MachinesChange) -> pb::MachinesChange {
    let change = match change.clone() {
        MachinesChange::Invite { hash, labels, uses, expires_at } => {
            Wire::Invite(invitation(MachineInvitation { hash, labels, uses, used: 0, expires_at }))
        }
        MachinesChange::Admit { invitation, worker, token } => Wire::Admit(pb::Admit {
            invitation: invitation.0.to_vec(),
            worker: worker.get(),
            token: token.0.to_vec(),
        }),
        MachinesChange::Revoke { worker } => Wire::Revoke(worker.get()),
    };
    pb::MachinesChange { change: Some(change) }
}

pub(super) fn change_of(change: pb::MachinesChange) -> Decoded<MachinesChange> {
    Ok(match change.change.ok_or_else(|| missing("remote worker change"))? {
        Wire::Invite(invite) => {
            let MachineInvitation { hash, labels, uses, expires_at, .. } = invitation_of(invite)?;
            MachinesChange::Invite { hash, labels, uses, expires_at }
        }
        Wire::Admit(admit) => MachinesChange::Admit {
            invitation: hash_of(&admit.invitation)?,
            worker: worker_id(admit.worker)?,
            token: hash_of(&admit.token)?,
        },
        Wire::Revoke(worker) => MachinesChange::Revoke { worker: worker_id(worker)? },
    })
}

pub(super) fn invitation(invitation: MachineInvitation) -> pb::MachineInvitation {
    let MachineInvitation { hash, labels, uses, used, expires_at } = invitation;
    let (hash, expires_at_ms) = (hash.0.to_vec(), expires_at.as_ms());
    pb::MachineInvitation { hash, labels, uses, used, expires_at_ms }
}

pub(super) fn invitation_of(invitation: pb::MachineInvitation) -> Decoded<MachineInvitation> {
    let pb::MachineInvitation { hash, labels, uses, used, expires_at_ms } = invitation;
    let (hash, expires_at) = (hash_of(&hash)?, at(expires_at_ms));
    Ok(MachineInvitation { hash, labels, uses, used, expires_at })
}

pub(super) fn machine(machine: &Machine) -> pb::Machine {
    let Machine { token, labels, joined_at, is_revoked } = machine.clone();
    pb::Machine { token: token.0.to_vec(), labels, joined_at_ms: joined_at.as_ms(), is_revoked }
}

pub(super) fn machine_of(machine: pb::Machine) -> Decoded<Arc<Machine>> {
    let pb::Machine { token, labels, joined_at_ms, is_revoked } = machine;
    let (token, joined_at) = (hash_of(&token)?, at(joined_at_ms));
    Ok(Arc::new(Machine { token, labels, joined_at, is_revoked }))
}

pub(super) fn profile(profile: &Profile) -> pb::Profile {
    let Profile { labels, runs_max, version, warnings, place, keeps_runs } = profile.clone();
    pb::Profile { labels, runs_max, version, warnings, place, keeps_runs }
}

pub(super) fn profile_of(profile: pb::Profile) -> Arc<Profile> {
    let pb::Profile { labels, runs_max, version, warnings, place, keeps_runs } = profile;
    Arc::new(Profile { labels, runs_max, version, warnings, place, keeps_runs })
}

pub(super) fn refusal(refused: &MachinesRefusal) -> peer::Refusal {
    let (kind, worker, a) = match refused {
        MachinesRefusal::NoSuchInvitation => (510, 0, 0),
        MachinesRefusal::InvitationExpired(at) => (511, 0, at.as_ms()),
        MachinesRefusal::InvitationUsedUp { uses } => (512, 0, u64::from(*uses)),
        MachinesRefusal::BadInvitation => (513, 0, 0),
        MachinesRefusal::DuplicateInvitation => (514, 0, 0),
        MachinesRefusal::TooManyInvitations => (515, 0, 0),
        MachinesRefusal::IdInUse(id) => (516, id.get(), 0),
        MachinesRefusal::Revoked(id) => (517, id.get(), 0),
        MachinesRefusal::Forgotten(id) => (518, id.get(), 0),
        MachinesRefusal::NotAMachine(id) => (519, id.get(), 0),
    };
    peer::Refusal { kind, worker, a, ..peer::Refusal::default() }
}

pub(super) fn refusal_of(refused: &peer::Refusal) -> Decoded<MachinesRefusal> {
    Ok(match refused.kind {
        510 => MachinesRefusal::NoSuchInvitation,
        511 => MachinesRefusal::InvitationExpired(at(refused.a)),
        512 => {
            MachinesRefusal::InvitationUsedUp { uses: u32::try_from(refused.a).unwrap_or(u32::MAX) }
        }
        513 => MachinesRefusal::BadInvitation,
        514 => MachinesRefusal::DuplicateInvitation,
        515 => MachinesRefusal::TooManyInvitations,
        516 => MachinesRefusal::IdInUse(worker_id(refused.worker)?),
        517 => MachinesRefusal::Revoked(worker_id(refused.worker)?),
        518 => MachinesRefusal::Forgotten(worker_id(refused.worker)?),
        519 => MachinesRefusal::NotAMachine(worker_id(refused.worker)?),
        other => return Err(DecodeError::new("refusal", other)),
    })
}
