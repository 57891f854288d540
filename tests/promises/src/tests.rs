//! Each checker finds what it is there for: a history that is right, and the same one broken.

mod breaks;
mod crons;
mod right;
mod rules;
mod told;

use std::sync::Arc;

use super::*;
use breaks::{BREAKS, mark};
use right::right;

/// Makes an entry another one.
type Change = fn(&mut Entry);

#[test]
fn what_is_right_is_found_to_be_right() {
    for (name, check) in ALL {
        assert_eq!(check(&right()), Vec::<String>::new(), "{name}");
    }
}

#[test]
fn whatever_is_broken_is_found_by_the_checker_that_is_there_for_it() {
    for (what, (_, check), break_it, said) in BREAKS {
        let mut seen = right();
        break_it(&mut seen);
        let wrong = check(&seen);
        let is_said = wrong.iter().any(|wrong| wrong.contains(said));
        assert!(is_said, "{what}: {said:?} is not among {wrong:?}");
    }
}

#[test]
fn a_cancellation_of_a_job_that_is_back_is_seen_by_its_mark() {
    let mut seen = right();
    mark(&mut seen, true);
    assert_eq!(reads::check(&seen), Vec::<String>::new());
}

#[test]
fn a_job_that_came_when_all_was_looked_at_need_not_be_shown() {
    let mut seen = right();
    seen.finals.retain(|end| end.job != right::id(2));
    assert_ne!(kept::check(&seen), Vec::<String>::new());
    let submitted = |entry: &&Entry| entry.jobs.iter().any(|shape| shape.job == right::id(2));
    seen.audited_at = seen.entries.values().find(submitted).map(|entry| entry.at);
    assert_eq!(kept::check(&seen), Vec::<String>::new());
}

#[test]
fn every_checker_is_seen_to_fail() {
    for (name, _) in ALL {
        let is_broken = BREAKS.iter().any(|(_, of, ..)| of.0 == name);
        assert!(is_broken, "nothing breaks what {name} holds");
    }
}

#[test]
fn an_entry_that_is_not_the_same_on_two_replicas_is_found() {
    let seen = right();
    let entry = seen.entries.values().next_back().expect("an entry");
    assert_eq!(difference(entry, entry), None);
    let others: [(Change, &str); 4] = [
        (|entry| entry.command = Some(0), "one log"),
        (|entry| entry.term += 1, "one log"),
        (|entry| entry.events = Arc::default(), "equal states"),
        (|entry| entry.state += 1, "equal states"),
    ];
    let entry = seen.entries.values().find(|entry| !entry.events.is_empty()).expect("one");
    for (change, said) in others {
        let mut other = entry.clone();
        change(&mut other);
        let found = difference(entry, &other).unwrap_or_default();
        assert!(found.contains(said), "{said}: {found}");
    }
}
