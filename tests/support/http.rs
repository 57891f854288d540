//! A plain HTTP client that sends requests as a script would, and returns the raw response.

use std::io::{BufRead as _, BufReader, Read as _};
use std::time::Duration;

use serde_json::Value;
use ureq::http::Request;

/// A fully read HTTP response.
#[derive(Debug, Clone)]
pub(crate) struct Response {
    pub(crate) status: u16,
    pub(crate) headers: Vec<(String, String)>,
    pub(crate) body: String,
}

impl Response {
    /// Parses a complete response, delimited by its length or by the end of the connection.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (head, body) = text.split_once("\r\n\r\n")?;
        let mut lines = head.split("\r\n");
        let status = lines.next()?.split(' ').nth(1)?.parse().ok()?;
        let header = |line: &str| {
            let (name, value) = line.split_once(':')?;
            Some((name.to_owned(), value.trim().to_owned()))
        };
        let headers: Vec<_> = lines.filter_map(header).collect();
        let response = Self { status, headers, body: body.to_owned() };
        match response.header("transfer-encoding") {
            Some(_) => Some(Self { body: decode_chunked(body)?, ..response }),
            None => Some(response),
        }
    }

    /// Parses the body as JSON, and panics if it is invalid.
    pub(crate) fn json(&self) -> Value {
        serde_json::from_str(&self.body)
            .unwrap_or_else(|error| panic!("not JSON ({error}): {} {}", self.status, self.body))
    }

    /// Returns the code of the first error in a v0 error response.
    pub(crate) fn error_code(&self) -> String {
        let json = self.json();
        json.pointer("/errors/0/code")
            .and_then(Value::as_str)
            .unwrap_or_else(|| panic!("no error code in {} {}", self.status, self.body))
            .to_owned()
    }

    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        self.headers
            .iter()
            .find(|(key, _)| key.eq_ignore_ascii_case(name))
            .map(|(_, value)| value.as_str())
    }
}

/// Decodes a chunked body.
fn decode_chunked(mut rest: &str) -> Option<String> {
    let mut body = String::new();
    loop {
        let (length, after) = rest.split_once("\r\n")?;
        let length = usize::from_str_radix(length, 16).ok()?;
        if length == 0 {
            return Some(body);
        }
        body.push_str(after.get(..length)?);
        rest = after.get(length..)?.strip_prefix("\r\n")?;
    }
}

/// Kept small because each request opens a new connection, and a debug build zeroes its buffers byte by byte.
const BUFFER_BYTES: usize = 16 * 1024;

pub(crate) fn agent() -> ureq::Agent {
    ureq::Agent::config_builder()
        .input_buffer_size(BUFFER_BYTES)
        .output_buffer_size(BUFFER_BYTES)
        .http_status_as_error(false)
        .max_redirects(0)
        .timeout_global(Some(Duration::from_secs(30)))
        .build()
        .into()
}

pub(crate) fn read(mut response: http::Response<ureq::Body>) -> Result<Response, String> {
    let mut body = String::new();
    let reader = response.body_mut().as_reader();
    reader.take(64 * 1024 * 1024).read_to_string(&mut body).map_err(|error| error.to_string())?;
    let headers = response
        .headers()
        .iter()
        .map(|(name, value)| {
            (name.to_string(), String::from_utf8_lossy(value.as_bytes()).into_owned())
        })
        .collect();
    Ok(Response { status: response.status().as_u16(), headers, body })
}

/// Returns the status of a request that calls the replica at `address` by another name.
pub(crate) fn status_by_name(address: &str, host: &str) -> u16 {
    let response = agent().get(format!("http://{address}/version")).header("Host", host).call();
    response.expect("no response").status().as_u16()
}

/// Sends a request with an optional `Authorization` header.
pub(crate) fn request(
    address: &str,
    method: &str,
    path: &str,
    authorization: Option<&str>,
    body: Option<&str>,
) -> Result<Response, String> {
    read(send(address, method, path, authorization, body)?)
}

