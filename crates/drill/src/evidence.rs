//! The drill's own observations. Times are milliseconds since its start, unless they are cluster times.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use serde::Serialize;
use stint_client::Timestamp;

use crate::caller::Protocol;

/// The name of every canary that a tick creates.
pub(crate) const TICK_NAME: &str = "tick";

/// The drill's monotonic clock.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Clock(pub(crate) Instant);

impl Clock {
    pub(crate) fn now(self) -> i64 {
        ms(self.0.elapsed())
    }
}

/// Everything that the client and the canaries have seen.
#[derive(Debug, Default)]
pub(crate) struct Evidence {
    /// The acknowledged submissions, by job id.
    pub(crate) accepted: BTreeMap<String, Accepted>,
    /// The runs that have reported, by job id and in order of arrival.
    pub(crate) runs: BTreeMap<String, Vec<Run>>,
    /// The last accepted job, and whether a read has shown it as finished.
    pub(crate) latest: Option<(String, bool)>,
    pub(crate) reads: u64,
    /// The job and time of each read that contradicted an earlier response.
    pub(crate) stale_reads: Vec<(String, i64)>,
    pub(crate) outages: Vec<Outage>,
    /// The time since which each probe has been waiting for a success, which may become an outage.
    pub(crate) calls: BTreeMap<Probe, Outage>,
    /// The attempts that have ended.
    pub(crate) attempts: BTreeMap<Probe, Vec<Attempt>>,
    /// The time and the replica of each fault, if the drill's caller causes them.
    pub(crate) targets: Vec<(i64, String)>,
}

/// One request of a probe.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Attempt {
    pub(crate) at: i64,
    pub(crate) until: i64,
    pub(crate) outcome: Outcome,
    pub(crate) is_first: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Outcome {
    Success,
    Error,
    Timeout,
}

/// An acknowledged submission.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Accepted {
    pub(crate) at: i64,
    /// The cluster time at which the job was due.
    pub(crate) due: i64,
}

/// One execution of a canary, as the canary itself has reported it.
#[derive(Debug, Clone, Default)]
pub(crate) struct Run {
    pub(crate) name: String,
    pub(crate) lease: u64,
    pub(crate) worker: String,
    /// The cluster time of its tick, if it has one.
    pub(crate) tick: Option<i64>,
    /// The arrival of its first report.
    pub(crate) started: i64,
    /// The time at which it wrote its last report.
    pub(crate) alive_until: i64,
    /// The time at which it completed or its connection closed. A dead or partitioned host closes none.
    pub(crate) ended: Option<i64>,
    pub(crate) is_completed: bool,
}

/// One of the loops that call the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Probe {
    GrpcWrite,
    GrpcRead,
    HttpWrite,
    HttpRead,
}

impl Probe {
    pub(crate) const ALL: [Self; 4] =
        [Self::GrpcWrite, Self::GrpcRead, Self::HttpWrite, Self::HttpRead];

    pub(crate) fn protocol(self) -> Protocol {
        match self {
            Self::GrpcWrite | Self::GrpcRead => Protocol::Grpc,
            Self::HttpWrite | Self::HttpRead => Protocol::Http,
        }
    }

    pub(crate) fn is_write(self) -> bool {
        matches!(self, Self::GrpcWrite | Self::HttpWrite)
    }

    pub(crate) fn label(self) -> &'static str {
        match self {
            Self::GrpcWrite => "gRPC submissions",
            Self::GrpcRead => "gRPC reads",
            Self::HttpWrite => "HTTP submissions",
            Self::HttpRead => "HTTP reads",
        }
    }
}

/// The time from the start of a slow or failed attempt until it or a later one succeeded.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Outage {
    pub(crate) probe: Probe,
    pub(crate) at_ms: i64,
    pub(crate) until_ms: i64,
    /// The last error. Empty if the call was only slow.
    pub(crate) error: String,
}

impl Outage {
    pub(crate) fn length_ms(&self) -> i64 {
        self.until_ms - self.at_ms
    }
}

pub(crate) fn ms(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}

/// Converts a timestamp to a cluster time, which is in Unix milliseconds.
pub(crate) fn cluster_time(at: Timestamp) -> i64 {
    at.seconds * 1_000 + i64::from(at.nanos / 1_000_000)
}

/// Formats a cluster time as RFC 3339, in whole seconds.
pub(crate) fn rfc3339(cluster_time: i64) -> String {
    Timestamp { seconds: cluster_time / 1_000, nanos: 0 }.to_string()
}

/// Formats milliseconds, such as `1.5 s`.
pub(crate) fn seconds(ms: i64) -> String {
    format!("{:.1} s", Duration::from_millis(ms.max(0).unsigned_abs()).as_secs_f64())
}
