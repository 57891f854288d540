//! Encodes submissions, jobs and output lines.

use stint_core::{
    Attempt, AttemptEnd, Bulk, ChildSubmission, Children, CronLink, Debounce, DefaultedField,
    DefaultedFields, Ending, Job, JobExtra, JobResult, JobSpec, Line, Names, NewJob, NewJobExtra,
    NumberedChild, Parent, Policy, Priority, Replace, RetryChain, SeriesPlace, Status, Stream,
    Timestamp, TraceContext, UniqueUntil,
};
use stint_proto::log::v1 as pb;

use crate::DecodeError;
use crate::convert::{Format, array, from_wire, or_default, required, unless_default};

record! {
    NewJob => Submit {
        id: job,
        id_sequence: drawn,
        spec,
        scheduled_at: scheduled_at_ms,
        retries: (retries, no_retries_said) with RETRIES,
        policy,
        retry_from,
        retry_chain: former,
        parent,
        start,
        origin,
        extra,
    }
    NewJobExtra => SubmitExtra { delay: delay_ms, is_only_retry, trace, submitted_by, submitter, is_restricted, returns_to, replace }
    Replace => Replace { delay_max: delay_max_ms }
    Debounce => Debounce { since: since_ms, is_merged, replaced_by }
    TraceContext => TraceContext { parent, state }
    Job => Job {
        id,
        retry_from,
        spec,
        policy,
        status,
        sequence,
        created_at: created_at_ms,
        scheduled_at: scheduled_at_ms,
        last_updated: last_updated_ms,
        retries_left,
        retries_total,
        from_config,
        defaulted: left_out,
        is_delayed,
        submitter,
        extra as JobExtra {
            worker,
            delete_requested,
            cancel_requested,
            is_expired,
            retried_by,
            last_error,
            is_dismissed,
            is_moved,
            retry_chain: former,
            reclaims,
            attempt_count,
            attempts,
            line_count,
            stored_bytes,
            disowned_lease,
            parent,
            children,
            ending,
            token,
            submits,
            submitted_by,
            trace,
            snoozed_until: snoozed_until_ms,
            series,
            cron,
            scheduled,
            alarm,
            slow: slow_ms,
            result,
            result_encoding,
            flow,
            progress,
            first_day,
            revision,
            debounce,
        },
    }
    JobSpec => JobSpec { action, parameters, capacity_map, deadline, stop_timeout }
    Policy => Policy { priority, unique_key, unique_until, expires_at: expires_at_ms, placement }
    Attempt => Attempt { number, worker, host, epoch, lease, traits, started_at: started_at_ms, end, usage }
    SeriesPlace => SeriesPlace { first, has_slot, is_prefetched }
    Parent => Parent { job, lease }
    ChildSubmission => ChildSubmission { id, work }
    NumberedChild => NumberedChild { parent, submission as ChildSubmission { id, work }, number }
    Children => Children { total, left, failed }
    RetryChain => Former { first, attempts }
    CronLink => CronLink { id: cron, tick: tick_ms }
    Line => Line { stream, text }
}

numbered! {
    Status, "status" {
        Waiting = 0,
        Running = 1,
        Done = 2,
        Error = 3,
        CancelRequest = 4,
        Cancel = 5,
        Deleted = 6,
        WorkerDead = 7,
        WorkerShutdown = 8,
        WorkerResurrection = 9,
    }
    DefaultedField, "omitted field" { Deadline = 0, StopTimeout = 1, CapacityMap = 2, Retries = 3 }
    UniqueUntil, "unique_until" { Finished = 0, Started = 1 }
    Stream, "output stream" { Out = 0, Err = 1, Note = 2 }
}

tagged! {
    Ending => Ending by wire.kind, "job ending" { 0 => Success {}, 1 => Failure {}, 2 => Final(status), }
}

