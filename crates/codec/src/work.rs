//! Encodes the commands that workers send.

use stint_core::{
    Command, Compaction, Epoch, Exit, ExitCause, Finished, Incarnation, JobId, LeaseId, Line,
    Offer, Previous, Registration, Retention, Span, TokenHash, WorkerId,
};
use stint_proto::log::v1 as pb;
use stint_proto::log::v1::proposal::Command as Wire;

use super::declared::{declared_offer, declared_offer_of};
use super::job::{line, line_of, result, result_of};
use super::machines::{profile, profile_of};
use super::offer::{offers, offers_of};
use super::token::hash_of;
use super::{
    DecodeError, Decoded, capacity, capacity_of, job_bytes, job_id, lease, missing, worker_id,
    worker_ref,
};

pub(super) fn renew(workers: &[(WorkerId, Epoch)]) -> Wire {
    let workers = workers.iter().map(|(worker, epoch)| worker_ref(*worker, *epoch)).collect();
    Wire::Renew(pb::Renew { workers })
}

pub(super) fn claim_of(claim: pb::Claim) -> Decoded<Command> {
    let pb::Claim { worker, epoch, max } = claim;
    Ok(Command::Claim { worker: worker_id(worker)?, epoch: Epoch(epoch), max })
}

/// Encodes an `AppendLines` command, which adds output lines to a running job.
pub(super) fn encode_append_lines(
    worker: WorkerId,
    epoch: Epoch,
    job: JobId,
    lease: LeaseId,
    first: u64,
    lines: &[Line],
) -> Wire {
    Wire::AppendLines(pb::AppendLines {
        worker: worker.get(),
        epoch: epoch.0,
        job: job_bytes(job),
        lease: lease.0,
        first,
        lines: lines.iter().map(line).collect(),
    })
}

pub(super) fn decode_append_lines(append: pb::AppendLines) -> Decoded<Command> {
    Ok(Command::AppendLines {
        worker: worker_id(append.worker)?,
        epoch: Epoch(append.epoch),
        job: job_id(&append.job)?,
        lease: lease(append.lease),
        first: append.first,
        lines: append.lines.into_iter().map(line_of).collect::<Decoded<_>>()?,
    })
}

pub(super) fn give_token(
    worker: WorkerId,
    epoch: Epoch,
    job: JobId,
    lease: LeaseId,
    hash: TokenHash,
) -> Wire {
    Wire::GiveToken(pb::GiveToken {
        worker: worker.get(),
        epoch: epoch.0,
        job: job_bytes(job),
        lease: lease.0,
        hash: hash.0.to_vec(),
    })
}

pub(super) fn give_token_of(given: &pb::GiveToken) -> Decoded<Command> {
    Ok(Command::GiveToken {
        worker: worker_id(given.worker)?,
        epoch: Epoch(given.epoch),
        job: job_id(&given.job)?,
        lease: lease(given.lease),
        hash: hash_of(&given.hash)?,
    })
}

pub(super) fn registration(new: &Registration) -> pb::Register {
    let (actions, offers) = offers(&new.actions);
    pb::Register {
        worker: new.worker.get(),
        incarnation: new.incarnation.0,
        capacity: Some(capacity(&new.capacity)),
        actions,
        offers,
        ttl_ms: new.ttl.as_ms(),
        previous_epoch: new.previous.epoch.0,
        recorded_epoch: new.previous.recorded_epoch.0,
        recorded_claims: new.previous.recorded_claims,
        profile: new.profile.as_deref().map(profile),
    }
}

pub(super) fn registration_of(new: pb::Register) -> Decoded<Registration> {
    Ok(Registration {
        worker: worker_id(new.worker)?,
        incarnation: Incarnation(new.incarnation),
        capacity: capacity_of(new.capacity.unwrap_or_default()),
        actions: offers_of((new.actions, new.offers))?,
        ttl: Span::from_ms(new.ttl_ms),
        previous: Previous {
            epoch: Epoch(new.previous_epoch),
            recorded_epoch: Epoch(new.recorded_epoch),
            recorded_claims: new.recorded_claims,
        },
        profile: new.profile.map(profile_of),
    })
}

