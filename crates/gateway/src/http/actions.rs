//! Handlers for `/actions`.

use axum::response::Response;
use http::StatusCode;

use super::query::Query;
use super::{answer, list};
use crate::api::{ActionsQuery, Api, ApiError, Caller};
use crate::shape;

pub(super) async fn list(api: &Api, caller: &Caller, query: &str) -> Result<Response, ApiError> {
    let query = Query::parse(query)?;
    let (after, text) = (query.text("after"), query.text("text"));
    let query = ActionsQuery { after, text, limit: query.number("limit")?.unwrap_or(0) };
    let actions = api.list_actions(caller, query).await?;
    let actions = list::body("actions", actions, |chunk, action| {
        serde_json::to_writer(chunk, &shape::action(action.clone()))
    });
    Ok(answer::json_bytes(StatusCode::OK, actions))
}

pub(super) async fn get(api: &Api, caller: &Caller, name: &str) -> Result<Response, ApiError> {
    let action = api.get_action(caller, name).await?;
    Ok(answer::json(StatusCode::OK, &shape::action(action)))
}
