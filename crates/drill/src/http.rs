//! A client of the JSON API that moves to the next address after a failure. It uses HTTP/2, because any proxy that
//! passes gRPC supports that.

use http_body_util::{BodyExt as _, Limited};
use hyper::{Request, StatusCode};
use serde_json::{Value, json};
use stint_client::{Address, Code, v0};
use stint_outbound::{HttpConnection, HttpVersion, Origin};
use stint_tls::Outgoing;
use tokio::time::timeout;

use crate::limits::{ATTEMPT_TIMEOUT, RESPONSE_BYTES_MAX};
use crate::options::Target;

pub(crate) struct Http<'a> {
    target: &'a Target,
    tls: &'a Outgoing,
    failures: usize,
    connection: Option<HttpConnection>,
}

impl<'a> Http<'a> {
    pub(crate) fn new(target: &'a Target, tls: &'a Outgoing) -> Self {
        Self { target, tls, failures: 0, connection: None }
    }

    pub(crate) async fn submit(&mut self, job: &v0::SubmitJobRequest) -> Result<v0::Job, String> {
        self.call("jobs", Some(job)).await?.ok_or_else(|| "the response has no job".to_owned())
    }

    pub(crate) async fn job(&mut self, id: &str) -> Result<Option<v0::Job>, String> {
        self.call(&format!("jobs/{id}"), None).await
    }

    async fn call(
        &mut self,
        path: &str,
        submission: Option<&v0::SubmitJobRequest>,
    ) -> Result<Option<v0::Job>, String> {
        let addresses = &self.target.addresses;
        let address = addresses.get(self.failures % addresses.len()).expect("a valid index");
        let sent = Box::pin(self.send(address, path, submission));
        let error = match timeout(ATTEMPT_TIMEOUT, sent).await {
            Ok(Ok(job)) => return Ok(job),
            Ok(Err(error)) => error.to_string(),
            Err(_) => format!("no response within {ATTEMPT_TIMEOUT:?}"),
        };
        self.connection = None;
        self.failures += 1;
        Err(format!("{address}: {error}"))
    }

    /// Returns the fields of the job that the probes need, or `None` if there is no such job.
    async fn send(
        &mut self,
        address: &str,
        path: &str,
        submission: Option<&v0::SubmitJobRequest>,
    ) -> Result<Option<v0::Job>, Box<dyn std::error::Error + Send + Sync>> {
        let Address { is_tls, host, port, prefix, .. } =
            Address::parse(address).ok_or("invalid address")?;
        let scheme = if is_tls.unwrap_or(self.target.ca.is_some()) { "https" } else { "http" };
        let url = format!("{scheme}://{host}:{port}{prefix}/api/v0/{path}").parse()?;
        if self.connection.as_ref().is_none_or(HttpConnection::is_closed) {
            let origin = Origin::of(&url);
            let stream = origin.secure(origin.dial().await?, self.tls).await?;
            self.connection = Some(HttpConnection::open(stream, HttpVersion::Two).await?);
        }
        let mut request = Request::get(url);
        if let Some(token) = &self.target.token {
            request = request.header("authorization", format!("Bearer {}", token.trim()));
        }
        let mut body = String::new();
        if let Some(job) = submission {
            request = request.method("POST").header("content-type", "application/json");
            request = request.header("idempotency-key", &job.idempotency_key);
            let parameters = job.parameters.as_ref().map(|map| &map.entries);
            body = json!({ "action": job.action, "parameters": parameters }).to_string();
        }
        let sender = self.connection.as_mut().expect("connected above");
        let (head, body) = sender.send(request.body(body)?).await?.into_parts();
        let body = Limited::new(body, RESPONSE_BYTES_MAX).collect().await?.to_bytes();
        Ok(decode(head.status, &serde_json::from_slice(&body).unwrap_or_default())?)
    }
}

fn decode(status: StatusCode, body: &Value) -> Result<Option<v0::Job>, String> {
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
