//! Validates a request to run a job, and turns it into the job to propose.

use std::sync::Arc;
use std::time::Duration;

use stint_core::limits::{ENCODING_BYTES_MAX, TRACE_STATE_BYTES_MAX};
use stint_core::{
    After, JobId, JobSpec, NewJob, NewJobExtra, Parameters, Placement, Policy, Prefer, Replace,
    Span, Start, Timestamp, TraceContext, UniqueUntil, is_encoding,
};
use stint_proto::v0;
use stint_trace::TraceParent;

use super::{ApiError, Caller, IdempotencyKey, after, wait_time};
use crate::parse;

/// A request to run a job.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Submission {
    pub(crate) spec: JobSpec,
    /// `None` selects the action's default.
    pub(crate) retries: Option<u32>,
    /// The earliest start time. `None` means now.
    pub(crate) scheduled_at: Option<Timestamp>,
    /// The time until the earliest start, instead of `scheduled_at`.
    delay: Option<Span>,
    pub(super) replace: Option<Replace>,
    trace: Option<Arc<TraceContext>>,
    pub(crate) policy: Policy,
    /// The jobs to wait for. `after` looks up their outcomes before the job is proposed.
    pub(crate) after: Option<After>,
    /// The only step of the workflow to run.
    pub(crate) only: Option<String>,
    pub(crate) key: Option<IdempotencyKey>,
    /// How long the response waits for the job to finish.
    pub(crate) wait: Duration,
    /// Whether that wait lasts through the job's retries.
    pub(crate) follows_retries: bool,
}

