//! Parses a batch one job at a time, because a tree of all values would be many times the size of the text.
//!
//! Unknown fields are rejected here, because one mistake would affect thousands of jobs.

use std::collections::BTreeMap;

use serde_json::Value;
use serde_json::value::RawValue;
use stint_core::Timeout;
use stint_proto::schema::Request as _;
use stint_proto::v0;

use super::fields::{Fields, wrong};
use super::json;
use crate::api::{ApiError, Batch, Submission};
use crate::limits::BODY_BYTES_MAX;
use crate::parse::{quoted, shown};

/// Parses a batch. Its idempotency key is in a header and is not set here.
pub(super) fn batch(body: &[u8]) -> Result<Batch, ApiError> {
    let text = json::text(body)?;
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
    Batch::read(jobs.unwrap_or_default(), |job| {
        Submission::from_request(request_of(job.get(), false)?)
    })
}

/// Parses one job's JSON as `POST /jobs/batch` does, and converts it to a gRPC request. The action may be
/// missing.
///
/// # Errors
/// Returns a message that names the invalid field and the expected value.
pub fn job_of_json(text: &str) -> Result<v0::SubmitJobRequest, String> {
    let request = request_of(text, true).map_err(|error| error.to_string())?;
    let job = Submission::from_request(request.clone()).map_err(|error| error.to_string())?;
    // The command line derives idempotency keys from the request, so equal values must be spelled alike.
    let duration = |timeout: Option<Timeout>| timeout.map_or_default(|it| it.text().to_owned());
    let selector = job.policy.placement.as_ref().and_then(|it| it.selector.as_ref());
    Ok(v0::SubmitJobRequest {
        deadline: duration(job.spec.deadline),
        stop_timeout: duration(job.spec.stop_timeout),
        r#where: selector.map_or_default(ToString::to_string),
        ..request
    })
}

/// In a file, as in a jobs file, a parameter can also be a boolean or an integer.
fn request_of(text: &str, is_from_file: bool) -> Result<v0::SubmitJobRequest, ApiError> {
    if !text.starts_with('{') {
        let reason =
            format!("expected an object like {{\"action\":\"noop\"}}, got {}", quoted(text));
        return Err(ApiError::InvalidParameters(reason));
    }
    if text.len() > BODY_BYTES_MAX {
        let reason = format!("the job has more than {BODY_BYTES_MAX} bytes");
        return Err(ApiError::InvalidParameters(reason));
    }
    let names = v0::SubmitJobRequest::FIELDS.iter().map(|field| (field.json_name, Value::Null));
    let mut fields = json::parse(text.as_bytes(), Fields::new(names.collect()))?;
    if is_from_file && let Some(Value::Object(parameters)) = fields.slot("parameters") {
        for value in
            parameters.values_mut().filter(|it| it.is_boolean() || it.is_i64() || it.is_u64())
        {
            *value = value.to_string().into();
        }
    }
    let Some(name) = fields.unknown.first() else { return fields.into_request() };
    let mut names: Vec<_> =
        fields.names().filter(|name| !matches!(*name, "wait" | "followRetries")).collect();
    names.sort_by_key(|name| *name != "idempotencyKey");
    Err(ApiError::invalid_value(
        name,
        format!("there is no such field; a job has {}", names.join(", ")),
    ))
}
