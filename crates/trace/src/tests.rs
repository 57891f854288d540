//! Tests of span IDs, sampling and `traceparent` parsing.

use std::collections::BTreeSet;

use super::identity::{SpanRole, context, is_in_sample, span};
use super::*;
use stint_core::JobId;

const JOB: [u8; 16] =
    [0x01, 0xa2, 0x17, 0xd3, 0xd9, 0xaf, 0x74, 0x06, 0x9b, 0xf8, 1, 2, 3, 4, 5, 6];

#[test]
fn span_ids_are_unique_within_a_jobs_trace() {
    let job = JobId::from_bytes(JOB);
    let root = context(job, SpanRole::Job);
    assert_eq!(root.trace_id().to_string(), job.to_string().replace('-', ""));
    assert!(root.is_valid() && root.is_sampled());
    let attempts = (1..1000).flat_map(|n| [SpanRole::Wait(n), SpanRole::Run(n)]);
    let ids: BTreeSet<_> =
        attempts.chain([SpanRole::Job]).map(|role| span(job, role).to_bytes()).collect();
    assert_eq!(ids.len(), 1999);
    assert_ne!(span(JobId::from_bytes([0; 16]), SpanRole::Job), SpanId::INVALID);
}

#[test]
fn sampling_selects_the_configured_fraction() {
    let sampled = |share| (0..10_000_u64).filter(|n| is_in_sample(n * n, share)).count();
    assert_eq!(sampled(0.0), 0);
    assert_eq!(sampled(1.0), 10_000);
    let tenth = sampled(0.1);
    assert!((800..1200).contains(&tenth), "{tenth}");
}

#[test]
fn an_invalid_traceparent_is_ignored() {
    let good = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";
    assert!(TraceParent::parse(good).is_some());
    assert!(TraceParent::parse(&good.replace("00-4", "cc-4")).is_some(), "a later version");
    assert!(TraceParent::parse(&format!("{}-more", good.replace("00-4", "cc-4"))).is_some());
    for bad in [
        "",
        "00",
        "ff-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01",
        "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01-more",
        "00-4BF92F3577B34DA6A3CE929D0E0E4736-00f067aa0ba902b7-01",
        "00-00000000000000000000000000000000-00f067aa0ba902b7-01",
        "00-4bf92f3577b34da6a3ce929d0e0e4736-0000000000000000-01",
        "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7",
        "00-é-00f067aa0ba902b7-01",
    ] {
        assert_eq!(TraceParent::parse(bad), None, "{bad}");
    }
}
