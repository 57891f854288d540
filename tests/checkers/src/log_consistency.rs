//! Checks the log: indexes have no gaps, terms and times never decrease, and a single wrong clock cannot set
//! the log time. [`difference`] compares an entry and its resulting state between replicas as they apply it.

use stint_core::Timestamp;

use crate::{Entry, History};

/// How far the log time may be ahead when at most one clock is wrong. A replica uses its own clock while it
/// is within a second of the others, and takes up to another second to notice that it is not.
const AHEAD_MS_MAX: u64 = 2_000;

pub(crate) fn check(history: &History) -> Vec<String> {
    let mut violations = Vec::new();
    let mut last: Option<(u64, u64, Timestamp)> = None;
    for (index, entry) in &history.entries {
        if let Some((before, term, time)) = last {
            if *index != before + 1 {
                violations.push(format!("entry {index} follows {before}"));
            }
            if entry.term < term {
                violations.push(format!("entry {index} has term {} after term {term}", entry.term));
            }
            if entry.time < time {
                let at = entry.time;
                violations.push(format!("entry {index}: time went back from {time:?} to {at:?}"));
            }
        }
        last = Some((*index, entry.term, entry.time));
        if history.skewed_hosts.len() < 2 && is_ahead(history.epoch, entry) {
            let (time, at) = (entry.time, entry.at);
            violations.push(format!(
                "entry {index}: log time is {time:?} after {at:?}, but no more than one clock was wrong"
            ));
        }
    }
    violations
}

/// Returns whether the log time is too far ahead of the true time.
fn is_ahead(epoch: Timestamp, entry: &Entry) -> bool {
    let elapsed_ms = u64::try_from(entry.at.as_millis()).unwrap_or(u64::MAX);
    entry.time.as_ms() > epoch.as_ms() + elapsed_ms + AHEAD_MS_MAX
}

/// Checks that watch events, given as (entry index, position in the entry), arrive in order without
/// duplicates.
pub fn check_order(positions: impl IntoIterator<Item = (u64, u32)>) -> Vec<String> {
    let (mut last, mut violations) = (None, Vec::new());
    for position in positions {
        if last >= Some(position) {
            violations.push(format!("{position:?} comes after {last:?}"));
        }
        last = Some(position);
    }
    violations
}

/// Describes how an entry differs between two replicas, or between two restarts of one replica.
pub fn difference(first: &Entry, second: &Entry) -> Option<String> {
    if (first.term, first.command) != (second.term, second.command) {
        let (expected, actual) = ((first.term, first.command), (second.term, second.command));
        return Some(format!("one log: the entry is {actual:?}, expected {expected:?}"));
    }
    if first.events != second.events {
        let (expected, actual) = (&first.events, &second.events);
        return Some(format!("equal states: the events are {actual:?}, expected {expected:?}"));
    }
    if (first.state, first.time) != (second.state, second.time) {
        let (expected, actual) = (first.state, second.state);
        return Some(format!("equal states: the hash is {actual:016x}, expected {expected:016x}"));
    }
    None
}
