//! Decodes an HTTP request into the operation's protobuf request, by the tables that are generated from `/proto`.
//!
//! The values in the path, the query and the headers are first converted to JSON values, so that one reader
//! (`fields`) checks the types of all fields.

mod batch;
mod fields;
mod json;

use axum::body::Body;
use http::{HeaderMap, Method};
use serde_json::Value;
use stint_proto::schema::{Field, Kind, Request};
use stint_proto::v0;

use super::body;
use super::query::Query;
use crate::api::{ApiError, Batch, Call, IdempotencyKey, Submission};
use crate::limits;
use crate::operation::Operation;
pub use batch::job_of_json;
use fields::Fields;

const IDEMPOTENCY_KEY: &str = "Idempotency-Key";

/// The fields of a submission whose names older scripts may send with a meaning of their own.
const LATER_JOB_FIELDS: &[&str] = &["delay", "only", "traceparent", "tracestate", "uniqueUntil"];

/// The part of an HTTP request that carries a field.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Location {
    Path,
    /// The `Idempotency-Key` header.
    Header,
    Query,
    Body,
}

impl Location {
    /// Returns the location of the request's field with this position and protobuf name.
    pub(super) fn of(operation: Operation, index: usize, name: &str) -> Self {
        let (method, path) = operation.http();
        if index == 0 && path.contains("{id}") {
            Self::Path
        } else if name == "idempotency_key" {
            Self::Header
        } else if method == Method::GET
            || operation == Operation::CancelJob
            || operation == Operation::RetryJob
            || operation == Operation::DeleteSecret
            || operation == Operation::SubmitJob && name == "wait"
            || name == "name" && path.starts_with("/crons/{id}")
        {
            // An action can have several crons, so `name` completes the path's id.
            Self::Query
        } else {
            Self::Body
        }
    }
}

/// Returns whether an empty body counts as `{}`.
pub(super) fn is_body_optional(operation: Operation) -> bool {
    matches!(
        operation,
        Operation::InviteReplica
            | Operation::InviteWorker
            | Operation::PauseQueue
            | Operation::RunCron
            | Operation::DrainWorker
            | Operation::ResumeJob
            | Operation::ApproveJob
            | Operation::RejectJob
            | Operation::ReportCheck
    )
}

/// An HTTP request without its body.
pub(super) struct Input<'a> {
    pub(super) call: &'a Call,
    pub(super) id: &'a str,
    pub(super) query: &'a str,
    pub(super) headers: &'a HeaderMap,
}

impl Input<'_> {
    /// Decodes a request that has no body.
    pub(super) fn read<M: Request>(&self) -> Result<M, ApiError> {
        self.outside_body(M::FIELDS)?.into_request()
    }

    /// Decodes a request that has a JSON body.
    pub(super) async fn json<M: Request + Send + 'static>(
        &self,
        body: Body,
    ) -> Result<M, ApiError> {
        self.with_body(body, M::FIELDS, Fields::into_request).await
    }

    /// Decodes a submission, and also returns a warning for each field that it ignores.
    pub(super) async fn submission(
        &self,
        body: Body,
    ) -> Result<(Submission, Vec<String>), ApiError> {
        self.with_body(body, v0::SubmitJobRequest::FIELDS, submission).await
    }

    pub(super) async fn cron(&self, body: Body) -> Result<v0::PutCronRequest, ApiError> {
        self.with_body(body, v0::PutCronRequest::FIELDS, cron).await
    }

    /// Decodes a change of settings, and also returns the unknown field names.
    pub(super) async fn settings(
        &self,
        body: Body,
    ) -> Result<(v0::ChangeSettingsRequest, Vec<String>), ApiError> {
        self.with_body(body, v0::ChangeSettingsRequest::FIELDS, |mut fields| {
            Ok((Request::read(&mut fields)?, fields.unknown))
        })
        .await
    }

    pub(super) async fn batch(&self, body: Body) -> Result<Batch, ApiError> {
        let bytes = body::read(self.headers, body, limits::BATCH_BYTES_MAX).await?;
        Ok(body::parse(self.call, bytes, batch::batch).await?.with_key(self.key()?))
    }

    /// Decodes a watch. Unlike in other lists, only the first `kinds` counts, and it may have spaces.
    pub(super) fn watch(&self) -> Result<v0::WatchRequest, ApiError> {
        let query = Query::parse(self.query)?;
        let kinds = query.text("kinds").split(',').map(str::trim).filter(|kind| !kind.is_empty());
        Ok(v0::WatchRequest { kinds: kinds.map(str::to_owned).collect(), ..self.read()? })
    }

    async fn with_body<T: Send + 'static>(
        &self,
        body: Body,
        known: &'static [Field],
        convert: fn(Fields) -> Result<T, ApiError>,
    ) -> Result<T, ApiError> {
        let operation = self.call.operation();
        let is_file = operation == Operation::Declare;
        let max = if is_file { limits::DECLARATIONS_BYTES_MAX } else { limits::BODY_BYTES_MAX };
        let bytes = body::read(self.headers, body, max).await?;
        let others = self.outside_body(known);
        let parse = move |bytes: &[u8]| convert(body_fields(operation, known, bytes)?.and(others?));
        body::parse(self.call, bytes, parse).await
    }

    /// Collects the fields in the path, the headers and the query.
    fn outside_body(&self, known: &'static [Field]) -> Result<Fields, ApiError> {
        let (mut fields, mut query) = (Fields::default(), None);
        for (index, field) in known.iter().enumerate() {
            let value = match Location::of(self.call.operation(), index, field.name) {
                Location::Path => self.id.into(),
                Location::Header => self.key()?.map(|key| key.text()).into(),
                Location::Query => {
                    let parsed = query.take().map_or_else(|| Query::parse(self.query), Ok)?;
                    query_value(query.insert(parsed), field)?
                }
                Location::Body => continue,
            };
            fields.add(field, value);
        }
        Ok(fields)
    }

    /// Parses the `Idempotency-Key` header. A repeated header is ambiguous and is rejected.
    fn key(&self) -> Result<Option<IdempotencyKey>, ApiError> {
        let mut values = self.headers.get_all(IDEMPOTENCY_KEY).iter();
        let Some(value) = values.next() else { return Ok(None) };
        if values.next().is_some() {
            return Err(ApiError::field(IDEMPOTENCY_KEY, "a single header", "more than one"));
        }
        IdempotencyKey::parse(IDEMPOTENCY_KEY, value.as_bytes()).map(Some)
    }
}

