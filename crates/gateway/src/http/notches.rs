//! Routes for a counter that requires the next feature level. Only builds for upgrade tests have them.

use std::sync::Arc;

use axum::Router;
use axum::response::Response;
use axum::routing::get;
use http::StatusCode;
use serde_json::json;

use super::{answer, status};
use crate::api::{Api, ApiError};

pub(super) fn router(api: &Arc<Api>) -> Router {
    let (write_api, read_api) = (Arc::clone(api), Arc::clone(api));
    let count = get(|| async move { to_response(write_api.notches().await) });
    let count = count.post(|| async move { to_response(read_api.notch().await) });
    Router::new().route("/api/v0/meta/notches", count)
}

fn to_response(notches: Result<u64, ApiError>) -> Response {
    match notches {
        Ok(notches) => answer::json(StatusCode::OK, &json!({"notches": notches})),
        Err(error) => status::response(&error),
    }
}
