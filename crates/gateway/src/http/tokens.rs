//! The handler for `/auth/token`.

use axum::response::Response;
use http::{HeaderMap, StatusCode};
use serde_json::json;

use super::answer;
use crate::identity::Credentials;

/// The path at which v0 clients exchange a user and password for a token. Here the password is the token.
pub(super) const EXCHANGE_PATH: &str = "/auth/token";

pub(super) async fn exchange(headers: HeaderMap) -> Response {
    let token = Credentials::texts(&headers).map_or_default(|(_, token)| token);
    answer::secret(StatusCode::OK, &json!({"token": token}))
}
