//! Handlers for `/declarations`.

use axum::extract::Request;
use axum::response::Response;
use http::StatusCode;

use super::form;
use super::query::Query;
use super::{answer, body};
use crate::api::{Api, ApiError, Caller};
use crate::limits::DECLARATIONS_BYTES_MAX;
use crate::{parse, shape};

pub(super) async fn get(api: &Api, caller: &Caller, query: &str) -> Result<Response, ApiError> {
    let query = Query::parse(query)?;
    let set = parse::label("set", query.text("set"))?;
    let text = api.declarations(caller, set, query.text("action").to_owned()).await?;
    Ok(answer::json(StatusCode::OK, &shape::declarations(text)))
}

pub(super) async fn declare(
    api: &Api,
    caller: &Caller,
    request: Request,
) -> Result<Response, ApiError> {
    let form =
        body::form_up_to(api, caller, request, DECLARATIONS_BYTES_MAX, form::declarations).await?;
    let declared = api.declare(caller, form).await?;
    Ok(answer::json(StatusCode::OK, &shape::declared(declared)))
}