/// Parses the fields that the operation carries in its body.
fn body_fields(
    operation: Operation,
    known: &'static [Field],
    bytes: &[u8],
) -> Result<Fields, ApiError> {
    let mut names = Vec::with_capacity(known.len() + 1);
    for (index, field) in known.iter().enumerate() {
        if Location::of(operation, index, field.name) == Location::Body {
            names.push((field.json_name, Value::Null));
        }
    }
    // Clients may send back a response that they have read. These fields of it are read-only, and not mistakes.
    let read_only =
        [(Operation::ChangeSettings, "replicaID"), (Operation::SubmitJob, "scheduledDate")];
    names.extend(
        read_only.iter().filter(|(of, _)| *of == operation).map(|(_, name)| (*name, Value::Null)),
    );
    let lenient = if operation == Operation::SubmitJob { LATER_JOB_FIELDS } else { &[] };
    let is_omitted = bytes.is_empty() && is_body_optional(operation);
    json::parse(if is_omitted { b"{}" } else { bytes }, Fields::new(names).with_lenient(lenient))
}

/// Converts a query parameter to the value that the field would have in JSON. An empty one is absent.
fn query_value(query: &Query<'_>, field: &Field) -> Result<Value, ApiError> {
    let name = field.json_name;
    Ok(match field.kind {
        // The name of an action may contain commas, so each one needs a parameter of its own.
        Kind::List if name == "actions" => {
            query.texts(name).into_iter().filter(|item| !item.is_empty()).collect()
        }
        Kind::List => {
            let items = query.texts(name).into_iter().flat_map(|text| text.split(','));
            items.filter(|item| !item.is_empty()).collect()
        }
        _ if field.rule.comma_separated => query.texts(name).join(",").into(),
        _ if query.text(name).is_empty() => Value::Null,
        Kind::Bool => query.boolean(name)?.into(),
        // A query accepts any number where the type is narrower, unless the field has a maximum.
        Kind::Uint32 if !field.rule.wide => match (query.number(name)?, field.rule.maximum) {
            (Some(number), Some(max)) if number > max => {
                let expected = format!("an integer of at most {max}");
                return Err(ApiError::field(name, expected, number.to_string()));
            }
            (number, _) => number.map(|number| number.min(u32::MAX.into())).into(),
        },
        Kind::Uint32 | Kind::Uint64 => query.number(name)?.into(),
        Kind::Other => query.text(name).into(),
    })
}

fn submission(mut fields: Fields) -> Result<(Submission, Vec<String>), ApiError> {
    let mut request: v0::SubmitJobRequest = Request::read(&mut fields)?;
    let mut ignored = fields.into_ignored();
    // Releases ignored `delay`, so one that cannot apply must not fail the request.
    if let Err(error) = Submission::delay_of(&request) {
        ignored.push(error);
        request.delay.clear();
    }
    ignored.extend(Submission::ignored_trace(&request));
    let warnings = ignored.iter().map(|error| format!("ignored {error}")).collect();
    Ok((Submission::from_request(request)?, warnings))
}

/// Decodes a cron. In JSON, `"retries": 0` disables retries, unless `noRetries` is false. That lets a client post back
/// a cron that it has read, where 0 can also mean the action's default.
fn cron(fields: Fields) -> Result<v0::PutCronRequest, ApiError> {
    let is_explicit = fields.has("retries") && !fields.has("noRetries");
    let request: v0::PutCronRequest = fields.into_request()?;
    if request.no_retries && request.retries > 0 {
        let got = format!("true, and `retries` {}", request.retries);
        return Err(ApiError::field("noRetries", "false, or `retries` 0", got));
    }
    let no_retries = request.no_retries || is_explicit && request.retries == 0;
    Ok(v0::PutCronRequest { no_retries, ..request })
}

#[cfg(test)]
mod fuzz;
#[cfg(test)]
mod tests;
