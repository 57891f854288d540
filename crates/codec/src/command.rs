//! Encodes commands, which are the payload of log entries.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;

use bytes::Bytes;
use prost::Message as _;
use stint_core::{Bulk, Command, Epoch, JobId, Level, NewJob, Parent, Span, Timestamp};
use stint_proto::log::v1 as pb;
use stint_proto::log::v1::proposal::Command as Wire;

use super::audit::origin_of;
use super::configuration::{action_config, action_config_of, change, change_of};
use super::cron::{
    cron_ref, delete_cron, delete_cron_of, fire, fire_of, key_of, new_cron, new_cron_of,
};
use super::declared::{declare, declare_of};
use super::job::{policy, policy_of, retry_chain, retry_chain_of, spec, spec_of};
use super::placement::placement_of;
use super::token::{hash_of, new_token, new_token_of, token_id, token_ref};
use super::{
    DecodeError, Decoded, at, capacity, capacity_of, decode, decode_strict, disconnect, health,
    job_bytes, job_id, lease, machines, members, missing, optional_job_id, wire_level, work,
    worker_id, worker_ref,
};
use crate::audited::Origin;
use crate::limits::{DECLARATIONS_BYTES_MAX, PROPOSAL_BYTES_MAX};

/// Encodes a command without a timestamp, which only the leader assigns.
pub fn encode_command(command: &Command) -> Bytes {
    let level = wire_level(level_to_store(command));
    pb::Proposal { command: Some(to_wire(command)), level, ..pb::Proposal::default() }
        .encode_to_vec()
        .into()
}

/// Returns the maximum encoded size of a command.
pub const fn bytes_max(command: &Command) -> usize {
    if let Command::Declare(_) | Command::SubmitAll(_) = command {
        DECLARATIONS_BYTES_MAX
    } else {
        PROPOSAL_BYTES_MAX
    }
}

/// Returns the feature level that a replica must support to store this command in its log.
fn level_to_store(command: &Command) -> Level {
    if let Command::RaiseLevel { to } = command { *to } else { command.needs_level() }
}

/// Returns the feature level that an encoded proposal requires, without decoding the command.
pub fn level_of(proposal: &[u8]) -> Decoded<Level> {
    let proposal: pb::ProposalLevel = decode("proposal", proposal)?;
    Ok(Level::new(proposal.level))
}

/// Prepends the timestamp to an encoded command. Concatenated protobuf messages decode as one message.
pub fn stamp(at: Timestamp, command: &Bytes) -> Bytes {
    let time = pb::Proposal { at_ms: at.as_ms(), ..pb::Proposal::default() };
    let mut bytes = Vec::with_capacity(time.encoded_len() + command.len());
    bytes.extend(time.encode_to_vec());
    bytes.extend_from_slice(command);
    bytes.into()
}

/// Validates and decodes a command forwarded by a peer. Every replica must be able to apply it, it must be
/// within the size limit, and it must have no timestamp, because the leader assigns that.
pub fn check_unstamped(bytes: &[u8]) -> Decoded<Command> {
    let size = bytes.len();
    let is_within = |most: usize| {
        let too_large = || DecodeError::new("proposal", format!("{size} bytes, more than {most}"));
        if size > most { Err(too_large()) } else { Ok(()) }
    };
    is_within(DECLARATIONS_BYTES_MAX)?;
    let (_, command, _) = decode_audited(bytes)?;
    is_within(bytes_max(&command))?;
    // An explicitly encoded zero would override the timestamp that the leader prepends.
    if decode::<TimeOnly>("proposal", bytes)?.at_ms.is_none() {
        return Ok(command);
    }
    Err(DecodeError::new("proposal", "it already has a timestamp"))
}

/// A [`pb::Proposal`] reduced to its timestamp, to detect whether the field is present.
#[derive(Clone, PartialEq, prost::Message)]
struct TimeOnly {
    #[prost(uint64, optional, tag = "1")]
    at_ms: Option<u64>,
}

