//! Handlers for `/tokens`, `/caller` and `/auth/token`.

use axum::extract::Request;
use axum::response::Response;
use http::{HeaderMap, HeaderValue, StatusCode, header};
use serde_json::json;

use super::form;
use super::{answer, body};
use crate::api::{Api, ApiError, Caller};
use crate::identity::Credentials;
use crate::parse;
use crate::shape;

pub(super) async fn list(api: &Api, caller: &Caller) -> Result<Response, ApiError> {
    let tokens = api.list_tokens(caller).await?;
    Ok(answer::json(StatusCode::OK, &shape::tokens(&tokens)))
}

pub(super) fn caller(caller: &Caller) -> Response {
    answer::json(StatusCode::OK, &shape::caller_info(caller.info()))
}

/// The path at which v0 clients exchange a user and password for a token. Here the password is the token.
pub(super) const EXCHANGE_PATH: &str = "/auth/token";

pub(super) async fn exchange(headers: HeaderMap) -> Response {
    let token = Credentials::texts(&headers).map(|(_, token)| token).unwrap_or_default();
    no_store(answer::json(StatusCode::OK, &json!({"token": token})))
}

/// Marks a response as not cacheable (RFC 9111, 5.2.2.5).
fn no_store(mut response: Response) -> Response {
    response.headers_mut().insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response
}

pub(super) async fn create(
    api: &Api,
    caller: &Caller,
    request: Request,
) -> Result<Response, ApiError> {
    let request = body::form(api, caller, request, form::token_request).await?;
    let (token, secret) = api.create_token(caller, request).await?;
    Ok(no_store(answer::json(StatusCode::CREATED, &shape::new_token(&token, &secret))))
}

pub(super) async fn revoke(api: &Api, caller: &Caller, id: &str) -> Result<Response, ApiError> {
    api.revoke_token(caller, parse::token_id(id)?).await?;
    Ok(answer::empty(StatusCode::NO_CONTENT))
}
