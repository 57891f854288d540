//! Generates the Swagger 2.0 document at `GET /api/v0/docs.json` from the table of operations and from
//! `/proto`, whose comments become its descriptions.

#![expect(
    clippy::indexing_slicing,
    reason = "assigning to an index of a JSON object inserts the field"
)]

mod messages;
mod paths;
mod rules;
mod schema;

use std::future::ready;
use std::sync::{Arc, LazyLock};

use axum::Router;
use axum::routing::get;
use bytes::Bytes;
use http::StatusCode;
use serde::Deserialize;
use serde_json::{Map, Value, json};

use self::messages::Package;
use self::schema::Definitions;
use super::answer;
use crate::VERSION;
use crate::operation::Operation;

/// The version of the registry API that stint is compatible with.
pub(super) const API_VERSION: &str = "2.6.0";

pub(super) const PATH: &str = "/api/v0/docs.json";

/// The error responses and schemas, which have no protobuf message.
const ERRORS: &str = include_str!("docs/errors.json");

/// The handwritten part of the document.
#[derive(Deserialize)]
struct Errors {
    definitions: Map<String, Value>,
    responses: Map<String, Value>,
}

/// Returns the status of an operation's successful response.
pub(super) fn success_status(operation: Operation) -> StatusCode {
    StatusCode::from_u16(paths::response_spec(operation).0).expect("the table has valid statuses")
}

/// Serves the document without authentication, as v0 does.
pub(super) fn router(prefix: &str) -> Router {
    let base_path = format!("{prefix}{}", Operation::BASE_PATH);
    let text = Arc::new(LazyLock::new(move || {
        let mut document = document();
        document["basePath"] = base_path.into();
        Bytes::from(answer::text(&document))
    }));
    let serve = move || ready(answer::json_bytes(StatusCode::OK, Bytes::clone(&text)));
    Router::new().route(PATH, get(serve.clone())).route(&format!("{PATH}/"), get(serve))
}

pub(super) fn document() -> Value {
    let errors: Errors =
        serde_json::from_str(ERRORS).expect("errors.json is valid, as tests check");
    let package = Package::read();
    let mut definitions = Definitions::new(&package);
    let mut paths = Map::new();
    for operation in Operation::ALL {
        let (method, path) = operation.http();
        let described = paths::describe_operation(operation, &mut definitions);
        let methods = paths.entry(path).or_insert_with(|| json!({}));
        methods[method.as_str().to_ascii_lowercase()] = described;
    }
    let mut definitions = definitions.made;
    definitions.extend(errors.definitions);
    if let Some(settings) = definitions.get_mut("Settings") {
        // Only JSON has this field, because a protobuf request cannot contain unknown names.
        settings["properties"]["ignored"] = json!({
            "type": "array",
            "description": "The first few request fields that are not settings of stint. Absent if \
                            there were none.",
            "items": {"type": "string"},
        });
    }
    json!({
        "swagger": "2.0",
        "info": {
            "title": "stint: the v0 job API",
            "description": "Every path is served with and without a trailing slash.",
            "version": API_VERSION,
            "x-stint-version": VERSION,
        },
        "basePath": Operation::BASE_PATH,
        "consumes": ["application/json"],
        "securityDefinitions": {
            "basic": {"type": "basic", "description": "A user name, with one of the user's tokens as the password."},
            "bearer": {
                "type": "apiKey",
                "in": "header",
                "name": "Authorization",
                "description": "`Bearer`, a space and a token.",
            },
        },
        "security": [{"basic": []}, {"bearer": []}],
        "paths": paths,
        "responses": errors.responses,
        "definitions": definitions,
    })
}

#[cfg(test)]
mod tests;