/// Decodes a proposal into its timestamp, command and origin.
pub fn decode_audited(bytes: &[u8]) -> Decoded<(Timestamp, Command, Option<Origin>)> {
    let proposal = decode_strict("proposal", bytes, |proposal: &pb::Proposal| proposal.level)?;
    let command = proposal.command.ok_or_else(|| missing("command"))?;
    let origin = proposal.origin.map(origin_of).transpose()?;
    let command = from_wire(command)?;
    // Do not trust the feature level that the proposal declares.
    let level = level_to_store(&command);
    if level > Level::NEWEST {
        return Err(DecodeError::TooNew { what: "proposal", level });
    }
    Ok((at(proposal.at_ms), command, origin))
}

/// Decodes a proposal into its timestamp and command.
#[cfg(test)]
pub(crate) fn decode_proposal(bytes: &[u8]) -> Decoded<(Timestamp, Command)> {
    decode_audited(bytes).map(|(at, command, _)| (at, command))
}

/// Decodes a command and ignores unknown fields. Never use this for the log, which all replicas must read
/// identically.
pub(crate) fn decode_known(bytes: &[u8]) -> Decoded<Command> {
    let proposal: pb::Proposal = decode("proposal", bytes)?;
    from_wire(proposal.command.ok_or_else(|| missing("command"))?)
}

#[expect(clippy::too_many_lines, reason = "one arm for each command")]
fn to_wire(command: &Command) -> Wire {
    match command {
        Command::Tick => Wire::Tick(pb::Tick {}),
        Command::Submit(new) => Wire::Submit(submit(new)),
        Command::SubmitAll(jobs) => Wire::SubmitAll(submit_all(jobs)),
        Command::Bulk(jobs) => Wire::Bulk(bulk(jobs)),
        Command::PauseQueue { action, by, reason } => pause_queue(action, by, reason),
        Command::ResumeQueue { action } => Wire::ResumeQueue(action_ref(action)),
        Command::Cancel { job } => Wire::Cancel(pb::JobRef { job: job_bytes(*job) }),
        Command::Delete { job } => Wire::Delete(pb::JobRef { job: job_bytes(*job) }),
        Command::SetCapacity { worker, capacity: map } => Wire::SetCapacity(pb::SetCapacity {
            worker: worker.get(),
            capacity: Some(capacity(map)),
        }),
        Command::Drain { worker, limit } => {
            Wire::Drain(pb::Drain { worker: worker.get(), limit_ms: limit.map(Span::as_ms) })
        }
        Command::Resume { worker } => Wire::Resume(pb::Resume { worker: worker.get() }),
        Command::Register(new) => Wire::Register(work::registration(new)),
        Command::Offer(new) => Wire::Offer(work::offer(new)),
        Command::Confirm { worker, epoch } => Wire::Confirm(worker_ref(*worker, *epoch)),
        Command::Heartbeat { worker, epoch } => Wire::Heartbeat(worker_ref(*worker, *epoch)),
        Command::Renew(workers) => work::renew(workers),
        Command::ReportSaturation { worker, epoch, report } => {
            super::saturation::command(*worker, *epoch, report.as_ref())
        }
        Command::Claim { worker, epoch, max } => {
            Wire::Claim(pb::Claim { worker: worker.get(), epoch: epoch.0, max: *max })
        }
        Command::AppendLines { worker, epoch, job, lease, first, lines } => {
            work::encode_append_lines(*worker, *epoch, *job, *lease, *first, lines)
        }
        Command::GiveToken { worker, epoch, job, lease, hash } => {
            work::give_token(*worker, *epoch, *job, *lease, *hash)
        }
        Command::Finish { worker, epoch, runs } => work::finish(*worker, *epoch, runs),
        Command::Leave { worker, epoch } => Wire::Leave(worker_ref(*worker, *epoch)),
        Command::Expire { worker, epoch, renewal } => {
            Wire::Expire(pb::Expire { worker: worker.get(), epoch: epoch.0, renewal: *renewal })
        }
        Command::Disconnect(command) => Wire::Disconnect(disconnect::to_wire(*command)),
        Command::PutCron(new) => Wire::PutCron(new_cron(new)),
        Command::DeleteCron { cron, undecided } => {
            Wire::DeleteCron(delete_cron(cron, undecided.as_deref()))
        }
        Command::Fire(firings) => Wire::Fire(fire(firings)),
        Command::PauseCron { cron } => Wire::PauseCron(cron_ref(cron)),
        Command::ResumeCron { cron } => Wire::ResumeCron(cron_ref(cron)),
        Command::RunCron { cron, job, id_sequence } => {
            let (pb::CronRef { action, name }, job) = (cron_ref(cron), job_bytes(*job));
            Wire::RunCron(pb::RunCron { action, job, drawn: *id_sequence, name })
        }
        Command::PutActionConfig(config) => Wire::PutActionConfig(action_config(config)),
        Command::DeleteActionConfig { action } => Wire::DeleteActionConfig(action_ref(action)),
        Command::Declare(new) => Wire::Declare(declare(new)),
        Command::Report { check, report, run } => health::report(check, report, run.clone()),
        Command::ReportConditions(all) => health::conditions(all),
        Command::SetCheckSecret { check, hash } => health::secret(check, *hash),
        Command::TestNotifier { notifier, job, id_sequence } => {
            health::test(notifier, *job, *id_sequence)
        }
        Command::PutSettings(settings) => Wire::PutSettings(change(settings)),
        Command::ResetAdmin { hash } => Wire::ResetAdmin(pb::ResetAdmin { hash: hash.0.to_vec() }),
        Command::Refound => Wire::Refound(pb::Refound {}),
        Command::Compact(step) => Wire::Compact(work::compaction(step)),
        Command::Close { hash } => Wire::Close(pb::Close { hash: hash.0.to_vec() }),
        Command::CreateToken(new) => Wire::CreateToken(new_token(new)),
        Command::RevokeToken { id } => Wire::RevokeToken(token_ref(*id)),
        Command::Members(change) => Wire::Members(members::change(change)),
        Command::RemoteWorkers(change) => Wire::Machines(machines::change(change)),
        Command::RaiseLevel { to } => Wire::RaiseLevel(pb::RaiseLevel { to: to.get() }),
        #[cfg(feature = "next-level")]
        Command::Notch => Wire::Notch(pb::Tick {}),
    }
}

