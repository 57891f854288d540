//! Handlers for `/workers`.

use axum::extract::Request;
use axum::response::Response;
use http::StatusCode;

use super::form;
use super::query::Query;
use super::{answer, body, list};
use crate::api::{Api, ApiError, Caller, WorkersQuery};
use crate::parse;
use crate::shape;

pub(super) async fn list(api: &Api, caller: &Caller, query: &str) -> Result<Response, ApiError> {
    let query = Query::parse(query)?;
    let query = WorkersQuery {
        selector: query.text("where"),
        status: query.text("status"),
        id: query.text("id"),
        after: query.text("after"),
        limit: query.number("limit")?.unwrap_or(0),
    };
    let page = api.list_workers(caller, query).await?;
    let empty = answer::text(&shape::workers_envelope(&page));
    let declared = page.declared;
    let workers = list::within(empty, page.workers, move |chunk, worker| {
        serde_json::to_writer(chunk, &shape::listed_worker(worker, &declared))
    });
    Ok(answer::json_bytes(StatusCode::OK, workers))
}

pub(super) async fn set_capacity(
    api: &Api,
    caller: &Caller,
    id: &str,
    request: Request,
) -> Result<Response, ApiError> {
    let worker = parse::worker_id(id)?;
    let capacity = body::form(api, caller, request, form::capacity).await?;
    // Like any missing field, a missing map takes its default, which is empty.
    api.set_worker_capacity(caller, worker, capacity.unwrap_or_default()).await?;
    Ok(answer::empty(StatusCode::ACCEPTED))
}

pub(super) async fn drain(
    api: &Api,
    caller: &Caller,
    id: &str,
    request: Request,
) -> Result<Response, ApiError> {
    let worker = parse::worker_id(id)?;
    let limit = body::form_or_none(api, caller, request, form::drain_limit).await?;
    api.drain_worker(caller, worker, limit).await?;
    Ok(answer::empty(StatusCode::ACCEPTED))
}

pub(super) async fn resume(api: &Api, caller: &Caller, id: &str) -> Result<Response, ApiError> {
    api.resume_worker(caller, parse::worker_id(id)?).await?;
    Ok(answer::empty(StatusCode::ACCEPTED))
}

pub(super) async fn invite(
    api: &Api,
    caller: &Caller,
    request: Request,
) -> Result<Response, ApiError> {
    let form = body::form_or_none(api, caller, request, form::worker_invitation).await?;
    let (invited, uses) = api.invite_worker(caller, form).await?;
    Ok(answer::json(StatusCode::CREATED, &shape::worker_invited(&invited, uses)))
}

pub(super) async fn revoke(api: &Api, caller: &Caller, id: &str) -> Result<Response, ApiError> {
    api.revoke_worker(caller, parse::worker_id(id)?).await?;
    Ok(answer::empty(StatusCode::ACCEPTED))
}

pub(super) async fn confirm_off(
    api: &Api,
    caller: &Caller,
    id: &str,
) -> Result<Response, ApiError> {
    api.confirm_worker_off(caller, parse::worker_id(id)?).await?;
    Ok(answer::empty(StatusCode::ACCEPTED))
}
