//! A job's spans: one for the whole job, and a wait and a run span for each attempt.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use opentelemetry::KeyValue;
use opentelemetry::trace::{SpanId, SpanKind};
use stint_core::{Attempt, AttemptEnd, Event, Job, Status, Timestamp};

use crate::identity::{self, SpanRole};
use crate::{Exporter, Span};

pub(crate) fn export(exporter: &Exporter, event: &Event) {
    let Some(job) = event.job().filter(|job| identity::is_sampled(job.id, exporter.share)) else {
        return;
    };
    if let (Event::Claimed(_), Some(attempt)) = (event, job.extra().attempts.last()) {
        exporter.export(wait(job, attempt));
    }
    if let Some((attempt, end)) = event.ended_run() {
        exporter.export(run(job, attempt, end));
    }
    if matches!(event, Event::Ended(_)) {
        exporter.export(job_span(job));
    }
}

/// Builds the root span, from the job's creation to its end.
fn job_span(job: &Job) -> Span {
    let mut attributes = vec![
        KeyValue::new("stint.job.id", job.id.to_string()),
        KeyValue::new("stint.job.action", job.spec.action.to_string()),
        KeyValue::new("stint.job.status", job.status.name()),
        KeyValue::new("stint.job.attempts", i64::from(job.extra().attempt_count)),
        KeyValue::new("stint.job.priority", i64::from(job.policy.priority.level())),
    ];
    if job.retry_from != job.id {
        attributes.push(KeyValue::new("stint.job.retry_from", job.retry_from.to_string()));
    }
    if let Some(parent) = job.extra().parent {
        attributes.push(KeyValue::new("stint.job.parent", parent.to_string()));
    }
    // Link to the separate trace of the submitting job, or of the job that this one retries.
    let first = job
        .extra()
        .parent
        .or(job.extra().submitted_by)
        .or((job.retry_from != job.id).then_some(job.retry_from));
    Span {
        name: format!("job {}", job.spec.action),
        parent: SpanId::INVALID,
        attributes,
        link: first.map(|other| identity::context(other, SpanRole::Job)),
        failure: (job.status == Status::Error).then(|| "the job has failed".to_owned()),
        ..of(job, SpanRole::Job, job.created_at, job.last_updated)
    }
}

/// Builds the span from when the job became claimable to its claim.
fn wait(job: &Job, attempt: &Attempt) -> Span {
    let lost = job.extra().attempts.iter().rev().nth(1).and_then(|before| before.end.as_ref());
    let since = job.due_since().max(lost.map_or(job.created_at, |(at, _)| *at));
    Span {
        name: "wait".to_owned(),
        attributes: of_attempt(attempt),
        ..of(job, SpanRole::Wait(attempt.number), since, attempt.started_at)
    }
}

/// Builds the span from an attempt's claim to its end.
fn run(job: &Job, attempt: &Attempt, (at, end): &(Timestamp, AttemptEnd)) -> Span {
    let mut attributes = of_attempt(attempt);
    let failure = match end {
        AttemptEnd::Exited(code) => {
            attributes.push(KeyValue::new("process.exit.code", i64::from(*code)));
            (*code != 0).then(|| format!("exit code {code}"))
        }
        AttemptEnd::Signaled(signal) => Some(format!("ended by signal {signal}")),
        AttemptEnd::DeadlineExceeded => Some("deadline exceeded".to_owned()),
        AttemptEnd::CouldNotStart(why) => Some(format!("could not start: {why}")),
        AttemptEnd::WorkerDead => Some("the worker died".to_owned()),
        AttemptEnd::Interrupted => Some("the shared process ended".to_owned()),
        AttemptEnd::BadResult(why) => Some(why.to_string()),
        AttemptEnd::Canceled | AttemptEnd::Snoozed(_) | AttemptEnd::WorkerShutdown => None,
    };
    Span {
        name: "run".to_owned(),
        attributes,
        failure,
        ..of(job, SpanRole::Run(attempt.number), attempt.started_at, *at)
    }
}

fn of_attempt(attempt: &Attempt) -> Vec<KeyValue> {
    vec![
        KeyValue::new("stint.attempt", i64::from(attempt.number)),
        KeyValue::new("stint.worker.id", attempt.worker.to_string()),
        KeyValue::new("stint.lease", attempt.lease.to_string()),
    ]
}

/// Builds an unnamed child of the job's root span.
fn of(job: &Job, role: SpanRole, start: Timestamp, end: Timestamp) -> Span {
    Span {
        context: identity::context(job.id, role),
        parent: identity::span(job.id, SpanRole::Job),
        is_parent_remote: false,
        kind: SpanKind::Internal,
        name: String::new(),
        start: time(start),
        end: time(end),
        attributes: Vec::new(),
        link: None,
        failure: None,
    }
}

fn time(at: Timestamp) -> SystemTime {
    UNIX_EPOCH.checked_add(Duration::from_millis(at.as_ms())).unwrap_or(UNIX_EPOCH)
}
