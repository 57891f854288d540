//! Handlers for cluster status, statistics, diagnostics, membership and backups.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::Request;
use axum::response::Response;
use futures_util::stream;
use http::StatusCode;

use super::form;
use super::query::Query;
use super::{answer, body, time};
use crate::api::{Api, ApiError, BackupReader, Caller};
use crate::parse;
use crate::shape;

pub(super) fn status(api: &Api) -> Response {
    answer::json(StatusCode::OK, &shape::cluster(api.cluster_status()))
}

pub(super) async fn statistics(api: &Api, query: &str) -> Result<Response, ApiError> {
    let query = Query::parse(query)?;
    let since = time::parse("since", query.text("since"))?;
    let found = api.statistics(since).await;
    Ok(answer::json(StatusCode::OK, &shape::statistics(found)))
}

pub(super) async fn diagnostics(api: &Api, caller: &Caller) -> Result<Response, ApiError> {
    let found = api.diagnostics(caller).await?;
    Ok(answer::json(StatusCode::OK, &shape::diagnostics(found)))
}

/// Streams a backup. An error aborts the connection, so that a client cannot mistake a partial file for a
/// complete one.
pub(super) async fn backup(api: &Arc<Api>, caller: &Caller) -> Result<Response, ApiError> {
    let reader = api.backup(caller).await?;
    let chunks = stream::try_unfold(reader, async |mut reader: BackupReader| {
        Ok::<_, ApiError>(reader.next().await?.map(|chunk| (chunk, reader)))
    });
    Ok(answer::file(Body::from_stream(chunks), "stint.backup"))
}

pub(super) async fn invite(
    api: &Api,
    caller: &Caller,
    request: Request,
) -> Result<Response, ApiError> {
    let expires_in = body::form_or_none(api, caller, request, form::invitation_time).await?;
    let invited = api.invite_replica(caller, expires_in).await?;
    let mut response = answer::json(StatusCode::CREATED, &shape::invited(&invited));
    // The response contains a secret and must not be cached (RFC 9111, 5.2.2.5).
    let no_store = http::HeaderValue::from_static("no-store");
    response.headers_mut().insert(http::header::CACHE_CONTROL, no_store);
    Ok(response)
}

pub(super) async fn remove(api: &Api, caller: &Caller, id: &str) -> Result<Response, ApiError> {
    api.remove_replica(caller, parse::member_id(id)?).await?;
    Ok(answer::empty(StatusCode::NO_CONTENT))
}

pub(super) async fn lead(api: &Api, caller: &Caller, id: &str) -> Result<Response, ApiError> {
    api.transfer_leader(caller, parse::member_id(id)?).await?;
    Ok(answer::empty(StatusCode::NO_CONTENT))
}