fn pause_queue(action: &str, by: &str, reason: &str) -> Wire {
    let (action, by, reason) = (action.to_owned(), by.to_owned(), reason.to_owned());
    Wire::PauseQueue(pb::PauseQueue { action, by, reason })
}

#[expect(clippy::too_many_lines, reason = "one arm for each command")]
fn from_wire(command: Wire) -> Decoded<Command> {
    let by = |by: &pb::WorkerRef| Ok((worker_id(by.worker)?, Epoch(by.epoch)));
    Ok(match command {
        Wire::Tick(_) => Command::Tick,
        Wire::Submit(new) => Command::Submit(submit_of(new)?),
        Wire::SubmitAll(all) => Command::SubmitAll(submit_all_of(all)?),
        Wire::Bulk(jobs) => Command::Bulk(Box::new(bulk_of(jobs)?)),
        Wire::PauseQueue(of) => {
            Command::PauseQueue { action: of.action.into(), by: of.by, reason: of.reason }
        }
        Wire::ResumeQueue(of) => Command::ResumeQueue { action: of.action.into() },
        Wire::Cancel(of) => Command::Cancel { job: job_id(&of.job)? },
        Wire::Delete(of) => Command::Delete { job: job_id(&of.job)? },
        Wire::SetCapacity(set) => Command::SetCapacity {
            worker: worker_id(set.worker)?,
            capacity: capacity_of(set.capacity.unwrap_or_default()),
        },
        Wire::Drain(drain) => Command::Drain {
            worker: worker_id(drain.worker)?,
            limit: drain.limit_ms.map(Span::from_ms),
        },
        Wire::Resume(of) => Command::Resume { worker: worker_id(of.worker)? },
        Wire::Register(new) => Command::Register(work::registration_of(new)?),
        Wire::Offer(new) => Command::Offer(Box::new(work::offer_of(new)?)),
        Wire::Confirm(of) => by(&of).map(|(worker, epoch)| Command::Confirm { worker, epoch })?,
        Wire::Heartbeat(of) => {
            by(&of).map(|(worker, epoch)| Command::Heartbeat { worker, epoch })?
        }
        Wire::ReportSaturation(report) => super::saturation::command_of(report)?,
        Wire::Renew(all) => Command::Renew(all.workers.iter().map(by).collect::<Decoded<_>>()?),
        Wire::Claim(claim) => work::claim_of(claim)?,
        Wire::AppendLines(append) => work::decode_append_lines(append)?,
        Wire::GiveToken(given) => work::give_token_of(&given)?,
        Wire::Finish(finish) => work::finish_of(finish)?,
        Wire::Leave(of) => by(&of).map(|(worker, epoch)| Command::Leave { worker, epoch })?,
        Wire::Expire(expire) => Command::Expire {
            worker: worker_id(expire.worker)?,
            epoch: Epoch(expire.epoch),
            renewal: expire.renewal,
        },
        Wire::Disconnect(command) => Command::Disconnect(disconnect::from_wire(command)?),
        Wire::PutCron(new) => Command::PutCron(Box::new(new_cron_of(new)?)),
        Wire::DeleteCron(delete) => {
            let (cron, undecided) = delete_cron_of(delete);
            Command::DeleteCron { cron, undecided }
        }
        Wire::Fire(fire) => Command::Fire(fire_of(fire)),
        Wire::PauseCron(of) => Command::PauseCron { cron: key_of(of.action, of.name) },
        Wire::ResumeCron(of) => Command::ResumeCron { cron: key_of(of.action, of.name) },
        Wire::RunCron(run) => {
            let (job, cron) = (job_id(&run.job)?, key_of(run.action, run.name));
            Command::RunCron { cron, job, id_sequence: run.drawn }
        }
        Wire::PutActionConfig(config) => Command::PutActionConfig(action_config_of(config)?),
        Wire::DeleteActionConfig(of) => Command::DeleteActionConfig { action: of.action.into() },
        Wire::Declare(new) => Command::Declare(Box::new(declare_of(new)?)),
        Wire::Report(report) => health::report_of(report)?,
        Wire::ReportConditions(all) => Command::ReportConditions(all.entries),
        Wire::SetCheckSecret(secret) => health::secret_of(secret)?,
        Wire::TestNotifier(test) => health::test_of(test)?,
        Wire::PutSettings(settings) => Command::PutSettings(change_of(settings)?),
        Wire::ResetAdmin(reset) => Command::ResetAdmin { hash: hash_of(&reset.hash)? },
        Wire::Refound(_) => Command::Refound,
        Wire::Compact(step) => Command::Compact(Box::new(work::compaction_of(&step)?)),
        Wire::Close(close) => Command::Close { hash: hash_of(&close.hash)? },
        Wire::CreateToken(new) => Command::CreateToken(Box::new(new_token_of(new)?)),
        Wire::RevokeToken(of) => Command::RevokeToken { id: token_id(&of.token)? },
        Wire::Members(change) => Command::Members(Box::new(members::change_of(change)?)),
        Wire::Machines(change) => Command::RemoteWorkers(Box::new(machines::change_of(change)?)),
        Wire::RaiseLevel(raise) => Command::RaiseLevel { to: Level::new(raise.to) },
        #[cfg(feature = "next-level")]
        Wire::Notch(_) => Command::Notch,
    })
}

