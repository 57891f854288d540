//! The built-in action `webhook`, where each job is one POST from the worker itself.
//!
//! The job succeeds on a 2xx response. Redirects are not followed, so the worker reaches only the
//! host that it has checked. A deadline, a cancellation or a lost lease aborts the request.

use std::sync::Arc;
use std::time::Duration;

use http::StatusCode;
use http_body_util::{BodyExt as _, Limited};
use stint_core::{
    Exit, ExitCause, Job, LeaseId, Line, SENDER_EXIT_REFUSED, Span, Stream, WEBHOOK_SECRET_PREFIX,
};
use stint_declare::OutputLimits;
use stint_outbound::{HttpConnection, HttpVersion};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::config::webhooks::Webhooks;
use crate::handover::format::HeldBytes;
use crate::limits::{STOP_TIMEOUT_DEFAULT, WEBHOOK_RESPONSE_BYTES_MAX};
use crate::output::pump::{OutputSink, append_lines};
use crate::output::{error_line, lines_of};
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
    let outcome = result.unwrap_or_else(Outcome::failure);
    let line = outcome.lines.first().map(|line| error_line::shortened(&line.text));
    context.report(attempt.lease, |report| report.error_line = line);
    outcome.record(sink, job.extra().line_count, &mut orders).await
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
#[derive(Default)]
pub(crate) struct Outcome {
    pub(crate) is_success: bool,
    /// Whether a notifier's server has refused the message permanently, so that a retry is pointless.
    pub(crate) is_refused: bool,
    /// The delay before a retry that a failed response asks for.
    pub(crate) wait: Option<Duration>,
    pub(crate) objection: Option<Objection>,
    pub(crate) lines: Vec<Line>,
}

/// A cause of failure that the sender of a notification can work around.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Objection {
    /// The request exceeded a rate limit.
    Rate,
    /// The message may be too large.
    Size,
    /// The message did not get its turn under a rate limit.
    Postponed,
}

impl Outcome {
    /// Returns the outcome of an attempt that got no response.
    pub(crate) fn failure(why: String) -> Self {
        Self { lines: vec![Line { stream: Stream::Err, text: why }], ..Self::default() }
    }

    /// Returns the outcome that an HTTP status stands for.
    pub(crate) fn of_status(status: u16, wait: Option<Duration>, lines: Vec<Line>) -> Self {
        let objection = match status {
            429 => Some(Objection::Rate),
            // Most chat services report an oversized message as an invalid one, each in its own words.
            400 | 413 | 422 => Some(Objection::Size),
            _ => None,
        };
        let is_refused = (400..500).contains(&status) && ![408, 429].contains(&status);
        Self { is_success: (200..300).contains(&status), is_refused, wait, objection, lines }
    }

    /// Appends the lines to the run's output from line `first`, and returns the exit. Returns `None` if the
    /// lease was lost.
    pub(crate) async fn record(
        self,
        sink: OutputSink,
        first: u64,
        orders: &mut watch::Receiver<Orders>,
    ) -> Option<Exit> {
        let cause = match self.wait.map(Span::from) {
            Some(wait) if self.objection == Some(Objection::Postponed) => ExitCause::Snooze(wait),
            Some(wait) => ExitCause::AskedToWait(wait),
            None => ExitCause::Own,
        };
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
    let outcome = tokio::time::timeout(timeout, exchange(delivery, Arc::clone(&webhooks))).await;
    let timed_out =
        |_| Err(format!("no complete response within {timeout:?}{}", webhooks.outbound.hint()));
    let outcome =
        outcome.unwrap_or_else(timed_out).map_err(|why| format!("POST {shown}: {why}"))?;
    // The submitter controls a webhook job's retries, so a response is never treated as a permanent refusal.
    Ok(Outcome { is_refused: false, ..outcome })
}

/// Sends the request, without a timeout.
pub(crate) async fn exchange(
    mut delivery: Delivery,
    webhooks: Arc<Webhooks>,
) -> Result<Outcome, String> {
    let proxy = webhooks.outbound.proxy_for(&delivery.origin);
    let stream = connect::open(&mut delivery, proxy.as_ref(), webhooks).await?;
    let opening = HttpConnection::open(stream, HttpVersion::One).await;
    let mut connection = opening.map_err(|error| error.to_string())?;
    let uri = delivery.request.uri().clone();
    let response = connection.send(delivery.request).await;
    let response = response.map_err(|error| format!("no response: {error}"))?;
    let status = response.status();
    if let Some(proxy) = &proxy
        && status == StatusCode::PROXY_AUTHENTICATION_REQUIRED
    {
        return Err(proxy.refusal(&delivery.origin, status).to_string());
    }
    let wait =
        if status.is_success() { None } else { retry_after::of(uri.path(), response.headers()) };
    let is_forwarded = proxy.is_some() && !delivery.origin.is_encrypted;
    let kind = response.headers().get(http::header::CONTENT_TYPE);
    let is_page = kind.is_some_and(|kind| kind.as_bytes().starts_with(b"text/html"));
    // An oversized body is skipped. The status decides the outcome.
    let body = Limited::new(response.into_body(), WEBHOOK_RESPONSE_BYTES_MAX).collect().await;
    let mut lines =
        vec![Line { stream: Stream::Note, text: format!("POST {}: {status}", delivery.shown) }];
    if let Some(wait) = wait {
        let text = format!("the server asks to wait {} s before a retry", wait.as_secs());
        lines.push(Line { stream: Stream::Note, text });
    }
    match body {
        // Squid's error pages quote the request's headers, which include the proxy's password.
        Ok(_) if is_forwarded && is_page && !status.is_success() => {
            let text = "the error page was skipped; it may be from the proxy".to_owned();
            lines.push(Line { stream: Stream::Note, text });
        }
        Ok(body) => {
            let body = delivery.mask.finish(HeldBytes::default(), &body.to_bytes());
            lines.extend(lines_of(&body, OutputLimits::default().line_bytes_max));
        }
        Err(error) => {
            let text = format!("the response body was skipped: {error}");
            lines.push(Line { stream: Stream::Note, text });
        }
    }
    Ok(Outcome::of_status(status.as_u16(), wait, lines))
}
