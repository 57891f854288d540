//! The built-in action `webhook`, where each job is one POST from the worker itself.
//!
//! The job succeeds on a 2xx response. Redirects and proxies are not used, so the worker connects only to the
//! address that it has checked. A deadline, a cancellation or a lost lease aborts the request.

use std::sync::Arc;
use std::time::Duration;

use http_body_util::{BodyExt as _, Limited};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use stint_core::{
    Exit, ExitCause, Job, LeaseId, Line, SENDER_EXIT_REFUSED, Span, Stream, WEBHOOK_SECRET_PREFIX,
};
use stint_declare::OutputLimits;
use stint_tls::ClientStream;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::config::webhooks::{Webhooks, reachable};
use crate::handover::format::HeldBytes;
use crate::limits::{STOP_TIMEOUT_DEFAULT, WEBHOOK_RESPONSE_BYTES_MAX};
use crate::output::lines_of;
use crate::output::pump::{OutputSink, append_lines};
use crate::run::orders::{self, Orders, unless_stopped};
use crate::run::stop::Stop;
use crate::run::{self, ClaimedJob, Context, secrets};

mod connect;
mod request;
mod retry_after;

pub(crate) use request::{Delivery, RequestIds, Url};

/// Sends the request of `job`. Returns `None` if the lease was lost.
pub(crate) async fn deliver(
    context: Context,
    ClaimedJob { job, attempt }: ClaimedJob,
    webhooks: Arc<Webhooks>,
    mut orders: watch::Receiver<Orders>,
) -> Option<Exit> {
    let fetching = stored_key(&context, &job, attempt.lease, &webhooks);
    let stored = match unless_stopped(fetching, &mut orders).await {
        Ok(stored) => stored,
        Err(current) => return current.exit_before_start(),
    };
    let built = stored.and_then(|key| Delivery::of(&job, &attempt, &webhooks, key.as_deref()));
    let delivery = match built {
        Ok(delivery) => delivery,
        Err(reason) => return Some(run::could_not_start(reason)),
    };
    if !context.lease.may_start(attempt.lease) {
        return None;
    }
    let mut stop = Stop::new(Instant::now(), run::deadline(&job), STOP_TIMEOUT_DEFAULT);
    let posting = post(delivery, webhooks);
    let Some(result) = orders::until_stopped(posting, &mut stop, &mut orders).await.ok()? else {
        return Some(Exit { cause: stop.cause(), code: 0, signal: None });
    };
    let sink = OutputSink::of(&context.cluster, job.id, &attempt);
    result.unwrap_or_else(Outcome::failure).record(sink, job.extra().line_count, &mut orders).await
}

/// Fetches the signing key from the cluster, if the job names one that is not among the worker's files.
async fn stored_key(
    context: &Context,
    job: &Job,
    lease: LeaseId,
    webhooks: &Webhooks,
) -> Result<Option<String>, String> {
    let name = job.spec.parameters.as_ref().and_then(|parameters| parameters.get("secret"));
    let name = name.filter(|name| !name.is_empty() && !webhooks.secrets.contains_key(*name));
    let Some(name) = name else { return Ok(None) };
    let names = vec![format!("{WEBHOOK_SECRET_PREFIX}{name}")];
    Ok(secrets::fetch(&context.cluster, job.id, lease, names).await?.into_values().next())
}

/// The outcome of a delivery attempt.
pub(crate) struct Outcome {
    pub(crate) is_success: bool,
    /// Whether a notifier's server has refused the message permanently, so that a retry is pointless.
    pub(crate) is_refused: bool,
    /// The delay before a retry that a failed response asks for.
    pub(crate) wait: Option<Duration>,
    pub(crate) lines: Vec<Line>,
}

impl Outcome {
    /// Returns the outcome of an attempt that got no response.
    pub(crate) fn failure(why: String) -> Self {
        Self {
            is_success: false,
            is_refused: false,
            wait: None,
            lines: vec![Line { stream: Stream::Err, text: why }],
        }
    }

