//! A client that sends one request at a time to a random replica over the simulated network.

pub(crate) mod admin;
mod output;
mod submissions;
mod workflows;

use std::time::Duration;

use bytes::Bytes;
use http::{Method, Request, StatusCode};
use http_body_util::{BodyExt as _, Full};
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use stint_checkers::{Call, CallKind, CallResult, JobResponse};
use stint_core::{JobId, Timestamp};
use stint_test_rng::Rng;
use turmoil::net::TcpStream;

use crate::replica::{ACTION, CAPACITY, CLIENT_PORT, CRONS};
use crate::trace::{Trace, now};

/// How long a client waits for a response.
const TIMEOUT: Duration = Duration::from_secs(4);
/// A parameter size in bytes that exceeds the limit.
const OVERSIZED_BYTES: usize = 257 * 1024;

/// A simulated API client.
pub(crate) struct Client {
    pub(crate) name: String,
    pub(crate) hosts: Vec<String>,
    pub(crate) rng: Rng,
    pub(crate) trace: Trace,
    /// The jobs that this client has submitted.
    pub(crate) jobs: Vec<JobId>,
}

/// The target and start time of a request.
#[derive(Clone)]
struct RequestStart {
    via: String,
    started: Duration,
}

/// A response or a transport error. After an error, the request may or may not have taken effect.
type Response = Result<(StatusCode, Value), String>;

/// Sends an HTTP request to one replica.
pub(crate) async fn send(
    host: &str,
    method: Method,
    path: &str,
    body: Option<Value>,
    key: Option<&str>,
) -> Response {
    let exchange = async {
        let stream =
            TcpStream::connect((host, CLIENT_PORT)).await.map_err(|error| error.to_string())?;
        let handshake = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await;
        let (mut sender, connection) = handshake.map_err(|error| error.to_string())?;
        let connection = tokio::spawn(connection);
        let mut request =
            Request::builder().method(method).uri(format!("/api/v0{path}")).header("host", host);
        if let Some(key) = key {
            request = request.header("idempotency-key", key);
        }
        if body.is_some() {
            request = request.header("content-type", "application/json");
        }
        let body = body.map_or_default(|body| Bytes::from(body.to_string()));
        let request = request.body(Full::new(body)).map_err(|error| error.to_string())?;
        let response = sender.send_request(request).await.map_err(|error| error.to_string())?;
        let status = response.status();
        let body = response.into_body().collect().await.map_err(|error| error.to_string())?;
        connection.abort();
        let body = body.to_bytes();
        Ok((status, serde_json::from_slice(&body).unwrap_or(Value::Null)))
    };
    tokio::time::timeout(TIMEOUT, exchange).await.unwrap_or_else(|_| Err("timed out".to_owned()))
}

impl Client {
    /// Sends random requests until the given time.
    pub(crate) async fn run(mut self, until: Duration) {
        let mut number = 0;
        while now() < until {
            number += 1;
            let key = format!("{}-{number}", self.name);
            match self.rng.below(40) {
                0..9 => self.submit(&key).await,
                9 => self.submit_series(&key).await,
                12 if self.rng.one_in(2) => self.submit_waiters(&key).await,
                10..12 => self.submit_batch(&key).await,
                12..30 => self.read().await,
                30..33 => self.cancel_or_delete(CallKind::Cancel).await,
                33..36 => self.cancel_or_delete(CallKind::Delete).await,
                36..38 => self.change_cron().await,
                _ => self.probe_limits().await,
            }
            let pause = self.rng.ms(10, 400);
            tokio::time::sleep(pause).await;
        }
    }

    async fn send(
        &mut self,
        method: Method,
        path: &str,
        body: Option<Value>,
        key: Option<&str>,
    ) -> (RequestStart, Response) {
        let host = self.rng.one_of(&self.hosts).clone();
        let started = now();
        let result = send(&host, method.clone(), path, body, key).await;
        let summary = match &result {
            Ok((status, body)) => {
                let field = |name: &str| body.get(name).and_then(Value::as_str).unwrap_or("");
                format!("{} {} {}", status.as_u16(), field("id"), field("status"))
            }
            Err(error) => format!("unknown: {error}"),
        };
        self.trace.log(now(), &self.name, &format!("{host} {method} {path}: {summary}"));
        (RequestStart { via: host, started }, result)
    }

    fn record_call(
        &self,
        start: RequestStart,
        job: Option<JobId>,
        kind: CallKind,
        result: CallResult,
    ) {
        let RequestStart { via, started } = start;
        self.trace.observations().calls.push(Call {
            via,
            started,
            ended: now(),
            job,
            kind,
            result,
        });
    }

