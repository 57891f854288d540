//! Handlers for `/queues`.

use axum::extract::Request;
use axum::response::Response;
use http::StatusCode;

use super::form;
use super::query::Query;
use super::{answer, body, list};
use crate::api::{Api, ApiError, Caller};
use crate::shape;

pub(super) async fn list(api: &Api, caller: &Caller, query: &str) -> Result<Response, ApiError> {
    let queues = api.list_queues(caller, Query::parse(query)?.text("after")).await?;
    let queues = list::body("queues", queues, |chunk, queue| {
        serde_json::to_writer(chunk, &shape::queue(queue))
    });
    Ok(answer::json_bytes(StatusCode::OK, queues))
}

pub(super) async fn pause(
    api: &Api,
    caller: &Caller,
    action: &str,
    request: Request,
) -> Result<Response, ApiError> {
    let reason = body::form_or_none(api, caller, request, form::pause_reason).await?;
    let queue = api.pause_queue(caller, action, reason).await?;
    Ok(answer::json(StatusCode::OK, &shape::queue(&queue)))
}

pub(super) async fn resume(api: &Api, caller: &Caller, action: &str) -> Result<Response, ApiError> {
    let queue = api.resume_queue(caller, action).await?;
    Ok(answer::json(StatusCode::OK, &shape::queue(&queue)))
}
