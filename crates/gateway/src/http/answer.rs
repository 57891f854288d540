//! Helpers that build HTTP responses.

use axum::body::Body;
use axum::response::Response;
use http::{HeaderValue, StatusCode, header};
use serde::Serialize;

/// The content type of JSON responses.
pub(super) const JSON: &str = "application/json; charset=utf-8";

pub(super) fn json(status: StatusCode, value: &impl Serialize) -> Response {
    json_bytes(status, text(value))
}

/// Builds a JSON response that contains a secret and must not be cached (RFC 9111, 5.2.2.5).
pub(super) fn secret(status: StatusCode, value: &impl Serialize) -> Response {
    let mut response = json(status, value);
    response.headers_mut().insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response
}

/// Serializes a value with a trailing newline, so that a shell prompt starts on its own line.
pub(super) fn text(value: &impl Serialize) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(128);
    put_line(&mut bytes, value);
    bytes
}

/// Appends a value as JSON.
pub(super) fn put(bytes: &mut Vec<u8>, value: &impl Serialize) {
    serde_json::to_writer(bytes, value)
        .expect("API types have string keys, and writing to memory cannot fail");
}

/// Appends a value as a line of JSON.
pub(super) fn put_line(bytes: &mut Vec<u8>, value: &impl Serialize) {
    put(bytes, value);
    bytes.push(b'\n');
}

/// Builds a response from serialized JSON, buffered or streamed. The body must include the trailing newline.
pub(super) fn json_bytes(status: StatusCode, body: impl Into<Body>) -> Response {
    let mut response = Response::new(body.into());
    *response.status_mut() = status;
    response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(JSON));
    response
}

/// Builds a streaming response of newline-delimited JSON.
pub(super) fn lines(body: Body) -> Response {
    stream("application/x-ndjson", body)
}

/// Builds a stream of server-sent events, which proxies must not buffer or cache.
pub(super) fn events(body: Body) -> Response {
    stream("text/event-stream", body)
}

/// Builds a file download with the given file name.
pub(super) fn file(body: Body, name: &'static str) -> Response {
    let mut response = stream("application/octet-stream", body);
    let disposition = format!("attachment; filename=\"{name}\"");
    if let Ok(value) = HeaderValue::try_from(disposition) {
        response.headers_mut().insert(header::CONTENT_DISPOSITION, value);
    }
    response
}

fn stream(kind: &'static str, body: Body) -> Response {
    let mut response = Response::new(body);
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(kind));
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    headers.insert("x-accel-buffering", HeaderValue::from_static("no"));
    response
}

pub(super) fn empty(status: StatusCode) -> Response {
    let mut response = Response::new(Body::empty());
    *response.status_mut() = status;
    response
}