    /// Appends the lines to the run's output from line `first`, and returns the exit. Returns `None` if the
    /// lease was lost.
    pub(crate) async fn record(
        self,
        sink: OutputSink,
        first: u64,
        orders: &mut watch::Receiver<Orders>,
    ) -> Option<Exit> {
        let cause = self.wait.map(Span::from).map_or(ExitCause::Own, ExitCause::AskedToWait);
        // The request was sent, so record it even if the job is canceled.
        orders::unless_lease_lost(append_lines(sink, first, self.lines), orders)
            .await
            .ok()?
            .ok()?;
        let code = if self.is_refused { SENDER_EXIT_REFUSED } else { i32::from(!self.is_success) };
        Some(Exit { cause, code, signal: None })
    }
}

async fn post(delivery: Delivery, webhooks: Arc<Webhooks>) -> Result<Outcome, String> {
    let (timeout, shown) = (delivery.timeout, delivery.shown.clone());
    let outcome = tokio::time::timeout(timeout, exchange(delivery, webhooks)).await;
    let timed_out = |_| Err(format!("no complete response within {timeout:?}"));
    let outcome =
        outcome.unwrap_or_else(timed_out).map_err(|why| format!("POST {shown}: {why}"))?;
    // The submitter controls a webhook job's retries, so a response is never treated as a permanent refusal.
    Ok(Outcome { is_refused: false, ..outcome })
}

/// Sends the request, without a timeout.
pub(crate) async fn exchange(
    delivery: Delivery,
    webhooks: Arc<Webhooks>,
) -> Result<Outcome, String> {
    let addresses = reachable(&delivery.host, delivery.port, &webhooks.allow).await?;
    let stream = connect::connect_any(addresses).await?;
    let stream = if delivery.is_encrypted {
        // Loading the system's CA certificates reads the disk.
        let loading = tokio::task::spawn_blocking(move || webhooks.connector()).await;
        let connector = loading.map_err(|error| error.to_string())??;
        let secured = connector.connect(stream, &delivery.host).await;
        secured.map_err(|error| format!("TLS handshake failed: {error}"))?
    } else {
        ClientStream::Left(stream)
    };
    let (mut sender, connection) = http1::Builder::new()
        .max_buf_size(WEBHOOK_RESPONSE_BYTES_MAX)
        .handshake(TokioIo::new(stream))
        .await
        .map_err(|error| error.to_string())?;
    let send_request = async {
        let response = sender.send_request(delivery.request).await;
        let response = response.map_err(|error| format!("no response: {error}"))?;
        let status = response.status();
        let wait = if status.is_success() { None } else { retry_after::of(response.headers()) };
        // An oversized body is skipped. The status decides the outcome.
        let body = Limited::new(response.into_body(), WEBHOOK_RESPONSE_BYTES_MAX).collect().await;
        let mut lines =
            vec![Line { stream: Stream::Note, text: format!("POST {}: {status}", delivery.shown) }];
        if let Some(wait) = wait {
            let text = format!("the server asks to wait {} s before a retry", wait.as_secs());
            lines.push(Line { stream: Stream::Note, text });
        }
        match body {
            Ok(body) => {
                let body = delivery.mask.finish(HeldBytes::default(), &body.to_bytes());
                lines.extend(lines_of(&body, OutputLimits::default().line_bytes_max));
            }
            Err(error) => {
                let text = format!("the response body was skipped: {error}");
                lines.push(Line { stream: Stream::Note, text });
            }
        }
        let is_refused = is_permanent(status.as_u16());
        Ok(Outcome { is_success: status.is_success(), is_refused, wait, lines })
    };
    tokio::pin!(send_request);
    tokio::select! {
        outcome = &mut send_request => outcome,
        // The server may close right after responding, so finish reading what has arrived.
        _ = connection => send_request.await,
    }
}

/// Returns whether an HTTP status refuses the request itself: a 4xx other than a timeout or a rate limit.
pub(crate) fn is_permanent(status: u16) -> bool {
    (400..500).contains(&status) && ![408, 429].contains(&status)
}
