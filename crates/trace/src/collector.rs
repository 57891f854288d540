//! Sends spans to the collector, and counts those that are lost. The SDK does not report a full queue to its caller,
//! and its OTLP exporter hides the spans that a collector rejects in a partial success.

use std::error::Error as _;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};
use std::{env, io};

use hyper_util::rt::TokioIo;
use opentelemetry_proto::tonic::collector::trace::v1::trace_service_client::TraceServiceClient;
use opentelemetry_proto::tonic::collector::trace::v1::{
    ExportTracePartialSuccess, ExportTraceServiceRequest,
};
use opentelemetry_proto::transform::common::tonic::ResourceAttributesWithSchema;
use opentelemetry_proto::transform::trace::tonic::group_spans_by_resource_and_scope;
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::error::OTelSdkResult;
use opentelemetry_sdk::trace::{SpanData, SpanExporter};
use parking_lot::Mutex;
use stint_outbound::{Origin, Outbound};
use stint_tls::Outgoing;
use tonic::codegen::http::{HeaderName, HeaderValue};
use tonic::metadata::MetadataMap;
use tonic::transport::{Channel, Endpoint, Uri};
use tonic::{Code, Extensions, Request, Status};
use tonic_types::StatusExt as _;

use crate::limits::{
    CONNECT_TIMEOUT, EXPORT_RETRY_PAUSES, EXPORT_TIMEOUT, REASON_CHARS_MAX, SPANS_QUEUED_MAX,
};
use crate::resource::parse_pairs;

/// The results of exporting since the process started.
#[derive(Debug, Clone, Default)]
pub struct ExportTotals {
    /// The number of spans that the collector has received.
    pub sent: usize,
    /// The number of spans that were dropped.
    pub lost: usize,
    /// The cause of the latest loss.
    pub reason: String,
}

/// The counters that the producers of spans share with the exporting thread.
#[derive(Debug, Default)]
pub(crate) struct ExportCounters {
    queued: AtomicUsize,
    pub(crate) totals: Mutex<ExportTotals>,
}

impl ExportCounters {
    /// Reserves a place in the queue. Counts the span as lost, and returns false, if there is none.
    pub(crate) fn admit(&self) -> bool {
        if self.queued.fetch_add(1, Ordering::Relaxed) < SPANS_QUEUED_MAX {
            return true;
        }
        self.queued.fetch_sub(1, Ordering::Relaxed);
        self.lose(1, "the collector is down or too slow; check it, or lower traces.share");
        false
    }

    pub(crate) fn lose(&self, count: usize, reason: &str) {
        let mut totals = self.totals.lock();
        totals.lost += count;
        reason.clone_into(&mut totals.reason);
    }
}

/// An OTLP exporter that counts its results.
#[derive(derive_more::Debug)]
#[debug("Collector")]
pub(crate) struct Collector {
    client: TraceServiceClient<Channel>,
    headers: MetadataMap,
    resource: ResourceAttributesWithSchema,
    endpoint: String,
    pub(crate) counters: Arc<ExportCounters>,
}

impl Collector {
    pub(crate) fn new(endpoint: &str, outbound: Outbound, tls: Outgoing) -> Result<Self, String> {
        let uri = endpoint.parse::<Uri>().map_err(|error| error.to_string())?;
        let origin = Origin::of(&uri);
        // The connector handles TLS, so only the requests have the real scheme.
        let plain = Endpoint::from_shared(format!("http://{}", origin.authority()));
        let plain = plain.map_err(|error| error.to_string())?.origin(uri).timeout(EXPORT_TIMEOUT);
        let route = Arc::new((outbound, origin, tls.with_http2()));
        let connector = tower::service_fn(move |_| {
            let route = Arc::clone(&route);
            async move {
                let (outbound, origin, tls) = &*route;
                let connecting =
                    tokio::time::timeout(CONNECT_TIMEOUT, outbound.connect(origin, tls));
                let timed_out =
                    |_| io::Error::other(format!("connecting timed out{}", outbound.hint()));
                connecting.await.map_err(timed_out)?.map(TokioIo::new)
            }
        });
        Ok(Self {
            client: TraceServiceClient::new(plain.connect_with_connector_lazy(connector)),
            headers: headers_from_environment(),
            resource: ResourceAttributesWithSchema::default(),
            endpoint: endpoint.to_owned(),
            counters: Arc::default(),
        })
    }

