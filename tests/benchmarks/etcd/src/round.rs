//! A round: one load measured on one system.

use std::time::Duration;

use hdrhistogram::Histogram;
use serde::Serialize;

use crate::machine::number;

/// The system being measured.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum System {
    Etcd,
    Stint,
}

impl System {
    pub(crate) const BOTH: [Self; 2] = [Self::Etcd, Self::Stint];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Etcd => "etcd",
            Self::Stint => "stint",
        }
    }
}

/// The workload of a round.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Load {
    /// An etcd put or a stint submission.
    Write,
    /// A full job lifecycle: submit, claim and finish.
    Life,
}

impl Load {
    pub(crate) const BOTH: [Self; 2] = [Self::Write, Self::Life];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Write => "puts, submissions",
            Self::Life => "full job lifecycles",
        }
    }
}

/// The results of a round.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Round {
    pub(crate) load: Load,
    pub(crate) side: System,
    pub(crate) per_second: f64,
    pub(crate) p50_ms: f64,
    pub(crate) p99_ms: f64,
    /// Total CPU time of the three members per operation.
    pub(crate) members_cpu_ms: f64,
    /// CPU time of the load generator per operation.
    pub(crate) load_cpu_ms: f64,
    /// Total bytes written by the three members per operation.
    pub(crate) written_bytes: f64,
    /// The percentage of CPU capacity that other processes used during the round.
    pub(crate) disturbed_percent: f64,
}

/// Converts a duration to milliseconds.
pub(crate) fn ms(time: Duration) -> f64 {
    time.as_secs_f64() * 1_000.0
}

/// Returns a quantile in milliseconds from a histogram of microseconds.
pub(crate) fn quantile(times: &Histogram<u64>, at: f64) -> f64 {
    number(times.value_at_quantile(at)) / 1_000.0
}