fn submit(new: &NewJob) -> pb::Submit {
    pb::Submit {
        job: job_bytes(new.id),
        drawn: new.id_sequence,
        spec: Some(spec(&new.spec)),
        scheduled_at_ms: new.scheduled_at.map(Timestamp::as_ms),
        retries: new.retries.unwrap_or(0),
        no_retries_said: new.retries.is_none(),
        policy: policy(&new.policy),
        retry_from: new.retry_from.map(job_bytes).unwrap_or_default(),
        former: new.retry_chain.map(retry_chain),
        parent: new
            .parent
            .map(|parent| pb::Parent { job: job_bytes(parent.job), lease: parent.lease.0 }),
    }
}

fn submit_of(new: pb::Submit) -> Decoded<NewJob> {
    Ok(NewJob {
        id: job_id(&new.job)?,
        id_sequence: new.drawn,
        spec: spec_of(new.spec.ok_or_else(|| missing("job spec"))?)?,
        scheduled_at: new.scheduled_at_ms.map(at),
        retries: (!new.no_retries_said).then_some(new.retries),
        policy: policy_of(new.policy)?,
        retry_from: optional_job_id(&new.retry_from)?,
        retry_chain: new.former.as_ref().map(retry_chain_of).transpose()?,
        parent: new.parent.as_ref().map(parent_of).transpose()?,
    })
}

