//! Requests to a container engine, with one connection each. Paths have no API version: these endpoints are
//! the same in all versions, and old and new engines have no version in common.

use std::path::PathBuf;

use http::request::Builder;
use http::{Request, StatusCode};
use http_body_util::BodyExt as _;
use hyper::body::{Bytes, Incoming};
use serde_json::Value;
use stint_outbound::{HttpConnection, HttpVersion};
use tokio::net::UnixStream;

use crate::limits::{ENGINE_RESPONSE_BYTES_MAX, ENGINE_TIMEOUT};

/// A client for the engine at a socket path.
#[derive(Debug, Clone)]
pub(crate) struct Api(pub(super) PathBuf);

/// A failed request to the engine.
#[derive(Debug, thiserror::Error)]
pub(super) enum Error {
    #[error(
        "cannot connect to the container engine at {0}: {1}; start it, or correct worker.containers.socket"
    )]
    Unreachable(PathBuf, std::io::Error),
    #[error("the container engine stopped responding: {0}")]
    Broken(String),
    #[error("{1}")]
    Refused(StatusCode, String),
}

/// A response body.
pub(super) struct ResponseBody {
    body: Incoming,
    _connection: HttpConnection,
}

impl Api {
    /// Sends a request and returns the whole response, with a timeout.
    pub(super) async fn call(&self, request: Builder, body: String) -> Result<Value, Error> {
        with_timeout(async { self.open(request, body).await?.json().await }).await
    }

    pub(super) async fn get(&self, path: String) -> Result<Value, Error> {
        self.call(Request::get(path), String::new()).await
    }

    /// Uploads a tar archive, with a timeout.
    pub(super) async fn upload(&self, path: String, archive: Bytes) -> Result<(), Error> {
        with_timeout(self.send(Request::put(path), "application/x-tar", archive)).await.map(drop)
    }

    /// Sends a request and waits for the response head, without a timeout.
    pub(super) async fn open(&self, request: Builder, body: String) -> Result<ResponseBody, Error> {
        self.send(request, "application/json", body.into()).await
    }

    async fn send(&self, request: Builder, kind: &str, body: Bytes) -> Result<ResponseBody, Error> {
        let request = request.header("host", "engine").header("content-type", kind);
        let request = request.body(body).map_err(broken)?;
        let stream = UnixStream::connect(&self.0)
            .await
            .map_err(|error| Error::Unreachable(self.0.clone(), error))?;
        let mut connection =
            HttpConnection::open(stream, HttpVersion::One).await.map_err(broken)?;
        let (head, body) = connection.send(request).await.map_err(broken)?.into_parts();
        let response = ResponseBody { body, _connection: connection };
        if head.status.is_success() {
            return Ok(response);
        }
        let json = response.json().await?;
        let message =
            text(&json, "/message").map_or_else(|| head.status.to_string(), str::to_owned);
        Err(Error::Refused(head.status, message))
    }
}

impl ResponseBody {
    /// Appends the next chunk to `bytes`. Returns false at the end of the body.
    pub(super) async fn read(&mut self, bytes: &mut Vec<u8>) -> Result<bool, Error> {
        if bytes.len() > ENGINE_RESPONSE_BYTES_MAX {
            return Err(broken(format!("a response exceeds {ENGINE_RESPONSE_BYTES_MAX} bytes")));
        }
        let Some(frame) = self.body.frame().await else { return Ok(false) };
        bytes.extend_from_slice(&frame.map_err(broken)?.into_data().unwrap_or_default());
        Ok(true)
    }

    /// Reads the whole body. Returns null if it is not JSON.
    pub(super) async fn json(mut self) -> Result<Value, Error> {
        let mut bytes = Vec::new();
        while self.read(&mut bytes).await? {}
        Ok(serde_json::from_slice(&bytes).unwrap_or_default())
    }
}

pub(super) async fn with_timeout<T>(
    request: impl Future<Output = Result<T, Error>>,
) -> Result<T, Error> {
    let timed_out = |_| broken(format!("timed out after {} s", ENGINE_TIMEOUT.as_secs()));
    tokio::time::timeout(ENGINE_TIMEOUT, Box::pin(request)).await.map_err(timed_out)?
}

pub(super) fn text<'a>(value: &'a Value, pointer: &str) -> Option<&'a str> {
    value.pointer(pointer)?.as_str()
}

pub(super) fn number<T: TryFrom<i64>>(value: &Value, pointer: &str) -> Option<T> {
    value.pointer(pointer)?.as_i64()?.try_into().ok()
}

fn broken(why: impl std::fmt::Display) -> Error {
    Error::Broken(format!("{why}"))
}