fn send(
    address: &str,
    method: &str,
    path: &str,
    authorization: Option<&str>,
    body: Option<&str>,
) -> Result<http::Response<ureq::Body>, String> {
    let mut request = Request::builder()
        .method(method)
        .uri(format!("http://{address}{path}"))
        .header("Content-Type", "application/json");
    if let Some(authorization) = authorization {
        request = request.header("Authorization", authorization);
    }
    let agent = agent();
    let response = match body {
        Some(body) => agent.run(request.body(body).map_err(|error| error.to_string())?),
        None => agent.run(request.body(()).map_err(|error| error.to_string())?),
    };
    response.map_err(|error| error.to_string())
}

/// Sends a request whose response may be endless. Returns the status and up to `lines_max` lines of a stream,
/// or the whole body as one line.
pub(crate) fn request_lines(
    address: &str,
    method: &str,
    path: &str,
    authorization: Option<&str>,
    body: Option<&str>,
    lines_max: usize,
) -> Result<(u16, Vec<String>), String> {
    let mut response = send(address, method, path, authorization, body)?;
    let status = response.status().as_u16();
    let content_type = response.headers().get("content-type").cloned();
    let reader = BufReader::new(response.body_mut().as_reader().take(64 * 1024 * 1024));
    let lines_max = match content_type {
        Some(content_type) if content_type == "application/x-ndjson" => lines_max,
        Some(_) => 1,
        None => 0,
    };
    let lines = reader.lines().take(lines_max).collect::<Result<_, _>>();
    Ok((status, lines.map_err(|error| error.to_string())?))
}

/// A client that reuses its connection.
#[derive(Debug)]
pub(crate) struct KeepAliveClient {
    agent: ureq::Agent,
    base: String,
}

impl KeepAliveClient {
    pub(crate) fn new(address: &str) -> Self {
        Self { agent: agent(), base: format!("http://{address}") }
    }

    pub(crate) fn get(&self, path: &str) -> Response {
        let response = self.agent.get(format!("{}{path}", self.base)).call();
        read(response.expect("request failed")).expect("request failed")
    }

    pub(crate) fn post(&self, path: &str, body: &str) -> Response {
        let request = self.agent.post(format!("{}{path}", self.base));
        let response = request.header("Content-Type", "application/json").send(body);
        read(response.expect("request failed")).expect("request failed")
    }
}

/// Sends a GET request. Only connection failures are errors; HTTP error statuses are not.
pub(crate) fn get(address: &str, path: &str) -> Result<Response, String> {
    request(address, "GET", path, None, None)
}

/// Submits a job with an `Idempotency-Key` header.
pub(crate) fn submit_with_key(address: &str, key: &str, body: &str) -> Result<Response, String> {
    post_with_key(address, "/api/v0/jobs", key, body)
}

/// Sends a POST request with an `Idempotency-Key` header.
pub(crate) fn post_with_key(
    address: &str,
    path: &str,
    key: &str,
    body: &str,
) -> Result<Response, String> {
    let request = agent().post(format!("http://{address}{path}"));
    let request = request.header("Content-Type", "application/json");
    let response = request.header("Idempotency-Key", key).send(body);
    read(response.map_err(|error| error.to_string())?)
}

/// Sends a POST request with a JSON body.
pub(crate) fn post(address: &str, path: &str, body: &str) -> Result<Response, String> {
    request(address, "POST", path, None, Some(body))
}

/// Downloads a file and returns its content type and bytes.
pub(crate) fn download(
    address: &str,
    path: &str,
    authorization: &str,
) -> Result<(String, Vec<u8>), String> {
    let mut response = send(address, "GET", path, Some(authorization), None)?;
    let content_type = response.headers().get("content-type").cloned();
    let content_type = content_type
        .and_then(|content_type| content_type.to_str().map(str::to_owned).ok())
        .unwrap_or_default();
    let mut bytes = Vec::new();
    let reader = response.body_mut().as_reader();
    reader.take(64 * 1024 * 1024).read_to_end(&mut bytes).map_err(|error| error.to_string())?;
    Ok((content_type, bytes))
}