fn submit_all(jobs: &[NewJob]) -> pb::SubmitAll {
    pb::SubmitAll { jobs: jobs.iter().map(submit).collect() }
}

/// Decodes a batch, parsing each distinct selector only once.
fn submit_all_of(all: pb::SubmitAll) -> Decoded<Vec<NewJob>> {
    let (mut jobs, mut known) = (Vec::with_capacity(all.jobs.len()), BTreeMap::new());
    for mut new in all.jobs {
        let own = new.policy.as_mut().and_then(|policy| policy.placement.take());
        let mut new = submit_of(new)?;
        if let Some(own) = own {
            let shared = match known.entry((own.selector.clone(), own.prefer, own.worker)) {
                Entry::Occupied(shared) => shared.into_mut(),
                Entry::Vacant(free) => free.insert(placement_of(&own)?),
            };
            new.policy.placement = Some(Arc::clone(shared));
        }
        jobs.push(new);
    }
    Ok(jobs)
}

fn bulk(bulk: &Bulk) -> pb::Bulk {
    let empty = pb::Bulk::default();
    let ids = |jobs: &[JobId]| jobs.iter().copied().map(job_bytes).collect();
    match bulk {
        Bulk::Cancel(jobs) => pb::Bulk { cancel: ids(jobs), ..empty },
        Bulk::Delete(jobs) => pb::Bulk { delete: ids(jobs), ..empty },
        Bulk::Retry(jobs) => pb::Bulk { retry: jobs.iter().map(submit).collect(), ..empty },
    }
}

fn bulk_of(bulk: pb::Bulk) -> Decoded<Bulk> {
    let ids = |jobs: &[Vec<u8>]| jobs.iter().map(|job| job_id(job)).collect::<Decoded<_>>();
    match (bulk.cancel.is_empty(), bulk.delete.is_empty(), bulk.retry.is_empty()) {
        (_, true, true) => ids(&bulk.cancel).map(Bulk::Cancel),
        (true, false, true) => ids(&bulk.delete).map(Bulk::Delete),
        (true, true, false) => {
            bulk.retry.into_iter().map(submit_of).collect::<Decoded<_>>().map(Bulk::Retry)
        }
        _ => Err(DecodeError::new("bulk", "it mixes several operations")),
    }
}

fn action_ref(action: &str) -> pb::ActionRef {
    pb::ActionRef { action: action.to_owned() }
}

fn parent_of(parent: &pb::Parent) -> Decoded<Parent> {
    Ok(Parent { job: job_id(&parent.job)?, lease: lease(parent.lease) })
}