impl Submission {
    pub(crate) fn from_request(request: v0::SubmitJobRequest) -> Result<Self, ApiError> {
        let replace = replace_of(&request)?;
        let (scheduled_at, delay) = start_time(request.scheduled_at, &request.delay)?;
        let v0::SubmitJobRequest { capacity_map, deadline, stop_timeout, retries, .. } = request;
        let (spec, retries) = parse::job_options(capacity_map, &deadline, &stop_timeout, retries)?
            .into_spec(request.action, encoded(request.parameters, request.encodings)?);
        let moments = [("finished", UniqueUntil::Finished), ("started", UniqueUntil::Started)];
        let unique_until = parse::one_of("uniqueUntil", moments, &request.unique_until)?;
        if unique_until == UniqueUntil::Started && request.unique_key.is_empty() {
            return Err(ApiError::field(
                "uniqueKey",
                "a key, because uniqueUntil is set",
                "nothing",
            ));
        }
        let trace = trace_of(&request.traceparent, &request.tracestate)?;
        let priority = parse::priority(request.priority)?;
        let expires_at = parse::instant("expiresAt", request.expires_at)?;
        let known = Prefer::ALL.map(|one| (one.name(), Some(one)));
        let prefer = parse::one_of("prefer", known, &request.prefer)?;
        let policy = Policy {
            priority,
            unique_key: Some(request.unique_key).filter(|key| !key.is_empty()),
            unique_until,
            expires_at,
            placement: Placement::of(parse::selector(&request.r#where)?, prefer),
        };
        let key = IdempotencyKey::from_field(&request.idempotency_key)?;
        let after = after::read(&request.after, &request.when)?;
        let only = Some(request.only).filter(|step| !step.is_empty());
        if only.is_some() && after.is_some() {
            return Err(ApiError::invalid_value(
                "only",
                "it cannot be combined with `after`".to_owned(),
            ));
        }
        let (wait, follows_retries) = (wait_time(&request.wait)?, request.follow_retries);
        Ok(Self {
            spec,
            retries,
            scheduled_at,
            delay,
            replace,
            trace,
            policy,
            after,
            only,
            key,
            wait,
            follows_retries,
        })
    }

    /// Builds the job to propose, given its id and the state sequence number at which the id was generated.
    pub(super) fn into_job(self, caller: &Caller, id: JobId, generated: u64) -> NewJob {
        let Self {
            spec,
            retries,
            scheduled_at,
            delay,
            replace,
            trace,
            policy,
            after,
            only,
            key: _,
            wait: _,
            follows_retries: _,
        } = self;
        let trace = trace.or_else(|| Some(trace_context(caller.context.trace?, "")));
        let submitted_by = caller.submitter_of(&spec.action).or(replace.and(caller.first_try()));
        let extra = NewJobExtra {
            delay,
            is_only_retry: false,
            trace,
            submitted_by,
            submitter: None,
            is_restricted: false,
            returns_to: None,
            replace,
        };
        let (retry_from, retry_chain, parent) = (None, None, caller.parent());
        NewJob {
            id,
            id_sequence: generated,
            spec,
            scheduled_at,
            retries,
            parent,
            policy,
            retry_from,
            retry_chain,
            start: after.map(Start::After).or(only.map(Start::Only)).map(Box::new),
            origin: None,
            extra: (extra != NewJobExtra::default()).then(|| Box::new(extra)),
        }
    }
}

/// Parses the fields `uniqueReplace` and `delayMax`.
fn replace_of(request: &v0::SubmitJobRequest) -> Result<Option<Replace>, ApiError> {
    let delay_max = parse::timeout("delayMax", &request.delay_max)?.map(|most| most.span());
    let (field, problem) = if !request.unique_replace {
        if delay_max.is_none() {
            return Ok(None);
        }
        ("delayMax", "it needs uniqueReplace")
    } else if request.unique_key.is_empty() {
        ("uniqueReplace", "it needs a uniqueKey")
    } else if !request.after.is_empty() {
        ("uniqueReplace", "it cannot be combined with `after`")
    } else if request.unique_until == "started" {
        ("uniqueUntil", "remove it, because uniqueReplace already queues one more job during a run")
    } else {
        return Ok(Some(Replace { delay_max }));
    };
    Err(ApiError::invalid_value(field, problem))
}

/// Parses the fields `scheduledAt` and `delay`, which exclude each other.
pub(super) fn start_time(
    at: Option<prost_types::Timestamp>,
    delay: &str,
) -> Result<(Option<Timestamp>, Option<Span>), ApiError> {
    let delay = parse::timeout("delay", delay)?.map(|delay| delay.span());
    if delay.is_some() && at.is_some() {
        return Err(ApiError::field("delay", "either a delay or scheduledAt", "both"));
    }
    Ok((parse::instant("scheduledAt", at)?, delay))
}

/// Converts parameters, and gives them their encodings.
pub(crate) fn encoded(
    parameters: Option<v0::StringMap>,
    encodings: Option<v0::StringMap>,
) -> Result<Option<Parameters>, ApiError> {
    let mut parameters = parse::parameters(parameters);
    for (name, text) in encodings.unwrap_or_default().entries {
        let field = || format!("encodings.{}", parse::shown(&name));
        if !is_encoding(&text) {
            let expected = format!("a JSON object of at most {ENCODING_BYTES_MAX} bytes");
            return Err(ApiError::field(field(), expected, parse::quoted(&text)));
        }
        if !parameters.as_mut().is_some_and(|all| all.set_encoding(&name, &text)) {
            return Err(ApiError::invalid_value(field(), "there is no such parameter"));
        }
    }
    Ok(parameters)
}

/// Validates a trace context. A state that is only too long is dropped, as W3C Trace Context allows.
fn trace_of(parent: &str, state: &str) -> Result<Option<Arc<TraceContext>>, ApiError> {
    let parsed = TraceParent::parse(parent);
    if parsed.is_none() && !parent.is_empty() {
        return Err(ApiError::field("traceparent", "a W3C trace context", parse::quoted(parent)));
    }
    if !state.is_empty()
        && (parsed.is_none() || !state.bytes().all(|byte| matches!(byte, b' '..=b'~')))
    {
        return Err(ApiError::field(
            "tracestate",
            "ASCII text, with a traceparent",
            parse::quoted(state),
        ));
    }
    Ok(parsed.map(|parent| trace_context(parent, state)))
}

/// Builds a job's trace context, without `state` if that is too long.
fn trace_context(parent: TraceParent, state: &str) -> Arc<TraceContext> {
    let state = if state.len() <= TRACE_STATE_BYTES_MAX { state } else { "" };
    Arc::new(TraceContext { parent: parent.to_string(), state: state.to_owned() })
}