    /// Sends a batch, with retries. It runs on the SDK's own thread, which has no runtime and may block.
    async fn send(&self, batch: Vec<SpanData>) -> Result<ExportTracePartialSuccess, Status> {
        let resource_spans = group_spans_by_resource_and_scope(batch, &self.resource);
        let message = ExportTraceServiceRequest { resource_spans };
        let began = Instant::now();
        let mut pauses = EXPORT_RETRY_PAUSES.into_iter();
        loop {
            let request =
                Request::from_parts(self.headers.clone(), Extensions::new(), message.clone());
            let status = match self.client.clone().export(request).await {
                Ok(response) => {
                    return Ok(response.into_inner().partial_success.unwrap_or_default());
                }
                Err(status) => status,
            };
            let time_left = EXPORT_TIMEOUT.saturating_sub(began.elapsed());
            match pauses.next().zip(retry_delay(&status)).map(|(own, asked)| own.max(asked)) {
                Some(pause) if pause < time_left => std::thread::sleep(pause),
                Some(_) | None => return Err(status),
            }
        }
    }
}

impl SpanExporter for Collector {
    async fn export(&self, batch: Vec<SpanData>) -> OTelSdkResult {
        let count = batch.len();
        self.counters.queued.fetch_sub(count, Ordering::Relaxed);
        let (lost, cause) = match self.send(batch).await {
            Ok(partial) => (
                usize::try_from(partial.rejected_spans).unwrap_or(0).min(count),
                format!(
                    "the collector rejected them: {:.REASON_CHARS_MAX$}",
                    partial.error_message
                ),
            ),
            Err(status) => (count, describe(&status)),
        };
        self.counters.totals.lock().sent += count - lost;
        if lost > 0 {
            self.counters.lose(lost, &format!("{}: {cause}", self.endpoint));
        }
        Ok(())
    }

    fn set_resource(&mut self, resource: &Resource) {
        self.resource = resource.into();
    }
}

fn headers_from_environment() -> MetadataMap {
    let list = env::var("OTEL_EXPORTER_OTLP_TRACES_HEADERS")
        .or_else(|_| env::var("OTEL_EXPORTER_OTLP_HEADERS"))
        .unwrap_or_default();
    let headers = parse_pairs(&list).filter_map(|(name, value)| {
        Some((name.parse::<HeaderName>().ok()?, value.parse::<HeaderValue>().ok()?))
    });
    MetadataMap::from_headers(headers.collect())
}

/// Returns the least delay before a retry, or `None` if OTLP allows none after this status.
fn retry_delay(status: &Status) -> Option<Duration> {
    const TEMPORARY: [Code; 6] = [
        Code::Cancelled,
        Code::DeadlineExceeded,
        Code::Aborted,
        Code::OutOfRange,
        Code::Unavailable,
        Code::DataLoss,
    ];
    let asked = status.get_details_retry_info().and_then(|info| info.retry_delay);
    if status.code() == Code::ResourceExhausted {
        return asked;
    }
    TEMPORARY.contains(&status.code()).then(|| asked.unwrap_or_default())
}

/// Describes a failed export by its innermost cause, with advice.
fn describe(status: &Status) -> String {
    let innermost = std::iter::successors(status.source(), |&error| error.source()).last();
    let cause = innermost
        .map_or_else(|| format!("{:?}: {}", status.code(), status.message()), ToString::to_string);
    let advice = if matches!(status.code(), Code::Unauthenticated | Code::PermissionDenied) {
        "check OTEL_EXPORTER_OTLP_HEADERS"
    } else {
        "traces.endpoint must be the collector's OTLP/gRPC port, usually 4317"
    };
    format!("{cause:.REASON_CHARS_MAX$}; {advice}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spans_beyond_the_queue_are_counted() {
        let counters = ExportCounters::default();
        let admitted = (0..SPANS_QUEUED_MAX + 3).filter(|_| counters.admit()).count();
        assert_eq!((admitted, counters.totals.lock().lost), (SPANS_QUEUED_MAX, 3));
    }
}
