//! Handlers for `/meta/settings`.

use axum::extract::Request;
use axum::response::Response;
use http::StatusCode;
use serde::Serialize;
use stint_proto::v0::ClusterSettings;

use super::form;
use super::{answer, body};
use crate::api::{Api, ApiError, Caller};
use crate::shape;

/// The response to a change: all settings, and the unknown fields that were ignored.
#[derive(Serialize)]
struct Changed {
    #[serde(flatten)]
    settings: ClusterSettings,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    ignored: Vec<String>,
}

pub(super) async fn get(api: &Api, caller: &Caller) -> Result<Response, ApiError> {
    let settings = api.settings(caller).await?;
    Ok(answer::json(StatusCode::OK, &shape::settings(&settings)))
}

pub(super) async fn change(
    api: &Api,
    caller: &Caller,
    request: Request,
) -> Result<Response, ApiError> {
    let (form, ignored) = body::form(api, caller, request, form::settings).await?;
    let settings = api.change_settings(caller, form).await?;
    Ok(answer::json(
        StatusCode::ACCEPTED,
        &Changed { settings: shape::settings(&settings), ignored },
    ))
}
