//! Handlers for `/attention`, `/checks`, `/notifiers` and a job's notifications.

use axum::extract::Request;
use axum::response::Response;
use http::StatusCode;

use super::query::Query;
use super::{answer, body, form, list};
use crate::api::{Api, ApiError, Caller};
use crate::shape;

pub(super) async fn get(api: &Api, caller: &Caller) -> Result<Response, ApiError> {
    Ok(answer::json(StatusCode::OK, &shape::attention(api.attention(caller).await?)))
}

pub(super) async fn checks(api: &Api, caller: &Caller, query: &str) -> Result<Response, ApiError> {
    let query = Query::parse(query)?;
    let limit = query.number("limit")?.unwrap_or(0);
    let checks = api.list_checks(caller, query.text("after"), limit).await?;
    let checks = list::body("checks", checks, |chunk, check| {
        serde_json::to_writer(chunk, &shape::check(check))
    });
    Ok(answer::json_bytes(StatusCode::OK, checks))
}

pub(super) async fn report(
    api: &Api,
    caller: &Caller,
    name: &str,
    request: Request,
) -> Result<Response, ApiError> {
    let run = request.headers().get("stint-run-id").map(|id| id.as_bytes().to_vec());
    let form = body::form_or_none(api, caller, request, form::report).await?;
    let check = api.report_check(caller, name, form, &run.unwrap_or_default()).await?;
    Ok(answer::json(StatusCode::OK, &shape::check(&check)))
}

pub(super) async fn url(api: &Api, caller: &Caller, name: &str) -> Result<Response, ApiError> {
    let path = api.create_check_url(caller, name).await?;
    Ok(answer::json(StatusCode::CREATED, &shape::check_url(path)))
}

pub(super) async fn notifiers(api: &Api, caller: &Caller) -> Result<Response, ApiError> {
    Ok(answer::json(StatusCode::OK, &shape::notifiers(api.list_notifiers(caller).await?)))
}

pub(super) async fn test(api: &Api, caller: &Caller, name: &str) -> Result<Response, ApiError> {
    Ok(answer::json(StatusCode::ACCEPTED, &shape::job(&api.test_notifier(caller, name).await?)))
}

pub(super) async fn job_notifications(
    api: &Api,
    caller: &Caller,
    id: &str,
) -> Result<Response, ApiError> {
    let jobs = api.job_notifications(caller, api.resolve_job_id(caller, id).await?).await?;
    Ok(answer::json(StatusCode::OK, &shape::notifications(&jobs)))
}
