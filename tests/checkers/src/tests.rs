//! Tests that each checker accepts a valid history and rejects corrupted copies of it.

mod corruptions;
mod crons;
mod features;
mod rules;
mod stale_reads;
mod steps;
mod valid;
mod watch;

use std::sync::Arc;

use super::*;
use stale_reads::set_cancel_flag;
use valid::valid_history;

/// Modifies an entry.
type Change = fn(&mut Entry);

fn corruptions() -> impl Iterator<Item = &'static corruptions::Corruption> {
    corruptions::CORRUPTIONS.iter().chain(features::CORRUPTIONS)
}

#[test]
fn valid_history_passes() {
    for (name, check) in ALL {
        assert_eq!(check(&valid_history()), Vec::<String>::new(), "{name}");
    }
}

#[test]
fn each_corruption_is_detected() {
    for (description, (_, check), corrupt, expected) in corruptions() {
        let mut history = valid_history();
        corrupt(&mut history);
        let violations = check(&history);
        let is_reported = violations.iter().any(|violations| violations.contains(expected));
        assert!(is_reported, "{description}: {expected:?} is not among {violations:?}");
    }
}

#[test]
fn cancel_flag_counts_for_resurrected_job() {
    let mut history = valid_history();
    set_cancel_flag(&mut history, true);
    assert_eq!(reads::check(&history), Vec::<String>::new());
}

#[test]
fn a_release_may_wait_while_work_is_pending() {
    let mut history = valid_history();
    steps::drop_release(&mut history);
    features::drop_release(&mut history);
    history.entries.values_mut().for_each(|entry| entry.has_pending_work = true);
    let violations = check_history(&history, &[STEPS, DEPENDANTS]);
    assert!(!violations.iter().any(|it| it.contains("still blocked")), "{violations:?}");
}

#[test]
fn job_submitted_after_audit_is_ignored() {
    let mut history = valid_history();
    history.final_jobs.retain(|final_job| final_job.job != valid::id(2));
    assert_ne!(durability::check(&history), Vec::<String>::new());
    let submitted = |entry: &&Entry| entry.jobs.iter().any(|snapshot| snapshot.job == valid::id(2));
    history.audited_at = history.entries.values().find(submitted).map(|entry| entry.at);
    assert_eq!(durability::check(&history), Vec::<String>::new());
}

#[test]
fn every_checker_has_a_corruption() {
    for (name, _) in ALL {
        let is_covered = corruptions().any(|(_, guarantee, ..)| guarantee.0 == name);
        assert!(is_covered, "no corruption exercises the checker {name:?}");
    }
}

#[test]
fn diverging_entries_are_detected() {
    let history = valid_history();
    let entry = history.entries.values().next_back().expect("an entry");
    assert_eq!(difference(entry, entry), None);
    let changes: [(Change, &str); 4] = [
        (|entry| entry.command = Some(0), "one log"),
        (|entry| entry.term += 1, "one log"),
        (|entry| entry.events = Arc::default(), "equal states"),
        (|entry| entry.state += 1, "equal states"),
    ];
    let entry = history
        .entries
        .values()
        .find(|entry| !entry.events.is_empty())
        .expect("an entry with events");
    for (change, expected) in changes {
        let mut other = entry.clone();
        change(&mut other);
        let message = difference(entry, &other).unwrap_or_default();
        assert!(message.contains(expected), "{expected}: {message}");
    }
}
