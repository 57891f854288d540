//! Encodes commands, which are the payload of log entries.

use bytes::Bytes;
use prost::Message as _;
use stint_core::{ClaimScope, Command, Feature, Level, Parent, RunWait, Timestamp};
use stint_proto::log::v1 as pb;
use stint_proto::log::v1::proposal::Command as Case;

use crate::audited::Origin;
use crate::convert::{Convert, Format, from_wire, required};
use crate::limits::{DECLARATIONS_BYTES_MAX, PROPOSAL_BYTES_MAX, VALUES_BYTES_MAX};
use crate::{DecodeError, Decoded, decode, decode_strict, wire_level};

/// Encodes a command without a timestamp, which only the leader assigns.
pub fn encode_command(command: &Command) -> Bytes {
    let level = wire_level(level_to_store(command));
    pb::Proposal { level, ..command.to_wire() }.encode_to_vec().into()
}

/// Returns the maximum encoded size of a command.
pub const fn bytes_max(command: &Command) -> usize {
    if let Command::Secrets(_)
    | Command::Declare(_)
    | Command::SubmitAll(_)
    | Command::ResetTime(_) = command
    {
        DECLARATIONS_BYTES_MAX
    } else if let Command::Submit(_)
    | Command::Bulk(_)
    | Command::Correct { .. }
    | Command::Update { .. }
    | Command::PutCron(_)
    | Command::RunCron { .. }
    | Command::Finish { .. } = command
    {
        VALUES_BYTES_MAX
    } else {
        PROPOSAL_BYTES_MAX
    }
}

/// Returns the feature level that a replica must support to store this command in its log. Every data directory
/// records the floor, so an entry does not repeat it.
fn level_to_store(command: &Command) -> Level {
    if let Command::RaiseLevel { to } = command {
        return *to;
    }
    command.newer_feature().map_or(Level::FIRST, Feature::level)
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
    let mut proposal = decode_strict("proposal", bytes, |proposal: &pb::Proposal| proposal.level)?;
    let (at, origin) = (from_wire(proposal.at_ms)?, from_wire(proposal.origin.take())?);
    let command = from_wire(proposal)?;
    // Do not trust the feature level that the proposal declares.
    let level = level_to_store(&command);
    if level > Level::NEWEST {
        return Err(DecodeError::TooNew { what: "proposal", level });
    }
    Ok((at, command, origin))
}

/// Decodes a proposal into its timestamp and command.
#[cfg(test)]
pub(crate) fn decode_proposal(bytes: &[u8]) -> Decoded<(Timestamp, Command)> {
    decode_audited(bytes).map(|(at, command, _)| (at, command))
}

/// Decodes a command and ignores unknown fields. Never use this for the log, which all replicas must read
/// identically.
pub(crate) fn decode_known(bytes: &[u8]) -> Decoded<Command> {
    from_wire(decode::<pb::Proposal>("proposal", bytes)?)
}

