//! A caller without retries, which makes one attempt over gRPC or HTTP.
//!
//! stint's own client would hide the errors that a stock client sees. Among several addresses, this one chooses as a
//! load balancer with health checks does. It uses HTTP/2, because any proxy that passes gRPC supports that.

use http_body_util::{BodyExt as _, Collected, Limited};
use hyper::body::Bytes;
use hyper::http::response::Parts;
use hyper::{Request, StatusCode};
use parking_lot::Mutex;
use prost::Message as _;
use serde_json::{Value, json};
use stint_client::{Address, Code, v0};
use stint_outbound::{HttpConnection, HttpVersion, Origin};
use stint_tls::Outgoing;
use tokio::time::timeout;
use tonic::Status;

use crate::limits::{ATTEMPT_TIMEOUT, IDLE_CONNECTIONS_MAX, RESPONSE_BYTES_MAX};
use crate::options::Target;

type AnyError = Box<dyn std::error::Error + Send + Sync>;

pub(crate) struct Caller {
    tls: Outgoing,
    has_ca: bool,
    token: Option<String>,
    routes: Vec<Route>,
}

struct Route {
    address: String,
    load: Mutex<Load>,
    idle: Mutex<Vec<HttpConnection>>,
}

/// The state of an address. The least gets the next attempt.
#[derive(Default, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Load {
    /// The failures since the last success.
    failures: u64,
    pending: u64,
}

#[derive(Clone, Copy)]
pub(crate) enum Protocol {
    Grpc,
    Http,
}

