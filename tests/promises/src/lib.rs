//! What has to be true of all that was seen: a checker for each promise of the README, and some for what all
//! of them stand on.
//!
//! A checker is a function of records, and gives what is wrong. Whoever watches a cluster, real or simulated,
//! fills in a [`History`] with what it has seen, and has it judged. `tests` has a history that is right, and
//! breaks it in every way that a checker is there for.

#![expect(clippy::wildcard_enum_match_arm, reason = "of what happens, only some is looked at")]

mod bounds;
mod capacity;
mod fence;
mod found;
mod history;
mod kept;
mod lease;
mod limits;
mod lines;
mod notified;
mod one_log;
mod reads;
mod results;
pub mod table;
#[cfg(test)]
mod tests;
mod ticks;

pub use capacity::Capacities;
pub use fence::check_beats;
pub use found::{Found, TickJob};
pub use history::*;
pub use lease::Leases;
pub use limits::Limits;
pub use notified::Untold;
pub use one_log::{check_order, difference};
pub use ticks::{Course, check_count, check_jobs};

/// Looks at what was seen, and says what is wrong.
type Checker = fn(&History) -> Vec<String>;

/// One promise, by its name, and who looks whether it was kept.
pub type Promise = (&'static str, Checker);

pub const KEPT: Promise = ("accepted means kept", kept::check);
pub const LEASE: Promise = ("at most one lease", lease::check);
pub const FENCE: Promise = ("runs are fenced", fence::check);
pub const RESULTS: Promise = ("results are those of their runs", results::check);
pub const TICKS: Promise = ("each tick is one job or one reason", ticks::check);
pub const CAPACITY: Promise = ("capacity is never overdrawn", capacity::check);
pub const LIMITS: Promise = ("limits hold for the whole cluster", limits::check);
pub const TOLD: Promise = ("each failure is told once", notified::check);
pub const READS: Promise = ("reads by id are linearizable", reads::check);
pub const BOUNDS: Promise = ("bounded", bounds::check);
pub const ONE_LOG: Promise = ("one log", one_log::check);
pub const TABLE: Promise = ("the table of statuses", table::check);
pub const LINES: Promise = ("lines without gap nor change", lines::check);

/// What can be looked at where every entry and every run was seen.
pub const ALL: [Promise; 13] = [
    KEPT, LEASE, FENCE, RESULTS, TICKS, CAPACITY, LIMITS, TOLD, READS, BOUNDS, ONE_LOG, TABLE,
    LINES,
];

/// What speaks against these promises.
pub fn judge(history: &History, promises: &[Promise]) -> Vec<String> {
    let all = promises.iter().flat_map(|(name, check)| {
        check(history).into_iter().map(move |what| format!("{name}: {what}"))
    });
    all.collect()
}

/// Who is told what is wrong.
pub type Say<'a> = &'a mut dyn FnMut(String);

/// Looks at one entry after the other.
fn entries(history: &History, mut see: impl FnMut(&Entry, Say<'_>)) -> Vec<String> {
    let mut wrong = Vec::new();
    for (index, entry) in &history.entries {
        see(entry, &mut |what| wrong.push(format!("entry {index}: {what}")));
    }
    wrong
}
