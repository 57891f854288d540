//! Encodes the commands, records and refusals for remote workers.

use std::sync::Arc;

use stint_core::{
    Profile, RemoteIdentity, RemoteWorkerRefusal, RemoteWorkersChange, WorkerInvitation,
};
use stint_proto::log::v1 as pb;
use stint_proto::log::v1::machines_change::Change as Wire;
use stint_proto::peer::v1 as peer;

use super::token::hash_of;
use super::{DecodeError, Decoded, at, missing, worker_id};

pub(super) fn change(change: &RemoteWorkersChange) -> pb::MachinesChange {
    let change = match change.clone() {
        RemoteWorkersChange::Invite { hash, labels, uses, expires_at } => {
            Wire::Invite(invitation(WorkerInvitation { hash, labels, uses, used: 0, expires_at }))
        }
        RemoteWorkersChange::Admit { invitation, worker, token } => Wire::Admit(pb::Admit {
            invitation: invitation.0.to_vec(),
            worker: worker.get(),
            token: token.0.to_vec(),
        }),
        RemoteWorkersChange::Revoke { worker } => Wire::Revoke(worker.get()),
    };
    pb::MachinesChange { change: Some(change) }
}

pub(super) fn change_of(change: pb::MachinesChange) -> Decoded<RemoteWorkersChange> {
    Ok(match change.change.ok_or_else(|| missing("remote worker change"))? {
        Wire::Invite(invite) => {
            let WorkerInvitation { hash, labels, uses, expires_at, .. } = invitation_of(invite)?;
            RemoteWorkersChange::Invite { hash, labels, uses, expires_at }
        }
        Wire::Admit(admit) => RemoteWorkersChange::Admit {
            invitation: hash_of(&admit.invitation)?,
            worker: worker_id(admit.worker)?,
            token: hash_of(&admit.token)?,
        },
        Wire::Revoke(worker) => RemoteWorkersChange::Revoke { worker: worker_id(worker)? },
    })
}

pub(super) fn invitation(invitation: WorkerInvitation) -> pb::MachineInvitation {
    let WorkerInvitation { hash, labels, uses, used, expires_at } = invitation;
    let (hash, expires_at_ms) = (hash.0.to_vec(), expires_at.as_ms());
    pb::MachineInvitation { hash, labels, uses, used, expires_at_ms }
}

pub(super) fn invitation_of(invitation: pb::MachineInvitation) -> Decoded<WorkerInvitation> {
    let pb::MachineInvitation { hash, labels, uses, used, expires_at_ms } = invitation;
    let (hash, expires_at) = (hash_of(&hash)?, at(expires_at_ms));
    Ok(WorkerInvitation { hash, labels, uses, used, expires_at })
}

pub(super) fn machine(machine: &RemoteIdentity) -> pb::Machine {
    let RemoteIdentity { token, labels, joined_at, is_revoked } = machine.clone();
    pb::Machine { token: token.0.to_vec(), labels, joined_at_ms: joined_at.as_ms(), is_revoked }
}

pub(super) fn machine_of(machine: pb::Machine) -> Decoded<Arc<RemoteIdentity>> {
    let pb::Machine { token, labels, joined_at_ms, is_revoked } = machine;
    let (token, joined_at) = (hash_of(&token)?, at(joined_at_ms));
    Ok(Arc::new(RemoteIdentity { token, labels, joined_at, is_revoked }))
}

pub(super) fn profile(profile: &Profile) -> pb::Profile {
    let Profile { labels, runs_max, version, warnings, place, keeps_runs, unable } =
        profile.clone();
    pb::Profile { labels, runs_max, version, warnings, place, keeps_runs, unable }
}

pub(super) fn profile_of(profile: pb::Profile) -> Arc<Profile> {
    let pb::Profile { labels, runs_max, version, warnings, place, keeps_runs, unable } = profile;
    Arc::new(Profile { labels, runs_max, version, warnings, place, keeps_runs, unable })
}

pub(super) fn refusal(refused: &RemoteWorkerRefusal) -> peer::Refusal {
    let (kind, worker, a) = match refused {
        RemoteWorkerRefusal::NoSuchInvitation => (510, 0, 0),
        RemoteWorkerRefusal::InvitationExpired(at) => (511, 0, at.as_ms()),
        RemoteWorkerRefusal::InvitationUsedUp { uses } => (512, 0, u64::from(*uses)),
        RemoteWorkerRefusal::BadInvitation => (513, 0, 0),
        RemoteWorkerRefusal::DuplicateInvitation => (514, 0, 0),
        RemoteWorkerRefusal::TooManyInvitations => (515, 0, 0),
        RemoteWorkerRefusal::IdInUse(id) => (516, id.get(), 0),
        RemoteWorkerRefusal::Revoked(id) => (517, id.get(), 0),
        RemoteWorkerRefusal::Forgotten(id) => (518, id.get(), 0),
        RemoteWorkerRefusal::NotRemote(id) => (519, id.get(), 0),
    };
    peer::Refusal { kind, worker, a, ..peer::Refusal::default() }
}

pub(super) fn refusal_of(refused: &peer::Refusal) -> Decoded<RemoteWorkerRefusal> {
    Ok(match refused.kind {
        510 => RemoteWorkerRefusal::NoSuchInvitation,
        511 => RemoteWorkerRefusal::InvitationExpired(at(refused.a)),
        512 => RemoteWorkerRefusal::InvitationUsedUp {
            uses: u32::try_from(refused.a).unwrap_or(u32::MAX),
        },
        513 => RemoteWorkerRefusal::BadInvitation,
        514 => RemoteWorkerRefusal::DuplicateInvitation,
        515 => RemoteWorkerRefusal::TooManyInvitations,
        516 => RemoteWorkerRefusal::IdInUse(worker_id(refused.worker)?),
        517 => RemoteWorkerRefusal::Revoked(worker_id(refused.worker)?),
        518 => RemoteWorkerRefusal::Forgotten(worker_id(refused.worker)?),
        519 => RemoteWorkerRefusal::NotRemote(worker_id(refused.worker)?),
        other => return Err(DecodeError::new("refusal", other)),
    })
}