oneof! {
    Command => Proposal.command: proposal::Command, "command" {
        Tick {} => Tick(Tick),
        Submit(new) => Submit,
        SubmitAll(jobs) => SubmitAll,
        Bulk(jobs) => Bulk,
        PauseQueue { action, by, reason } => PauseQueue(PauseQueue),
        ResumeQueue { action } => ResumeQueue(ActionRef),
        StartMaintenance(new) => StartMaintenance,
        EndMaintenance { id } => EndMaintenance(MaintenanceRef),
        Correct { job, parameters } => Correct(Correct),
        Update { job, parameters, at: at_ms, delay: delay_ms, replaces, key, defaulted: left_out } => Update(Update),
        Cancel { job } => Cancel(JobRef),
        ForceCancel { job } => ForceCancel(JobRef),
        Decide { job, decision } => Decide(Decide),
        ReportFullTeams(teams) => ReportFullTeams(ReportFullTeams),
        EndWaits(jobs) => EndWaits(EndWaits),
        Delete { job } => Delete(JobRef),
        SetCapacity { worker, capacity } => SetCapacity(SetCapacity),
        Drain { worker, limit: limit_ms } => Drain(Drain),
        Resume { worker } => Resume(Resume),
        Register(new) => Register,
        Offer(new) => Offer,
        Confirm { worker, epoch } => Confirm(WorkerRef),
        Heartbeat { worker, epoch } => Heartbeat(WorkerRef),
        Renew(workers) => Renew(Renew),
        ReportSaturation { worker, epoch, report } => ReportSaturation(ReportSaturation),
        AppendLines { worker, epoch, job, lease, first, lines: (lines, chunk) } => AppendLines(AppendLines),
        ReportProgress { worker, epoch, job, lease, progress } => ReportProgress(ReportProgress),
        ReportLateStart { worker, epoch, job, lease } => ReportLateStart(ReportLateStart),
        GiveToken { worker, epoch, job, lease, hash, submits } => GiveToken(GiveToken),
        NumberChildren { run with RUN, submissions } => NumberChildren(NumberChildren),
        ReportWaits(waits) => ReportWaits(ReportWaits),
        Finish { worker, epoch, runs, claim } => Finish(Finish),
        Leave { worker, epoch } => Leave(WorkerRef),
        Expire { worker, epoch, renewal } => Expire(Expire),
        Disconnect(command) => Disconnect,
        PutCron(new) => PutCron,
        DeleteCron { cron: (action, name), undecided } => DeleteCron(DeleteCron),
        Fire(firings) => Fire(Fire),
        PauseCron { cron: (action, name) } => PauseCron(CronRef),
        ResumeCron { cron: (action, name) } => ResumeCron(CronRef),
        RunCron { cron: (action, name), job, id_sequence: drawn, options } => RunCron(RunCron),
        Backfill(change) => Backfill,
        PutActionConfig(config) => PutActionConfig,
        DeleteActionConfig { action } => DeleteActionConfig(ActionRef),
        Declare(new) => Declare,
        Report { check, report: (kind, exit_code, output), run } => Report(Report),
        ReportConditions(all) => ReportConditions,
        SetCheckSecret { check, hash } => SetCheckSecret(SetCheckSecret),
        TestNotifier { notifier, job, id_sequence: drawn } => TestNotifier(TestNotifier),
        PutSettings(change) => PutSettings,
        ResetAdmin { hash } => ResetAdmin(ResetAdmin),
        ResetAfterRecovery {} => Refound(Refound),
        ResetTime(reset) => ResetTime,
        RedateJobs(jobs) => RedateJobs(RedateJobs),
        Compact(step) => Compact,
        Close { hash } => Close(Close),
        CreateToken(new) => CreateToken,
        RevokeToken { id: token } => RevokeToken(TokenRef),
        Secrets(change) => Secrets,
        Members(change) => Members,
        RemoteWorkers(change) => Machines,
        RaiseLevel { to with TARGET } => RaiseLevel(RaiseLevel),
    }
    encode {
        Self::Claim { worker, epoch, scope } => encode_claim(worker.get(), epoch.0, scope),
    }
    decode {
        Case::Claim(pb::Claim { worker, epoch, max }) => decode_claim(worker, epoch, ClaimScope::up_to(max)),
        Case::ClaimSeries(pb::ClaimSeries { worker, epoch, max, lengths }) => {
            decode_claim(worker, epoch, ClaimScope::Any { max, lengths })
        }
        Case::ClaimExempt(pb::ClaimExempt { worker, epoch, exemption }) => {
            decode_claim(worker, epoch, ClaimScope::Exempt(from_wire(exemption)?))
        }
    }
}

/// Chooses among the three messages that store a claim.
fn encode_claim(worker: u64, epoch: u64, scope: &ClaimScope) -> Case {
    match scope.clone() {
        ClaimScope::Any { max, lengths } if lengths.is_empty() => {
            Case::Claim(pb::Claim { worker, epoch, max })
        }
        ClaimScope::Any { max, lengths } => {
            Case::ClaimSeries(pb::ClaimSeries { worker, epoch, max, lengths })
        }
        ClaimScope::Exempt(exemption) => {
            Case::ClaimExempt(pb::ClaimExempt { worker, epoch, exemption: exemption.to_wire() })
        }
    }
}

fn decode_claim(worker: u64, epoch: u64, scope: ClaimScope) -> Decoded<Command> {
    Ok(Command::Claim { worker: from_wire(worker)?, epoch: from_wire(epoch)?, scope })
}

convert! {
    ClaimScope => pb::NextClaim {
        |scope| match scope {
            Self::Any { max, lengths } => pb::NextClaim { max: *max, lengths: lengths.clone(), exemption: None },
            Self::Exempt(exemption) => pb::NextClaim { exemption: exemption.to_wire(), ..pb::NextClaim::default() },
        },
        |wire| match wire.exemption {
            None => Ok(Self::Any { max: wire.max, lengths: wire.lengths }),
            Some(exemption) => from_wire(exemption).map(Self::Exempt),
        },
    }
}

record! {
    RunWait => RunWait { run with RUN, awaited }
}

const RUN: Format<Parent, Option<pb::Parent>> =
    Format { encode: |run| Some(run.to_wire()), decode: |wire| required(wire, "run") };

/// The target of `RaiseLevel`. Unlike other levels, it is written even if it is the first.
const TARGET: Format<Level, u32> = Format { encode: |level| level.get(), decode: from_wire };
