//! Parses a batch one job at a time, because a tree of all values would be many times the size of the text.
//!
//! Unknown fields are rejected here, because one mistake would affect thousands of jobs.

use std::collections::BTreeMap;

use serde_json::value::RawValue;
use stint_proto::v0;

use super::fields::{Fields, Json, wrong};
use super::read::{JOB, job};
use crate::api::{ApiError, Batch, IdempotencyKey, Submission};
use crate::limits::BODY_BYTES_MAX;
use crate::parse::{quoted, shown};
use crate::shape;

/// Parses a batch. Its idempotency key is in a header and is not set here.
pub(in crate::http) fn batch(body: Json<'_>) -> Result<Batch, ApiError> {
    let text = body.text()?;
    let not_json = |error: serde_json::Error| {
        let reason =
            if error.is_data() { "expected an object".to_owned() } else { error.to_string() };
        ApiError::InvalidJson(format!("the body is not JSON like {{\"jobs\":[...]}}: {reason}"))
    };
    let fields: BTreeMap<String, &RawValue> = serde_json::from_str(&text).map_err(not_json)?;
    let mut jobs: Option<Vec<&RawValue>> = None;
    for (name, value) in fields {
        if !name.eq_ignore_ascii_case("jobs") {
            let reason = "a batch has only `jobs`; send a key for the whole batch as the Idempotency-Key header";
            return Err(ApiError::invalid_value(shown(&name), reason));
        }
        if !value.get().starts_with(['[', '{'])
            && let Some(other) = serde_json::from_str(value.get()).map_err(not_json)?
        {
            return Err(wrong("jobs", "an array of objects", &other));
        }
        let is_object = |_| ApiError::field("jobs", "an array of objects", "an object");
        jobs = serde_json::from_str(value.get()).map_err(is_object)?;
    }
    Batch::read(jobs.unwrap_or_default(), |job| with_key(fields_of(job.get())?))
}

/// Parses one job's JSON as `POST /jobs/batch` does, and converts it to a gRPC request. The action may be
/// missing.
///
/// # Errors
/// Returns a message that names the invalid field and the expected value.
pub fn job_of_json(text: &str) -> Result<v0::SubmitJobRequest, String> {
    let fields = fields_of(text).map_err(|error| error.to_string())?;
    let has_priority = fields.has("priority");
    let job = shape::submission(with_key(fields).map_err(|error| error.to_string())?);
    Ok(v0::SubmitJobRequest { priority: job.priority.filter(|_| has_priority), ..job })
}

fn fields_of(text: &str) -> Result<Fields, ApiError> {
    if !text.starts_with('{') {
        let reason =
            format!("expected an object like {{\"action\":\"noop\"}}, got {}", quoted(text));
        return Err(ApiError::InvalidParameters(reason));
    }
    if text.len() > BODY_BYTES_MAX {
        let reason = format!("the job has more than {BODY_BYTES_MAX} bytes");
        return Err(ApiError::InvalidParameters(reason));
    }
    let fields = Json(text.as_bytes()).fields(JOB)?;
    let Some(name) = fields.others.first() else { return Ok(fields) };
    Err(ApiError::invalid_value(
        name,
        format!("there is no such field; a job has {}", JOB.join(", ")),
    ))
}

fn with_key(mut fields: Fields) -> Result<Submission, ApiError> {
    let key = Some(fields.text("idempotencyKey")?).filter(|key| !key.is_empty());
    let key = key.map(|key| IdempotencyKey::parse("idempotencyKey", key.as_bytes())).transpose()?;
    Ok(Submission { key, ..job(&mut fields)? })
}
