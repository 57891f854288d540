//! A worker's report that its machine cannot take more jobs.
//!
//! The report is soft state: it expires unless the worker repeats it, so a lost or reordered report
//! corrects itself.

use std::collections::BTreeSet;

use derive_more::Display;

use crate::record::{Span, Timestamp};

/// How long a report is valid. A saturated worker repeats it several times within this period.
pub const SATURATION_TTL: Span = Span::from_ms(15_000);

/// The most actions that one report can list. A machine has memory for only a few large jobs at once.
pub const SATURATED_ACTIONS_MAX: usize = 64;

/// The reason why a worker takes no more jobs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Display, GetSize)]
pub enum Bottleneck {
    /// Its runs or other processes keep the CPUs busy.
    #[display("busy CPUs")]
    Cpu,
    /// Another run might not fit into memory.
    #[display("low memory")]
    Memory,
    /// Processes wait for the disk.
    #[display("a busy disk")]
    Io,
    /// Its lease renewals are slow, or it is ramping up after a lost lease.
    #[display("slow or failed lease renewals")]
    Renewals,
}

/// A saturated worker's report.
#[derive(Debug, Clone, PartialEq, Eq, GetSize)]
pub struct Saturation {
    pub bottleneck: Bottleneck,
    /// Actions whose runs need more memory than the worker has left. Its claims skip them, so that
    /// smaller jobs behind them in the queue can start.
    pub oversized: BTreeSet<String>,
}

/// A report in the replicated state.
#[derive(Debug, Clone, PartialEq, Eq, GetSize)]
pub struct Saturated {
    /// The latest report.
    pub report: Saturation,
    /// The time of the first report in an unbroken series.
    pub since: Timestamp,
    /// The time at which the latest report expires.
    pub until: Timestamp,
}
