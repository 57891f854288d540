//! Encodes the commands and records for remote workers.

use stint_core::{RemoteIdentity, RemoteWorkersChange, RemovedWorker, WorkerInvitation};
use stint_proto::log::v1 as pb;

record! {
    WorkerInvitation => MachineInvitation { hash, labels, uses, used, expires_at: expires_at_ms }
    RemoteIdentity => Machine {
        token, labels, joined_at: joined_at_ms, is_revoked, readmitted_to, is_ephemeral
    }
    RemovedWorker => FormerMachine { id, is_revoked }
}

oneof! {
    RemoteWorkersChange => MachinesChange.change: machines_change::Change, "remote worker change" {
        Invite { hash, labels, uses, expires_at: expires_at_ms } => Invite(MachineInvitation),
        Admit { invitation, worker, token } => Admit(Admit),
        Enroll { invitation, worker, token, is_ephemeral } => Enroll(EnrollWorker),
        Revoke { worker } => Revoke,
        Readmit { cluster } => Readmit,
    }
}
