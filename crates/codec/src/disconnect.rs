//! Encodes the commands for disconnected runs.

use stint_core::{Disconnect, DisconnectedRun, Epoch};
use stint_proto::log::v1 as pb;
use stint_proto::log::v1::disconnect::Command as Wire;

use super::{Decoded, job_bytes, job_id, lease, missing, worker_id, worker_ref};

pub(super) fn to_wire(command: Disconnect) -> pb::Disconnect {
    let command = match command {
        Disconnect::Reconnect { worker, epoch } => Wire::Reconnect(worker_ref(worker, epoch)),
        Disconnect::Expire(DisconnectedRun { job, lease, renewal }) => {
            Wire::Expire(pb::DisconnectedRun { job: job_bytes(job), lease: lease.0, renewal })
        }
        Disconnect::ConfirmOff { worker } => Wire::ConfirmOff(worker.get()),
    };
    pb::Disconnect { command: Some(command) }
}

pub(super) fn from_wire(command: pb::Disconnect) -> Decoded<Disconnect> {
    Ok(match command.command.ok_or_else(|| missing("disconnect command"))? {
        Wire::Reconnect(of) => {
            Disconnect::Reconnect { worker: worker_id(of.worker)?, epoch: Epoch(of.epoch) }
        }
        Wire::Expire(run) => Disconnect::Expire(DisconnectedRun {
            job: job_id(&run.job)?,
            lease: lease(run.lease),
            renewal: run.renewal,
        }),
        Wire::ConfirmOff(worker) => Disconnect::ConfirmOff { worker: worker_id(worker)? },
    })
}
