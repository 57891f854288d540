//! Checkers for each guarantee in the README and for the invariants that those guarantees depend on.
//!
//! A checker takes a [`History`] and returns the violations in it. A test records the history of a real or
//! simulated cluster and passes it to [`judge`]. The `tests` module builds a valid history and corrupts it in
//! every way that a checker must detect.

#![expect(clippy::wildcard_enum_match_arm, reason = "each checker handles only a few event types")]

mod bounds;
mod capacity;
mod fence;
mod history;
mod kept;
mod lease;
mod limits;
mod lines;
mod notified;
mod observed_cron;
mod one_log;
mod reads;
mod results;
pub mod table;
#[cfg(test)]
mod tests;
mod ticks;

pub use capacity::Capacities;
pub use fence::check_beats;
pub use history::*;
pub use lease::Leases;
pub use limits::Limits;
pub use notified::PendingNotifications;
pub use observed_cron::{ObservedCron, TickJob};
pub use one_log::{check_order, difference};
pub use ticks::{TickSequence, check_count, check_jobs};

/// Returns the violations in a history.
type Checker = fn(&History) -> Vec<String>;

/// The name of a guarantee and its checker.
pub type Promise = (&'static str, Checker);

pub const KEPT: Promise = ("accepted means kept", kept::check);
pub const LEASE: Promise = ("at most one lease", lease::check);
pub const FENCE: Promise = ("runs are fenced", fence::check);
pub const RESULTS: Promise = ("results match their runs", results::check);
pub const TICKS: Promise = ("each tick has one job or one skip reason", ticks::check);
pub const CAPACITY: Promise = ("capacity is never exceeded", capacity::check);
pub const LIMITS: Promise = ("limits hold for the whole cluster", limits::check);
pub const NOTIFIED: Promise = ("each failure is notified once", notified::check);
pub const READS: Promise = ("reads by id are linearizable", reads::check);
pub const BOUNDS: Promise = ("bounded", bounds::check);
pub const ONE_LOG: Promise = ("one log", one_log::check);
pub const TABLE: Promise = ("status transitions are valid", table::check);
pub const LINES: Promise = ("output is complete and unchanged", lines::check);

/// All guarantees. Checking them requires a history with every entry and every run.
pub const ALL: [Promise; 13] = [
    KEPT, LEASE, FENCE, RESULTS, TICKS, CAPACITY, LIMITS, NOTIFIED, READS, BOUNDS, ONE_LOG, TABLE,
    LINES,
];

/// Returns all violations of the given guarantees.
pub fn judge(history: &History, promises: &[Promise]) -> Vec<String> {
    let all = promises.iter().flat_map(|(name, check)| {
        check(history).into_iter().map(move |what| format!("{name}: {what}"))
    });
    all.collect()
}

/// A callback that receives each violation.
pub type Reporter<'a> = &'a mut dyn FnMut(String);

/// Runs a check on each entry in order and prefixes its violations with the entry index.
fn entries(history: &History, mut check_entry: impl FnMut(&Entry, Reporter<'_>)) -> Vec<String> {
    let mut violations = Vec::new();
    for (index, entry) in &history.entries {
        check_entry(entry, &mut |what| violations.push(format!("entry {index}: {what}")));
    }
    violations
}
