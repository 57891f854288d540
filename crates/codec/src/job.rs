//! Encodes jobs and output lines for checkpoints, history and output storage.

use std::sync::Arc;

use prost::Message as _;
use stint_core::{
    Alarm, Attempt, AttemptEnd, Children, CronId, CronLink, DefaultedField, DefaultedFields,
    Ending, Epoch, Job, JobExtra, JobResult, JobSpec, Line, Names, Policy, Priority, RetryChain,
    Span, Status, Stream, Timeout, Timestamp,
};
use stint_proto::log::v1 as pb;

use super::offer::{traits, traits_of};
use super::placement::{placement, placement_of};
use super::token::hash_of;
use super::{
    DecodeError, Decoded, at, capacity, capacity_of, decode, job_bytes, job_id, lease, missing,
    optional_job_id, strings, uuid, worker_id,
};

pub fn encode_job(job: &Job) -> Vec<u8> {
    to_wire(job).encode_to_vec()
}

pub fn decode_job(bytes: &[u8]) -> Decoded<Job> {
    from_wire(decode("job", bytes)?)
}

/// Returns the status number of an encoded job, which history uses to count records. Decodes only that field.
/// Returns `u8::MAX`, which is no valid status, for an undecodable record.
pub fn kind_of_job(bytes: &[u8]) -> u8 {
    let job = StatusOnly::decode(bytes).ok();
    job.and_then(|job| u8::try_from(job.status).ok()).unwrap_or(u8::MAX)
}

/// Converts a result of [`kind_of_job`] to a status, or to `None` for an undecodable record.
pub fn status_of_kind(kind: u8) -> Option<Status> {
    status_of(kind.into()).ok()
}

/// A [`pb::Job`] reduced to its status.
#[derive(Clone, PartialEq, prost::Message)]
struct StatusOnly {
    #[prost(uint32, tag = "4")]
    status: u32,
}

pub(super) fn to_wire(job: &Job) -> pb::Job {
    pb::Job {
        id: job_bytes(job.id),
        retry_from: job_bytes(job.retry_from),
        spec: Some(spec(&job.spec)),
        status: status(job.status),
        sequence: job.sequence,
        created_at_ms: job.created_at.as_ms(),
        scheduled_at_ms: job.scheduled_at.as_ms(),
        last_updated_ms: job.last_updated.as_ms(),
        retries_left: job.retries_left,
        retries_total: job.retries_total,
        worker: job.worker.map(stint_core::WorkerId::get),
        delete_requested: job.delete_requested,
        cancel_requested: job.cancel_requested,
        reclaims: job.reclaims,
        attempt_count: job.attempt_count,
        attempts: job.attempts.iter().map(attempt).collect(),
        line_count: job.line_count,
        from_config: job.from_config.iter().map(str::to_owned).collect(),
        parent: job.parent.map(job_bytes).unwrap_or_default(),
        children: (job.children != Children::default()).then(|| children(job.children)),
        ending: job.ending.map(ending),
        token: job.token.map(|hash| hash.0.to_vec()).unwrap_or_default(),
        left_out: job.defaulted.iter().map(left_out).collect(),
        cron: job.cron.map(cron_link),
        policy: policy(&job.policy),
        is_expired: job.is_expired,
        retried_by: job.retried_by.map(job_bytes).unwrap_or_default(),
        former: job.retry_chain.map(retry_chain),
        alarm: alarm(job.alarm),
        slow_ms: job.slow.map(Span::as_ms),
        result: job.result.as_deref().map(result),
    }
}

