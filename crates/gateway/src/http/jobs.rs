//! Handlers for `/jobs`, except job output.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::Request;
use axum::response::Response;
use futures_util::{StreamExt as _, stream};
use http::{HeaderMap, StatusCode};

use super::form;
use super::query::Query;
use super::{answer, body, time};
use crate::api::{
    Api, ApiError, BulkForm, Caller, IdempotencyKey, JobView, JobsQuery, JobsReader, Selection,
    Submission,
};
use crate::limits::BATCH_BYTES_MAX;
use crate::parse;
use crate::shape;

const IDEMPOTENCY_KEY: &str = "Idempotency-Key";

pub(super) async fn list(
    api: &Arc<Api>,
    caller: &Caller,
    query: &str,
) -> Result<Response, ApiError> {
    let query = Query::parse(query)?;
    let query = JobsQuery {
        selection: selection(&query)?,
        order: parse::order(query.text("order"))?,
        after: query.text("after").to_owned(),
        start: query.number("start")?.unwrap_or(0),
        limit: query.number("limit")?,
    };
    page(api.list_jobs(caller, query).await?).await
}

/// Responds with `{"jobs":[...]}`, buffered if it is small and streamed otherwise. An error in the first
/// chunk becomes an error response. A later one aborts the response.
async fn page(mut reader: JobsReader) -> Result<Response, ApiError> {
    let head = b"{\"jobs\":[".to_vec();
    let (mut head, is_first) = reader.next(|jobs| put(head, jobs, true)).await?;
    if reader.is_at_end() {
        head.extend_from_slice(&end(&reader));
        return Ok(answer::json_bytes(StatusCode::OK, head));
    }
    let rest = stream::try_unfold(Some((reader, is_first)), async |left| {
        let Some((mut reader, is_first)) = left else { return Ok(None) };
        let (mut chunk, is_first) =
            reader.next(move |jobs| put(Vec::new(), jobs, is_first)).await?;
        if reader.is_at_end() {
            chunk.extend_from_slice(&end(&reader));
            return Ok::<_, ApiError>(Some((chunk, None)));
        }
        Ok(Some((chunk, Some((reader, is_first)))))
    });
    let body = Body::from_stream(stream::once(async { Ok(head) }).chain(rest));
    Ok(answer::json_bytes(StatusCode::OK, body))
}

/// Renders the end of the response. A cursor needs no JSON escaping.
fn end(reader: &JobsReader) -> Vec<u8> {
    let next = reader.rest().map(|next| format!(",\"next\":\"{next}\"")).unwrap_or_default();
    format!("]{next}}}\n").into_bytes()
}

/// Serializes jobs as a JSON array.
pub(crate) fn list_of(jobs: &[JobView]) -> Vec<u8> {
    let (mut list, _) = put(b"[".to_vec(), jobs, true);
    list.push(b']');
    list
}

/// Appends comma-separated jobs to a chunk. Also returns whether no job has been written yet.
fn put(mut chunk: Vec<u8>, jobs: &[JobView], mut is_first: bool) -> (Vec<u8>, bool) {
    for job in jobs {
        if !std::mem::take(&mut is_first) {
            chunk.push(b',');
        }
        serde_json::to_writer(&mut chunk, &shape::job(job))
            .expect("API types have string keys, and writing to memory cannot fail");
    }
    (chunk, is_first)
}

pub(super) fn selection(query: &Query<'_>) -> Result<Selection, ApiError> {
    let text = |name| query.text(name).to_owned();
    let instant = |name| time::parse(name, query.text(name));
    Ok(Selection {
        action: text("action"),
        worker: text("worker"),
        running: text("running"),
        status: query.texts("status").join(","),
        since: instant("since")?,
        until: instant("until")?,
        started_since: instant("startedSince")?,
        started_until: instant("startedUntil")?,
        ended_since: instant("endedSince")?,
        ended_until: instant("endedUntil")?,
        parent: text("parent"),
        cron: text("cron"),
        text: text("text"),
        priority: query.number("priority")?,
        unique_key: text("uniqueKey"),
        is_failed: query.boolean("failed")?,
    })
}

pub(super) async fn retry(
    api: &Api,
    caller: &Caller,
    id: &str,
    headers: &HeaderMap,
) -> Result<Response, ApiError> {
    let job = api.retry_job(caller, parse::job_id(id)?, idempotency_key(headers)?).await?;
    Ok(answer::json(StatusCode::ACCEPTED, &shape::job(&job)))
}

pub(super) async fn bulk(
    api: &Api,
    caller: &Caller,
    request: Request,
) -> Result<Response, ApiError> {
    let key = idempotency_key(request.headers());
    let form = body::form(api, caller, request, form::bulk).await?;
    let form = BulkForm { key: key?, ..form };
    let view = api.bulk_jobs(caller, form).await?;
    Ok(answer::json(StatusCode::OK, &shape::bulk(view)))
}

pub(super) async fn submit(
    api: &Api,
    caller: &Caller,
    request: Request,
) -> Result<Response, ApiError> {
    let key = idempotency_key(request.headers());
    let submission = body::form(api, caller, request, form::submission).await?;
    let submission = Submission { key: key?, ..submission };
    let job = api.submit_job(caller, submission).await?;
    Ok(answer::json(StatusCode::ACCEPTED, &shape::job(&job)))
}

pub(super) async fn submit_all(
    api: &Api,
    caller: &Caller,
    request: Request,
) -> Result<Response, ApiError> {
    let key = idempotency_key(request.headers());
    let batch = body::form_up_to(api, caller, request, BATCH_BYTES_MAX, form::batch).await?;
    let jobs = api.submit_jobs(caller, batch.with_key(key?)).await?;
    Ok(answer::json(StatusCode::ACCEPTED, &shape::submitted(&jobs)))
}

/// Parses the `Idempotency-Key` header. A repeated header is ambiguous and is rejected.
fn idempotency_key(headers: &HeaderMap) -> Result<Option<IdempotencyKey>, ApiError> {
    let mut values = headers.get_all(IDEMPOTENCY_KEY).iter();
    let Some(value) = values.next() else { return Ok(None) };
    if values.next().is_some() {
        return Err(ApiError::field(IDEMPOTENCY_KEY, "a single header", "more than one"));
    }
    IdempotencyKey::parse(IDEMPOTENCY_KEY, value.as_bytes()).map(Some)
}

pub(super) async fn get(api: &Api, caller: &Caller, id: &str) -> Result<Response, ApiError> {
    let job = api.get_job(caller, api.resolve_job_id(caller, id).await?).await?;
    Ok(answer::json(StatusCode::OK, &shape::job(&job)))
}

pub(super) async fn attempts(api: &Api, caller: &Caller, id: &str) -> Result<Response, ApiError> {
    let job = api.get_job(caller, api.resolve_job_id(caller, id).await?).await?;
    Ok(answer::json(StatusCode::OK, &shape::attempts(&job)))
}

pub(super) async fn cancel(api: &Api, caller: &Caller, id: &str) -> Result<Response, ApiError> {
    api.cancel_job(caller, parse::job_id(id)?).await?;
    Ok(answer::empty(StatusCode::NO_CONTENT))
}

pub(super) async fn delete(api: &Api, caller: &Caller, id: &str) -> Result<Response, ApiError> {
    api.delete_job(caller, parse::job_id(id)?).await?;
    Ok(answer::empty(StatusCode::NO_CONTENT))
}