tagged! {
    AttemptEnd => AttemptEnd by wire.kind, "attempt end" {
        0 => Exited(number),
        1 => Signaled(number),
        2 => DeadlineExceeded {},
        3 => Canceled {},
        4 => CouldNotStart(reason),
        5 => WorkerDead {},
        6 => WorkerShutdown {},
        7 => Interrupted {},
        135 => Snoozed(snooze_ms),
        136 => BadResult(reason),
    }
}

/// A submission's retry count, and a flag that is set if it has none.
const RETRIES: Format<Option<u32>, (u32, bool)> = Format {
    encode: |retries| (retries.unwrap_or(0), retries.is_none()),
    decode: |(count, is_unset)| Ok((!is_unset).then_some(count)),
};

convert! {
    JobSpec => Option<pb::JobSpec> { |spec| Some(spec.to_wire()), |wire| required(wire, "job spec") }
    Policy => Option<pb::Policy> { |policy| unless_default(policy), |wire| or_default(wire) }
    Children => Option<pb::Children> { |children| unless_default(children), |wire| or_default(wire) }
    Priority => Option<u32> { |priority| unless_default(priority), |wire| wire.map_or(Ok(Self::default()), from_wire) }
    Priority => u32 {
        |priority| priority.level().into(),
        |level| Self::new(level.into()).ok_or_else(|| DecodeError::new("priority", level)),
    }
    (Timestamp, AttemptEnd) => pb::AttemptEnd {
        |(at, end)| pb::AttemptEnd { at_ms: at.as_ms(), ..end.to_wire() },
        |wire| Ok((Timestamp::from_ms(wire.at_ms), from_wire(wire)?)),
    }
    /// Parameter names must be sorted and unique.
    Names => Vec<String> {
        |names| names.iter().map(str::to_owned).collect(),
        |names| if names.is_sorted_by(|previous, next| previous < next) {
            Ok(names.into_iter().collect())
        } else {
            Err(DecodeError::new("parameter names", "they are not sorted"))
        },
    }
    /// The fields that a submission omitted must be sorted and unique.
    DefaultedFields => Vec<u32> {
        |fields| fields.iter().map(|field| field.to_wire()).collect(),
        |numbers| if numbers.is_sorted_by(|previous, next| previous < next) {
            numbers.into_iter().map(DefaultedField::from_wire).collect()
        } else {
            Err(DecodeError::new("list of omitted fields", format!("{numbers:?}")))
        },
    }
    JobResult => pb::JobResult {
        |result| match result {
            Self::Inline(text) => pb::JobResult { text: text.to_string(), bytes: 0, sha256: None },
            Self::Reference { location, bytes, sha256 } => {
                pb::JobResult { text: location.clone(), bytes: *bytes, sha256: Some(sha256.to_vec()) }
            }
        },
        |pb::JobResult { text, bytes, sha256 }| Ok(match sha256 {
            None => Self::Inline(text.into()),
            Some(sum) => Self::Reference { location: text, bytes, sha256: array("result checksum", &sum)? },
        }),
    }
    Bulk => pb::Bulk {
        |bulk| match bulk {
            Self::Cancel(jobs) => pb::Bulk { cancel: jobs.to_wire(), ..pb::Bulk::default() },
            Self::Delete(jobs) => pb::Bulk { delete: jobs.to_wire(), ..pb::Bulk::default() },
            Self::Retry(jobs) => pb::Bulk { retry: jobs.to_wire(), ..pb::Bulk::default() },
            Self::Dismiss(jobs) => pb::Bulk { dismiss: jobs.to_wire(), ..pb::Bulk::default() },
        },
        |wire| match (wire.cancel.len(), wire.delete.len(), wire.retry.len(), wire.dismiss.len()) {
            (_, 0, 0, 0) => from_wire(wire.cancel).map(Self::Cancel),
            (0, _, 0, 0) => from_wire(wire.delete).map(Self::Delete),
            (0, 0, _, 0) => from_wire(wire.retry).map(Self::Retry),
            (0, 0, 0, _) => from_wire(wire.dismiss).map(Self::Dismiss),
            _ => Err(DecodeError::new("bulk", "it mixes several operations")),
        },
    }
}
