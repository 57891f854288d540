//! The API described for programs: `GET /api/v0/docs.json`, a Swagger 2.0 document. It is made of `/proto`,
//! whose comments are its descriptions, and of the table of operations.

#![expect(
    clippy::indexing_slicing,
    reason = "the document is made of objects, in which an index that is written to makes the field"
)]

mod messages;
mod paths;
mod rules;
mod schema;

use std::sync::LazyLock;

use axum::Router;
use axum::response::Response;
use axum::routing::get;
use http::StatusCode;
use serde::Deserialize;
use serde_json::{Map, Value, json};

use self::messages::Package;
use self::schema::Definitions;
use super::answer;
use crate::VERSION;
use crate::operation::Operation;

/// The version of the API that we mirror.
pub(super) const API_VERSION: &str = "2.6.0";

/// Where the document is, beside the paths that it describes.
pub(super) const PATH: &str = "/api/v0/docs.json";

/// What is no message: answers that say "no".
const ERRORS: &str = include_str!("docs/errors.json");

/// What stands in the document by hand.
#[derive(Deserialize)]
struct Errors {
    definitions: Map<String, Value>,
    responses: Map<String, Value>,
}

static DOCUMENT: LazyLock<Vec<u8>> = LazyLock::new(|| answer::text(&document()));

/// The document needs no authentication, as in v0.
pub(super) fn router() -> Router {
    let mut router = Router::new();
    for slash in ["", "/"] {
        router = router.route(&format!("{PATH}{slash}"), get(|| async { serve() }));
    }
    router
}

fn serve() -> Response {
    answer::json_bytes(StatusCode::OK, DOCUMENT.as_slice())
}

pub(super) fn document() -> Value {
    let errors: Errors = serde_json::from_str(ERRORS).expect("it is JSON: a test reads it");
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
        // Messages have no fields that nobody knows.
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
