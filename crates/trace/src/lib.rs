//! Exports job lifecycles and client requests as OpenTelemetry spans over OTLP. Tracing is off unless a
//! collector is configured.
//!
//! A job's trace ID is its job ID, and its span IDs are derived from that. Whichever replica leads can
//! therefore emit a span without any handover, and users can search traces by job ID. Spans are emitted as
//! the log is applied, with the times from the job record. Nothing waits for the collector; spans that it
//! does not accept in time are dropped and counted.

mod collector;
mod identity;
mod job;
mod limits;
mod request;
mod resource;

use std::sync::Arc;
use std::time::SystemTime;

use opentelemetry::trace::{Link, SpanContext, SpanId, SpanKind, Status};
use opentelemetry::{InstrumentationScope, KeyValue};
use opentelemetry_sdk::trace::{
    BatchConfigBuilder, BatchSpanProcessor, SpanData, SpanLinks, SpanProcessor as _,
};
use stint_core::{Event, WorkerId};
use stint_outbound::Outbound;
use stint_tls::Outgoing;
use thiserror::Error;

pub use collector::ExportTotals;
use collector::{Collector, ExportCounters};
pub use request::{Request, TraceParent};

/// The trace export settings.
#[derive(Debug, Clone)]
pub struct Config {
    /// The OTLP/gRPC collector, as `http://host:port` or `https://host:port`.
    pub endpoint: String,
    /// The TLS client for an `https` collector.
    pub tls: Outgoing,
    /// The proxy settings.
    pub outbound: Outbound,
    /// The sampled fraction, from 0 to 1, of jobs and of requests without a parent trace. A job is sampled
    /// completely or not at all.
    pub share: f64,
    /// The replica that exports the spans.
    pub replica: WorkerId,
}

/// The trace exporter could not be created.
#[derive(Debug, Error)]
#[error("traces cannot be sent to {endpoint}: {reason}")]
pub struct Error {
    endpoint: String,
    reason: String,
}

/// A handle for emitting spans. It is cheap to clone.
#[derive(Clone, Default, derive_more::Debug)]
#[debug("Traces({})", _0.is_some())]
pub struct Traces(Option<Arc<Exporter>>);

/// The exporter for one collector.
struct Exporter {
    processor: BatchSpanProcessor,
    counters: Arc<ExportCounters>,
    scope: InstrumentationScope,
    share: f64,
}

impl Traces {
    /// Starts exporting. This does not connect to the collector, which may be down at any time. Must be
    /// called within the Tokio runtime that will run the connection.
    ///
    /// # Errors
    /// [`struct@Error`] if the endpoint is invalid.
    pub fn start(config: &Config) -> Result<Self, Error> {
        let failed = |reason: String| Error { endpoint: config.endpoint.clone(), reason };
        let exporter =
            Collector::new(&config.endpoint, config.outbound.clone(), config.tls.clone())
                .map_err(failed)?;
        let counters = Arc::clone(&exporter.counters);
        let batches = BatchConfigBuilder::default()
            .with_max_queue_size(limits::SPANS_QUEUED_MAX)
            .with_max_export_batch_size(limits::EXPORT_BATCH_MAX)
            .with_scheduled_delay(limits::EXPORT_INTERVAL)
            .build();
        let mut processor = BatchSpanProcessor::new(exporter, batches);
        processor.set_resource(&resource::from_environment(config.replica));
        let scope = InstrumentationScope::builder("stint").build();
        Ok(Self(Some(Arc::new(Exporter { processor, counters, scope, share: config.share }))))
    }

    /// Returns whether tracing is enabled.
    pub fn is_on(&self) -> bool {
        self.0.is_some()
    }

    /// Emits the spans for a job event. Only one replica should call this for each event.
    pub fn record_event(&self, event: &Event) {
        if let Some(exporter) = &self.0 {
            job::export(exporter, event);
        }
    }

    /// Emits the span of an answered request.
    pub fn record_request(&self, request: &Request<'_>) {
        if let Some(exporter) = &self.0 {
            request::export(exporter, request);
        }
    }

    /// Records that job events were skipped. The number of their spans is unknown, and counts as one.
    pub fn record_gap(&self) {
        if let Some(exporter) = &self.0 {
            exporter
                .counters
                .lose(1, "jobs ended faster than they were traced; lower traces.share");
        }
    }

    /// Returns how many spans were sent and lost.
    pub fn totals(&self) -> ExportTotals {
        self.0.as_ref().map_or_default(|exporter| exporter.counters.totals.lock().clone())
    }

    /// Flushes pending spans and stops. Blocks up to a timeout.
    pub fn shutdown(&self) {
        if let Some(exporter) = &self.0 {
            // Spans that are not exported in time are dropped, as usual.
            drop(exporter.processor.shutdown_with_timeout(limits::SHUTDOWN_TIMEOUT));
        }
    }
}

/// A finished span.
struct Span {
    context: SpanContext,
    parent: SpanId,
    is_parent_remote: bool,
    kind: SpanKind,
    name: String,
    start: SystemTime,
    end: SystemTime,
    attributes: Vec<KeyValue>,
    link: Option<SpanContext>,
    failure: Option<String>,
}

impl Exporter {
    fn export(&self, span: Span) {
        if !self.counters.admit() {
            return;
        }
        let mut links = SpanLinks::default();
        links.links.extend(span.link.map(Link::with_context));
        self.processor.on_end(SpanData {
            span_context: span.context,
            parent_span_id: span.parent,
            parent_span_is_remote: span.is_parent_remote,
            span_kind: span.kind,
            name: span.name.into(),
            start_time: span.start,
            end_time: span.end.max(span.start),
            attributes: span.attributes,
            dropped_attributes_count: 0,
            events: opentelemetry_sdk::trace::SpanEvents::default(),
            links,
            status: span.failure.map_or(Status::Unset, Status::error),
            instrumentation_scope: self.scope.clone(),
        });
    }
}

#[cfg(test)]
mod tests;
