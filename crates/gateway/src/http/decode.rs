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

/// The fields of a submission in the original v0 API, which ignores them outside the body.
const V0_JOB_FIELDS: &[&str] =
    &["action", "parameters", "scheduledAt", "retries", "capacityMap", "deadline", "stopTimeout"];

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
        } else if matches!(method, Method::GET | Method::DELETE)
            || operation == Operation::CancelJob
            || operation == Operation::RetryJob && matches!(name, "failed" | "again" | "update")
            || operation == Operation::SubmitJob && matches!(name, "wait" | "follow_retries")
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
            | Operation::RetryJob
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

    /// Decodes a request whose fields are all outside the body, and checks that it has none there.
    pub(super) async fn without_body<M: Request>(&self, body: Body) -> Result<M, ApiError> {
        let request = self.read()?;
        if !self.call.operation().ignores_unknown_fields() && !body::is_blank(body).await? {
            let message = "this request takes no body; send its options in the query";
            return Err(ApiError::InvalidParameters(message.to_owned()));
        }
        Ok(request)
    }

    pub(super) async fn submission(&self, body: Body) -> Result<Submission, ApiError> {
        let convert = |fields: Fields| Submission::from_request(fields.into_request()?);
        self.with_body(body, v0::SubmitJobRequest::FIELDS, convert).await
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
        let bytes = body::read(self.headers, body, limits::BODY_BYTES_MAX).await?;
        self.check_query(&[])?;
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
        self.check_query(known)?;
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

    /// Refuses a query parameter that would have no effect.
    fn check_query(&self, known: &'static [Field]) -> Result<(), ApiError> {
        let operation = self.call.operation();
        if self.query.is_empty()
            || operation.ignores_unknown_fields() && operation != Operation::SubmitJob
        {
            return Ok(());
        }
        let query = Query::parse(self.query)?;
        query.names().try_for_each(|name| check_place(operation, known, name, Location::Query))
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

/// Refuses a name that was `sent` where the operation does not read it, unless a v0 client may have done that.
fn check_place(
    operation: Operation,
    known: &[Field],
    name: &str,
    sent: Location,
) -> Result<(), ApiError> {
    let found = known.iter().enumerate().find(|(_, field)| field.json_name == name);
    let place = found.map(|(index, field)| Location::of(operation, index, field.name));
    let is_ours =
        operation == Operation::SubmitJob && place.is_some() && !V0_JOB_FIELDS.contains(&name);
    let problem = match place {
        _ if place == Some(sent) || operation.ignores_unknown_fields() && !is_ours => return Ok(()),
        None => "there is no such field",
        Some(Location::Path) => "this field belongs in the path",
        Some(Location::Header) => "this field belongs in the header Idempotency-Key",
        Some(Location::Query) => "this field belongs in the query",
        Some(Location::Body) => "this field belongs in the body",
    };
    Err(ApiError::invalid_value(crate::parse::shown(name), problem))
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
    let read_only = [
        (Operation::ChangeSettings, "replicaID"),
        (Operation::ChangeSettings, "version"),
        (Operation::PutCron, "version"),
        (Operation::SetWorkerCapacity, "version"),
        (Operation::SubmitJob, "scheduledDate"),
    ];
    names.extend(
        read_only.iter().filter(|(of, _)| *of == operation).map(|(_, name)| (*name, Value::Null)),
    );
    let is_omitted = bytes.is_empty() && is_body_optional(operation);
    let fields = json::parse(if is_omitted { b"{}" } else { bytes }, Fields::new(names))?;
    fields
        .unknown
        .iter()
        .try_for_each(|name| check_place(operation, known, name, Location::Body))?;
    Ok(fields)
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