#[derive(Clone, Copy)]
pub(crate) enum Call<'a> {
    Submit(&'a v0::SubmitJobRequest),
    Get(&'a str),
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum Failure {
    #[error("{0}: no response within {ATTEMPT_TIMEOUT:?}")]
    Timeout(String),
    #[error("{0}: {1}")]
    Error(String, AnyError),
}

impl Caller {
    pub(crate) fn new(target: &Target) -> Result<Self, stint_tls::Error> {
        let route = |address: &String| Route {
            address: address.clone(),
            load: Mutex::default(),
            idle: Mutex::default(),
        };
        Ok(Self {
            tls: Outgoing::to_replicas(target.ca.as_deref(), None)?,
            has_ca: target.ca.is_some(),
            token: target.token.clone(),
            routes: target.addresses.iter().map(route).collect(),
        })
    }

    /// Records the result of a call to an address, or of a health check.
    pub(crate) fn record_health(&self, address: &str, is_healthy: bool) {
        for route in self.routes.iter().filter(|route| route.address == address) {
            let mut load = route.load.lock();
            load.failures = if is_healthy { 0 } else { load.failures + 1 };
        }
    }

    /// Returns the fields of the job that the probes need, or `None` if a read finds no such job.
    pub(crate) async fn attempt(
        &self,
        protocol: Protocol,
        call: Call<'_>,
    ) -> Result<Option<v0::Job>, Failure> {
        let route = self.routes.iter().min_by_key(|route| *route.load.lock());
        let route = route.expect("a client has at least one address");
        route.load.lock().pending += 1;
        let result = timeout(ATTEMPT_TIMEOUT, Box::pin(self.send(route, protocol, call))).await;
        route.load.lock().pending -= 1;
        self.record_health(&route.address, matches!(result, Ok(Ok(_))));
        let result = result.map_err(|_| Failure::Timeout(route.address.clone()))?;
        result.map_err(|error| Failure::Error(route.address.clone(), error))
    }

    async fn send(
        &self,
        route: &Route,
        protocol: Protocol,
        call: Call<'_>,
    ) -> Result<Option<v0::Job>, AnyError> {
        let Address { is_tls, host, port, prefix, .. } =
            Address::parse(&route.address).ok_or("invalid address")?;
        let scheme = if is_tls.unwrap_or(self.has_ca) { "https" } else { "http" };
        let base = format!("{scheme}://{host}:{port}{prefix}");
        let mut request = match protocol {
            Protocol::Grpc => grpc_request(&base, call)?,
            Protocol::Http => http_request(&base, call)?,
        };
        if let Some(token) = &self.token {
            let bearer = format!("Bearer {}", stint_text::pasted_key(token));
            request.headers_mut().insert("authorization", bearer.parse()?);
        }
        let idle = std::iter::from_fn(|| route.idle.lock().pop()).find(|it| !it.is_closed());
        let mut connection = if let Some(connection) = idle {
            connection
        } else {
            let origin = Origin::of(request.uri());
            let stream = origin.secure(origin.dial().await?, &self.tls).await?;
            HttpConnection::open(stream, HttpVersion::Two).await?
        };
        let (head, body) = connection.send(request).await?.into_parts();
        let body = Limited::new(body, RESPONSE_BYTES_MAX).collect().await?;
        let job = match protocol {
            Protocol::Grpc => decode_grpc(&head, body)?,
            Protocol::Http => decode_http(head.status, &body.to_bytes())?,
        };
        if job.is_none() && matches!(call, Call::Submit(_)) {
            return Err("the response has no job".into());
        }
        // After a failure, a new connection lets a balancer choose another replica.
        let mut idle = route.idle.lock();
        idle.truncate(IDLE_CONNECTIONS_MAX - 1);
        idle.push(connection);
        Ok(job)
    }
}

fn grpc_request(base: &str, call: Call<'_>) -> Result<Request<Vec<u8>>, AnyError> {
    let (method, message) = match call {
        Call::Submit(job) => ("SubmitJob", job.encode_to_vec()),
        Call::Get(id) => {
            let request = v0::GetJobRequest { id: id.to_owned(), ..Default::default() };
            ("GetJob", request.encode_to_vec())
        }
    };
    // A message follows its compression flag and its length.
    let mut body = vec![0];
    body.extend(u32::try_from(message.len())?.to_be_bytes());
    body.extend(message);
    let request = Request::post(format!("{base}/stint.v0.Jobs/{method}"));
    Ok(request.header("content-type", "application/grpc").header("te", "trailers").body(body)?)
}

fn decode_grpc(head: &Parts, body: Collected<Bytes>) -> Result<Option<v0::Job>, AnyError> {
    // A proxy's own error has no gRPC status.
    let status = Status::from_header_map(body.trailers().unwrap_or(&head.headers))
        .ok_or_else(|| format!("{} without a gRPC status", head.status))?;
    if status.code() == tonic::Code::NotFound {
        return Ok(None);
    }
    if status.code() != tonic::Code::Ok {
        return Err(format!("{:?} {}", status.code(), status.message()).into());
    }
    let body = body.to_bytes();
    Ok(Some(v0::Job::decode(body.get(5..).ok_or("the response has no message")?)?))
}

fn http_request(base: &str, call: Call<'_>) -> hyper::http::Result<Request<Vec<u8>>> {
    match call {
        Call::Submit(job) => {
            let parameters = job.parameters.as_ref().map(|map| &map.entries);
            Request::post(format!("{base}/api/v0/jobs"))
                .header("content-type", "application/json")
                .header("idempotency-key", &job.idempotency_key)
                .body(json!({ "action": job.action, "parameters": parameters }).to_string().into())
        }
        Call::Get(id) => Request::get(format!("{base}/api/v0/jobs/{id}")).body(Vec::new()),
    }
}

fn decode_http(status: StatusCode, body: &[u8]) -> Result<Option<v0::Job>, String> {
    let body: Value = serde_json::from_slice(body).unwrap_or_default();
    let text = |pointer| body.pointer(pointer).and_then(Value::as_str).unwrap_or_default();
    // The status is not enough, because a proxy without a backend may also respond with 404.
    if text("/errors/0/code") == Code::NoSuchJob.as_str() {
        return Ok(None);
    }
    if !status.is_success() || text("/id").is_empty() {
        return Err(format!("{status} {}", text("/errors/0/message")).trim_end().to_owned());
    }
    Ok(Some(v0::Job {
        id: text("/id").to_owned(),
        status: text("/status").to_owned(),
        scheduled_at: text("/scheduledAt").parse().ok(),
        ..Default::default()
    }))
}
