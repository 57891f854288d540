//! Sends spans to the collector, and counts those that are lost. The SDK reports neither a failed export nor a full
//! queue to its caller.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use hyper_util::rt::TokioIo;
use opentelemetry_otlp::{WithExportConfig as _, WithTonicConfig as _};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::error::OTelSdkResult;
use opentelemetry_sdk::trace::{SpanData, SpanExporter};
use parking_lot::Mutex;
use stint_outbound::{Origin, Outbound};
use stint_tls::Outgoing;
use tonic::transport::{Endpoint, Uri};

use crate::limits::{CONNECT_TIMEOUT, EXPORT_TIMEOUT, SPANS_QUEUED_MAX};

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
#[derive(Debug)]
pub(crate) struct Collector {
    exporter: opentelemetry_otlp::SpanExporter,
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
        let exporter = opentelemetry_otlp::SpanExporter::builder()
            .with_tonic()
            .with_channel(plain.connect_with_connector_lazy(connector))
            .with_timeout(EXPORT_TIMEOUT)
            .build()
            .map_err(|error| error.to_string())?;
        Ok(Self { exporter, endpoint: endpoint.to_owned(), counters: Arc::default() })
    }
}

impl SpanExporter for Collector {
    async fn export(&self, batch: Vec<SpanData>) -> OTelSdkResult {
        let count = batch.len();
        self.counters.queued.fetch_sub(count, Ordering::Relaxed);
        let result = self.exporter.export(batch).await;
        match &result {
            Ok(()) => self.counters.totals.lock().sent += count,
            Err(error) => {
                let reason = format!(
                    "{}: {}; traces.endpoint must be the collector's OTLP/gRPC port, usually 4317",
                    self.endpoint,
                    causes(&error.to_string())
                );
                self.counters.lose(count, &reason);
            }
        }
        result
    }

    fn set_resource(&mut self, resource: &Resource) {
        self.exporter.set_resource(resource);
    }
}

/// Shortens an error of the SDK, which starts with internal names and repeats its causes.
fn causes(error: &str) -> String {
    let mut parts = Vec::new();
    for part in error.split_once("failed with ").map_or(error, |(_, rest)| rest).split(": ") {
        if !parts.contains(&part) {
            parts.push(part);
        }
    }
    parts.join(": ")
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