pub(super) fn from_wire(job: pb::Job) -> Decoded<Job> {
    let more = JobExtra {
        worker: job.worker.map(worker_id).transpose()?,
        delete_requested: job.delete_requested,
        cancel_requested: job.cancel_requested,
        is_expired: job.is_expired,
        retried_by: optional_job_id(&job.retried_by)?,
        reclaims: job.reclaims,
        attempt_count: job.attempt_count,
        attempts: job.attempts.into_iter().map(attempt_of).collect::<Decoded<_>>()?,
        line_count: job.line_count,
        parent: non_empty(&job.parent).map(job_id).transpose()?,
        children: job.children.map(children_of).unwrap_or_default(),
        ending: job.ending.map(ending_of).transpose()?,
        token: non_empty(&job.token).map(hash_of).transpose()?,
        cron: job.cron.as_ref().map(cron_link_of).transpose()?,
        retry_chain: job.former.as_ref().map(retry_chain_of).transpose()?,
        alarm: alarm_of(job.alarm),
        slow: job.slow_ms.map(Span::from_ms),
        result: job.result.map(result_of).transpose()?,
    };
    Ok(Job {
        id: job_id(&job.id)?,
        retry_from: job_id(&job.retry_from)?,
        spec: spec_of(job.spec.ok_or_else(|| missing("job spec"))?)?,
        policy: policy_of(job.policy)?,
        status: status_of(job.status)?,
        sequence: job.sequence,
        created_at: at(job.created_at_ms),
        scheduled_at: at(job.scheduled_at_ms),
        last_updated: at(job.last_updated_ms),
        retries_left: job.retries_left,
        retries_total: job.retries_total,
        from_config: names_of(job.from_config)?,
        defaulted: defaulted_fields_of(&job.left_out)?,
        more: more.into(),
    })
}

pub(super) fn result(result: &JobResult) -> pb::JobResult {
    match result {
        JobResult::Inline(text) => pb::JobResult { text: text.to_string(), bytes: 0, sha256: None },
        JobResult::Reference { location, bytes, sha256 } => {
            pb::JobResult { text: location.clone(), bytes: *bytes, sha256: Some(sha256.to_vec()) }
        }
    }
}

pub(super) fn result_of(result: pb::JobResult) -> Decoded<Arc<JobResult>> {
    let pb::JobResult { text, bytes, sha256 } = result;
    Ok(Arc::new(match sha256.map(<[u8; 32]>::try_from) {
        None => JobResult::Inline(text.into()),
        Some(Ok(sha256)) => JobResult::Reference { location: text, bytes, sha256 },
        Some(Err(_)) => return Err(DecodeError::new("result checksum", "not 32 bytes")),
    }))
}

pub(super) fn alarm(alarm: Alarm) -> Option<pb::Alarm> {
    let at_ms = alarm.due().or(alarm.raised())?.as_ms();
    Some(pb::Alarm { at_ms, is_raised: alarm.raised().is_some() })
}

pub(super) fn alarm_of(alarm: Option<pb::Alarm>) -> Alarm {
    match alarm {
        None => Alarm::Off,
        Some(pb::Alarm { at_ms, is_raised: false }) => Alarm::Set(at(at_ms)),
        Some(pb::Alarm { at_ms, is_raised: true }) => Alarm::Raised(at(at_ms)),
    }
}

pub(super) fn retry_chain(previous: RetryChain) -> pb::Former {
    pb::Former { first: job_bytes(previous.first), attempts: previous.attempts }
}

pub(super) fn retry_chain_of(previous: &pb::Former) -> Decoded<RetryChain> {
    Ok(RetryChain { first: job_id(&previous.first)?, attempts: previous.attempts })
}

/// Maps empty bytes to `None`.
fn non_empty(bytes: &[u8]) -> Option<&[u8]> {
    (!bytes.is_empty()).then_some(bytes)
}

fn children(children: Children) -> pb::Children {
    let Children { total, left, failed } = children;
    pb::Children { total, left, failed }
}

fn children_of(children: pb::Children) -> Children {
    let pb::Children { total, left, failed } = children;
    Children { total, left, failed }
}

fn ending(ending: Ending) -> pb::Ending {
    let (kind, number) = match ending {
        Ending::Success => (0, 0),
        Ending::Failure => (1, 0),
        Ending::Final(final_status) => (2, status(final_status)),
    };
    pb::Ending { kind, status: number }
}

