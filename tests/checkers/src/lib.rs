//! Checkers for each guarantee in the README and for the invariants that those guarantees depend on.
//!
//! A checker takes a [`History`] and returns the violations in it. A test records the history of a real or
//! simulated cluster and passes it to [`check_history`]. The `tests` module builds a valid history and corrupts it in
//! every way that a checker must detect.

#![expect(clippy::wildcard_enum_match_arm, reason = "each checker handles only a few event types")]

mod backfills;
mod batches;
mod bounds;
mod capacity;
mod dependants;
mod durability;
mod fencing;
mod graphs;
mod history;
mod lease;
mod limits;
mod log_consistency;
mod notifications;
mod observed_cron;
mod output;
mod reads;
mod results;
mod secrets;
mod teams;
#[cfg(test)]
mod tests;
mod ticks;
pub mod transitions;
mod workflows;

pub use backfills::BACKFILL_SCHEDULE;
pub use capacity::Capacities;
pub use fencing::check_heartbeats;
pub use graphs::{NO_WORKFLOWS, SKIP_CODE, STEP_ACTION, WORKFLOW, random_workflows};
pub use history::*;
pub use lease::Leases;
pub use limits::Limits;
pub use log_consistency::{check_order, difference};
pub use notifications::PendingNotifications;
pub use observed_cron::{ObservedCron, TickJob};
pub use secrets::{SecretRead, SecretWrite};
pub use teams::team_of;
pub use ticks::{TickSequence, check_count, check_jobs};

/// Returns the violations in a history.
type Checker = fn(&History) -> Vec<String>;

/// The name of a guarantee and its checker.
pub type Guarantee = (&'static str, Checker);

pub const DURABILITY: Guarantee = ("accepted means kept", durability::check);
pub const LEASE: Guarantee = ("at most one lease", lease::check);
pub const FENCING: Guarantee = ("runs are fenced", fencing::check);
pub const RESULTS: Guarantee = ("results match their runs", results::check);
pub const TICKS: Guarantee = ("each tick has one job or one skip reason", ticks::check);
pub const CAPACITY: Guarantee = ("capacity is never exceeded", capacity::check);
pub const LIMITS: Guarantee = ("limits hold for the whole cluster", limits::check);
pub const NOTIFICATIONS: Guarantee = ("each failure is notified once", notifications::check);
pub const STEPS: Guarantee = ("each step is released once", workflows::check);
pub const DEPENDANTS: Guarantee = ("each dependant is released once", dependants::check);
pub const BATCHES: Guarantee = ("batches are atomic", batches::check);
pub const BACKFILLS: Guarantee = ("a backfill runs each tick once", backfills::check);
pub const TEAMS: Guarantee = ("teams keep to their workers and quotas", teams::check);
pub const SECRETS: Guarantee = ("a run gets its team's current secret", secrets::check);
pub const READS: Guarantee = ("reads by id are linearizable", reads::check);
pub const BOUNDS: Guarantee = ("bounded", bounds::check);
pub const LOG_CONSISTENCY: Guarantee = ("one log", log_consistency::check);
pub const TRANSITIONS: Guarantee = ("status transitions are valid", transitions::check);
pub const OUTPUT: Guarantee = ("output is complete and unchanged", output::check);

/// All guarantees. Checking them requires a history with every entry and every run.
pub const ALL: [Guarantee; 19] = [
    DURABILITY,
    LEASE,
    FENCING,
    RESULTS,
    TICKS,
    CAPACITY,
    LIMITS,
    NOTIFICATIONS,
    STEPS,
    DEPENDANTS,
    BATCHES,
    BACKFILLS,
    TEAMS,
    SECRETS,
    READS,
    BOUNDS,
    LOG_CONSISTENCY,
    TRANSITIONS,
    OUTPUT,
];

/// Returns all violations of the given guarantees.
pub fn check_history(history: &History, guarantees: &[Guarantee]) -> Vec<String> {
    let all = guarantees.iter().flat_map(|(name, check)| {
        check(history).into_iter().map(move |violation| format!("{name}: {violation}"))
    });
    all.collect()
}

/// A callback that receives each violation.
pub type Reporter<'a> = &'a mut dyn FnMut(String);

/// Runs a check on each entry in order and prefixes its violations with the entry index.
fn entries(history: &History, mut check_entry: impl FnMut(&Entry, Reporter<'_>)) -> Vec<String> {
    let mut violations = Vec::new();
    for (index, entry) in &history.entries {
        check_entry(entry, &mut |violation| violations.push(format!("entry {index}: {violation}")));
    }
    violations
}
