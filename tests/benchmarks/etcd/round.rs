//! A round: one load measured on one system.

use std::time::Duration;

use hdrhistogram::Histogram;
use serde::Serialize;

use crate::benchmarks::machine::to_f64;

/// The system being measured.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum System {
    Etcd,
    Stint,
}

impl System {
    pub(super) const BOTH: [Self; 2] = [Self::Etcd, Self::Stint];

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Etcd => "etcd",
            Self::Stint => "stint",
        }
    }
}

/// The workload of a round.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Load {
    /// An etcd put or a stint submission.
    Write,
    /// A full job lifecycle: submit, claim and finish.
    #[serde(rename = "life")]
    Lifecycle,
}

impl Load {
    pub(super) const BOTH: [Self; 2] = [Self::Write, Self::Lifecycle];

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Write => "puts, submissions",
            Self::Lifecycle => "full job lifecycles",
        }
    }
}

/// The results of a round.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Round {
    pub(super) load: Load,
    #[serde(rename = "side")]
    pub(super) system: System,
    pub(super) per_second: f64,
    pub(super) p50_ms: f64,
    pub(super) p99_ms: f64,
    /// Total CPU time of the three members per operation.
    pub(super) members_cpu_ms: f64,
    /// CPU time of the load generator per operation.
    pub(super) load_cpu_ms: f64,
    /// Total bytes written by the three members per operation.
    pub(super) written_bytes: f64,
    /// The percentage of CPU capacity that other processes used during the round.
    pub(super) disturbed_percent: f64,
}

/// Converts a duration to milliseconds.
pub(super) fn ms(time: Duration) -> f64 {
    time.as_secs_f64() * 1_000.0
}

/// Returns a quantile in milliseconds from a histogram of microseconds.
pub(super) fn quantile(times: &Histogram<u64>, fraction: f64) -> f64 {
    to_f64(times.value_at_quantile(fraction)) / 1_000.0
}