fn ending_of(ending: pb::Ending) -> Decoded<Ending> {
    Ok(match ending.kind {
        0 => Ending::Success,
        1 => Ending::Failure,
        2 => Ending::Final(status_of(ending.status)?),
        other => return Err(DecodeError::new("job ending", other)),
    })
}

fn cron_link(link: CronLink) -> pb::CronLink {
    pb::CronLink { cron: link.id.to_bytes().to_vec(), tick_ms: link.tick.map(Timestamp::as_ms) }
}

fn cron_link_of(link: &pb::CronLink) -> Decoded<CronLink> {
    Ok(CronLink {
        id: uuid("cron id", &link.cron).map(CronId::from_bytes)?,
        tick: link.tick_ms.map(at),
    })
}

/// Encodes a job policy. The default, which most jobs have, is omitted.
pub(super) fn policy(policy: &Policy) -> Option<pb::Policy> {
    let default = Policy::default();
    let level = |priority: Priority| u32::from(priority.level());
    (*policy != default).then(|| pb::Policy {
        priority: Some(policy.priority).filter(|p| *p != default.priority).map(level),
        unique_key: policy.unique_key.clone(),
        expires_at_ms: policy.expires_at.map(Timestamp::as_ms),
        placement: policy.placement.as_deref().map(placement),
    })
}

pub(super) fn policy_of(policy: Option<pb::Policy>) -> Decoded<Policy> {
    let policy = policy.unwrap_or_default();
    let priority =
        |level: u32| Priority::new(level.into()).ok_or_else(|| DecodeError::new("priority", level));
    Ok(Policy {
        priority: policy.priority.map(priority).transpose()?.unwrap_or_default(),
        unique_key: policy.unique_key,
        expires_at: policy.expires_at_ms.map(at),
        placement: policy.placement.as_ref().map(placement_of).transpose()?,
    })
}

pub(super) fn spec(spec: &JobSpec) -> pb::JobSpec {
    let text = |timeout: &Option<Timeout>| timeout.as_ref().map(ToString::to_string);
    pb::JobSpec {
        action: spec.action.to_string(),
        parameters: spec.parameters.as_ref().map(strings),
        capacity_map: spec.capacity_map.as_ref().map(capacity),
        deadline: text(&spec.deadline).unwrap_or_default(),
        stop_timeout: text(&spec.stop_timeout).unwrap_or_default(),
    }
}

pub(super) fn spec_of(spec: pb::JobSpec) -> Decoded<JobSpec> {
    Ok(JobSpec {
        deadline: timeout_of(&spec.deadline)?,
        stop_timeout: timeout_of(&spec.stop_timeout)?,
        action: spec.action.into(),
        parameters: spec.parameters.map(|map| map.entries.into()),
        capacity_map: spec.capacity_map.map(capacity_of),
    })
}

pub(super) fn timeout_of(text: &str) -> Decoded<Option<Timeout>> {
    Timeout::parse(text).map_err(|error| DecodeError::new("duration", error))
}

/// Decodes parameter names, which must be sorted and unique.
fn names_of(names: Vec<String>) -> Decoded<Names> {
    if names.is_sorted_by(|previous, next| previous < next) {
        Ok(names.into_iter().collect())
    } else {
        Err(DecodeError::new("parameter names", "they are not sorted"))
    }
}

fn left_out(what: DefaultedField) -> u32 {
    match what {
        DefaultedField::Deadline => 0,
        DefaultedField::StopTimeout => 1,
        DefaultedField::CapacityMap => 2,
        DefaultedField::Retries => 3,
    }
}

/// Decodes the list of fields that a submission omitted, which must be sorted and unique.
fn defaulted_fields_of(numbers: &[u32]) -> Decoded<DefaultedFields> {
    let known = DefaultedField::ALL.into_iter();
    let all: DefaultedFields = known.filter(|what| numbers.contains(&left_out(*what))).collect();
    if all.iter().map(left_out).eq(numbers.iter().copied()) {
        Ok(all)
    } else {
        Err(DecodeError::new("list of omitted fields", format!("{numbers:?}")))
    }
}