pub(super) fn offer(new: &Offer) -> pb::Offer {
    let (actions, offers) = offers(&new.actions);
    pb::Offer {
        worker: new.worker.get(),
        epoch: new.epoch.0,
        number: new.number,
        capacity: Some(capacity(&new.capacity)),
        actions,
        offers,
        declared: new.declared.as_ref().map(declared_offer),
        profile: new.profile.as_deref().map(profile),
    }
}

pub(super) fn offer_of(new: pb::Offer) -> Decoded<Offer> {
    Ok(Offer {
        worker: worker_id(new.worker)?,
        epoch: Epoch(new.epoch),
        number: new.number,
        capacity: capacity_of(new.capacity.unwrap_or_default()),
        actions: offers_of((new.actions, new.offers))?,
        declared: new.declared.map(declared_offer_of),
        profile: new.profile.map(profile_of),
    })
}

pub(super) fn compaction(step: &Compaction) -> pb::Compact {
    pb::Compact {
        worker: step.worker.get(),
        epoch: step.epoch.0,
        job: job_bytes(step.job),
        lease: step.lease.0,
        to_keep: step.by.to_keep,
        max_age_ms: step.by.max_age.map(Span::as_ms),
        jobs: step.jobs.iter().map(|id| job_bytes(*id)).collect(),
    }
}

pub(super) fn compaction_of(step: &pb::Compact) -> Decoded<Compaction> {
    Ok(Compaction {
        worker: worker_id(step.worker)?,
        epoch: Epoch(step.epoch),
        job: job_id(&step.job)?,
        lease: lease(step.lease),
        by: Retention { to_keep: step.to_keep, max_age: step.max_age_ms.map(Span::from_ms) },
        jobs: step.jobs.iter().map(|id| job_id(id)).collect::<Decoded<_>>()?,
    })
}

pub(super) fn finish(worker: WorkerId, epoch: Epoch, runs: &[Finished]) -> Wire {
    let runs = runs.iter().map(finished).collect();
    Wire::Finish(pb::Finish { worker: worker.get(), epoch: epoch.0, runs })
}

pub(super) fn finish_of(finish: pb::Finish) -> Decoded<Command> {
    Ok(Command::Finish {
        worker: worker_id(finish.worker)?,
        epoch: Epoch(finish.epoch),
        runs: finish.runs.into_iter().map(finished_of).collect::<Decoded<_>>()?,
    })
}

fn finished(run: &Finished) -> pb::Finished {
    let (cause, reason) = match &run.exit.cause {
        ExitCause::Own | ExitCause::AskedToWait(_) => (0, ""),
        ExitCause::Canceled => (1, ""),
        ExitCause::Deadline => (2, ""),
        ExitCause::Shutdown => (3, ""),
        ExitCause::CouldNotStart(reason) => (4, reason.as_str()),
        ExitCause::LeaseLost => (5, ""),
    };
    pb::Finished {
        job: job_bytes(run.job),
        lease: run.lease.0,
        result: run.result.as_deref().map(result),
        exit: Some(pb::Exit {
            cause,
            code: run.exit.code,
            signal: run.exit.signal,
            reason: reason.to_owned(),
            wait_ms: match run.exit.cause {
                ExitCause::AskedToWait(span) => Some(span.as_ms()),
                ExitCause::Own
                | ExitCause::Canceled
                | ExitCause::Deadline
                | ExitCause::Shutdown
                | ExitCause::LeaseLost
                | ExitCause::CouldNotStart(_) => None,
            },
        }),
    }
}

fn finished_of(run: pb::Finished) -> Decoded<Finished> {
    let exit = run.exit.ok_or_else(|| missing("exit"))?;
    let cause = match exit.cause {
        0 => exit.wait_ms.map_or(ExitCause::Own, |ms| ExitCause::AskedToWait(Span::from_ms(ms))),
        1 => ExitCause::Canceled,
        2 => ExitCause::Deadline,
        3 => ExitCause::Shutdown,
        4 => ExitCause::CouldNotStart(exit.reason),
        5 => ExitCause::LeaseLost,
        other => return Err(DecodeError::new("exit cause", other)),
    };
    Ok(Finished {
        job: job_id(&run.job)?,
        lease: lease(run.lease),
        result: run.result.map(result_of).transpose()?,
        exit: Exit { cause, code: exit.code, signal: exit.signal },
    })
}