    async fn read(&mut self) {
        let Some(id) = self.pick_recent_job() else { return };
        let (start, response) = self.send(Method::GET, &format!("/jobs/{id}"), None, None).await;
        let host = start.via.clone();
        self.record_call(start, Some(id), CallKind::Read, classify(&response, StatusCode::OK));
        if response.is_ok_and(|(_, job)| job.get("status").is_some_and(|it| it == "done")) {
            self.check_output(&host, id).await;
        }
    }

    async fn cancel_or_delete(&mut self, kind: CallKind) {
        let Some(id) = self.pick_recent_job() else { return };
        let (method, path) = match kind {
            CallKind::Cancel => (Method::POST, format!("/jobs/{id}/cancel")),
            _ => (Method::DELETE, format!("/jobs/{id}")),
        };
        let (start, response) = self.send(method, &path, None, None).await;
        self.record_call(start, Some(id), kind, classify(&response, StatusCode::NO_CONTENT));
    }

    /// Requests a page of jobs or submits an oversized job.
    async fn probe_limits(&mut self) {
        if self.rng.one_in(3) {
            let parameters = json!({"ms": "x".repeat(OVERSIZED_BYTES)});
            let body = json!({"action": ACTION, "parameters": parameters});
            let (start, response) = self.send(Method::POST, "/jobs", Some(body), None).await;
            self.record_call(
                start,
                None,
                CallKind::Oversized,
                classify(&response, StatusCode::ACCEPTED),
            );
            return;
        }
        let limit = usize::try_from(self.rng.between(1, 12)).unwrap_or(1);
        let (start, response) =
            self.send(Method::GET, &format!("/jobs?limit={limit}"), None, None).await;
        let listed = response.as_ref().ok().and_then(|(_, body)| body.get("jobs")?.as_array());
        if let Some(count) = listed.map(Vec::len) {
            self.record_call(start, None, CallKind::Page(limit), CallResult::Listed(count));
        }
    }

    /// Creates, pauses or resumes a cron.
    async fn change_cron(&mut self) {
        let (action, settings) = *self.rng.one_of(&CRONS);
        let (path, body) = match self.rng.below(4) {
            0 => (format!("/crons/{action}/pause"), None),
            1 => (format!("/crons/{action}/resume"), None),
            _ => {
                let mut body: Value =
                    serde_json::from_str(settings).expect("CRONS holds valid JSON");
                let members = body.as_object_mut().expect("CRONS holds JSON objects");
                members.insert("action".to_owned(), json!(action));
                members.insert("parameters".to_owned(), json!({"ms": "80", "lines": "1"}));
                members.insert("capacityMap".to_owned(), json!({CAPACITY.0: 1}));
                ("/crons".to_owned(), Some(body))
            }
        };
        // The checkers get the outcome from the log.
        let _response = self.send(Method::POST, &path, body, None).await;
    }

    fn pick_recent_job(&mut self) -> Option<JobId> {
        // Pick a recent job, since those change the most.
        let from = self.jobs.len().saturating_sub(6);
        let latest = self.jobs.get(from..).filter(|latest| !latest.is_empty())?;
        Some(*self.rng.one_of(latest))
    }
}

fn id_of(job: &Value) -> Option<JobId> {
    job.get("id")?.as_str()?.parse().ok()
}

/// Classifies a response. `success` is the status code that means success.
fn classify(response: &Response, success: StatusCode) -> CallResult {
    match response {
        Ok((code, body)) if *code == success => CallResult::Success(parse_job(body)),
        Ok((StatusCode::NOT_FOUND, _)) => CallResult::NotFound,
        Ok((code, _)) if code.is_client_error() => CallResult::Rejected(code.as_u16()),
        Ok(_) | Err(_) => CallResult::Unknown,
    }
}

/// Parses the job in a response body, if there is one.
fn parse_job(body: &Value) -> Option<JobResponse> {
    let text = |name: &str| body.get(name).and_then(Value::as_str);
    Some(JobResponse {
        status: text("status")?.to_owned(),
        updated: parse_time(text("lastUpdated")?)?,
        attempt: u32::try_from(body.get("attempt")?.as_u64()?).ok()?,
    })
}

/// Parses an RFC 3339 timestamp.
pub(crate) fn parse_time(text: &str) -> Option<Timestamp> {
    let at: jiff::Timestamp = text.parse().ok()?;
    u64::try_from(at.as_millisecond()).ok().map(Timestamp::from_ms)
}
