//! Derives span IDs from the job ID, so that every replica computes the same ones.

use opentelemetry::trace::{SpanContext, SpanId, TraceFlags, TraceId, TraceState};
use stint_core::JobId;

/// The odd number closest to 2^64 divided by the golden ratio. Its multiples are well spread out.
const GOLDEN_RATIO: u64 = 0x9e37_79b9_7f4a_7c15;

/// One of a job's spans.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SpanRole {
    /// The root span, from the job's creation to its end.
    Job,
    /// The wait before this attempt was claimed.
    Wait(u32),
    /// This attempt's run, from its claim to its end.
    Run(u32),
}

/// Returns the last eight bytes of a job ID, which are random in generated IDs.
fn low_bits(job: JobId) -> u64 {
    let all = u128::from_be_bytes(job.to_bytes());
    u64::try_from(all & u128::from(u64::MAX)).unwrap_or_default()
}

/// Returns the ID of a span in the job's trace. It is never zero, which is invalid.
pub(crate) fn span(job: JobId, role: SpanRole) -> SpanId {
    let position = match role {
        SpanRole::Job => 0,
        SpanRole::Wait(attempt) => u64::from(attempt) * 2 - 1,
        SpanRole::Run(attempt) => u64::from(attempt) * 2,
    };
    let id = low_bits(job).wrapping_add(position.wrapping_mul(GOLDEN_RATIO));
    SpanId::from_bytes(if id == 0 { GOLDEN_RATIO } else { id }.to_be_bytes())
}

/// Returns the context of a span, with the job ID as its trace ID.
pub(crate) fn context(job: JobId, role: SpanRole) -> SpanContext {
    let trace = TraceId::from_bytes(job.to_bytes());
    let state = TraceState::default();
    SpanContext::new(trace, span(job, role), TraceFlags::SAMPLED, true, state)
}

/// Returns whether a job is sampled. All replicas reach the same decision.
pub(crate) fn is_sampled(job: JobId, share: f64) -> bool {
    is_in_sample(low_bits(job), share)
}

/// Returns whether an arbitrary number falls within the sampled fraction `share`.
pub(crate) fn is_in_sample(number: u64, share: f64) -> bool {
    // Use the upper 32 bits of the product, which mix in the lower ones and convert to a float exactly.
    let position = u32::try_from(number.wrapping_mul(GOLDEN_RATIO) >> 32).unwrap_or(u32::MAX);
    f64::from(position) < share * (f64::from(u32::MAX) + 1.0)
}