pub(super) fn status(status: Status) -> u32 {
    match status {
        Status::Waiting => 0,
        Status::Running => 1,
        Status::Done => 2,
        Status::Error => 3,
        Status::CancelRequest => 4,
        Status::Cancel => 5,
        Status::Deleted => 6,
        Status::WorkerDead => 7,
        Status::WorkerShutdown => 8,
        Status::WorkerResurrection => 9,
    }
}

pub(super) fn status_of(number: u32) -> Decoded<Status> {
    Status::ALL
        .into_iter()
        .find(|known| status(*known) == number)
        .ok_or_else(|| DecodeError::new("status", number))
}

fn attempt(attempt: &Attempt) -> pb::Attempt {
    pb::Attempt {
        number: attempt.number,
        worker: attempt.worker.get(),
        epoch: attempt.epoch.0,
        lease: attempt.lease.0,
        traits: Some(traits(attempt.traits)),
        started_at_ms: attempt.started_at.as_ms(),
        end: attempt.end.as_ref().map(|(at, end)| {
            let (kind, number, reason) = match end {
                AttemptEnd::Exited(code) => (0, *code, ""),
                AttemptEnd::Signaled(signal) => (1, *signal, ""),
                AttemptEnd::DeadlineExceeded => (2, 0, ""),
                AttemptEnd::Canceled => (3, 0, ""),
                AttemptEnd::CouldNotStart(reason) => (4, 0, reason.as_str()),
                AttemptEnd::WorkerDead => (5, 0, ""),
                AttemptEnd::WorkerShutdown => (6, 0, ""),
            };
            pb::AttemptEnd { at_ms: at.as_ms(), kind, number, reason: reason.to_owned() }
        }),
    }
}

fn attempt_of(attempt: pb::Attempt) -> Decoded<Attempt> {
    let end = attempt.end.map(|end| {
        let kind = match end.kind {
            0 => AttemptEnd::Exited(end.number),
            1 => AttemptEnd::Signaled(end.number),
            2 => AttemptEnd::DeadlineExceeded,
            3 => AttemptEnd::Canceled,
            4 => AttemptEnd::CouldNotStart(end.reason),
            5 => AttemptEnd::WorkerDead,
            6 => AttemptEnd::WorkerShutdown,
            other => return Err(DecodeError::new("attempt end", other)),
        };
        Ok((at(end.at_ms), kind))
    });
    Ok(Attempt {
        number: attempt.number,
        worker: worker_id(attempt.worker)?,
        epoch: Epoch(attempt.epoch),
        lease: lease(attempt.lease),
        traits: traits_of(attempt.traits.unwrap_or_default())?,
        started_at: at(attempt.started_at_ms),
        end: end.transpose()?,
    })
}

/// Encodes a batch of lines for output storage.
pub fn encode_lines(lines: &[Line]) -> Vec<u8> {
    pb::LineBatch { lines: lines.iter().map(line).collect() }.encode_to_vec()
}

pub fn decode_lines(bytes: &[u8]) -> Decoded<Vec<Line>> {
    let batch: pb::LineBatch = decode("line batch", bytes)?;
    batch.lines.into_iter().map(line_of).collect()
}

pub(super) fn line(line: &Line) -> pb::Line {
    let stream = match line.stream {
        Stream::Out => 0,
        Stream::Err => 1,
        Stream::Note => 2,
    };
    pb::Line { stream, text: line.text.clone() }
}

pub(super) fn line_of(line: pb::Line) -> Decoded<Line> {
    let stream = match line.stream {
        0 => Stream::Out,
        1 => Stream::Err,
        2 => Stream::Note,
        other => return Err(DecodeError::new("output stream", other)),
    };
    Ok(Line { stream, text: line.text })
}
