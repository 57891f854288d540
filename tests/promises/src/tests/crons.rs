//! Ticks, beats and counts as they are found from outside.

use stint_core::{JobId, LeaseId, Skip, SkipReason, TickOutcome, TickRecord, Timestamp};

use super::right::id;
use crate::{Course, Found, TickJob, check_beats, check_count};

const SECOND: u64 = 1_000;

fn at(seconds: u64) -> Timestamp {
    Timestamp::from_ms(seconds * SECOND)
}

fn record(first: u64, last: u64, decided: u64, fate: TickOutcome) -> TickRecord {
    TickRecord {
        first: at(first),
        last: at(last),
        count: last - first + 1,
        at: at(decided),
        fate,
        worker: None,
    }
}

fn skip(reason: SkipReason, job: Option<JobId>) -> TickOutcome {
    TickOutcome::Skipped(Skip { reason, job })
}

/// A tick each second from the first on: one became a job, two were missed, one found that job not over, and
/// one became another job.
fn right() -> Found<'static> {
    let job = |tick, ended| TickJob {
        is_own: true,
        tick: Some(at(tick)),
        ended,
        is_done: ended.is_some(),
        attempts: 1,
    };
    Found {
        course: Course {
            action: "tick".to_owned(),
            next: at(1),
            after: Box::new(|tick| Timestamp::from_ms(tick.as_ms() + SECOND)),
            share_ms: 0,
        },
        window_ms: 3 * SECOND,
        told: vec![
            record(1, 1, 1, TickOutcome::Fired(id(1))),
            record(2, 3, 7, skip(SkipReason::Missed, None)),
            record(4, 4, 7, skip(SkipReason::Overlap, Some(id(1)))),
            record(5, 5, 8, TickOutcome::Fired(id(2))),
        ],
        jobs: [(id(1), job(1, Some(at(7)))), (id(2), job(5, None))].into(),
        runs: [(id(1), vec![at(1)]), (id(2), vec![at(8)])].into(),
    }
}

fn wrong(found: &mut Found<'_>) -> Vec<String> {
    let mut wrong = Vec::new();
    found.check(at(5), 0, &mut |what| wrong.push(what));
    wrong
}

/// What is broken, how it is broken, and what is said of it.
type Break = (&'static str, fn(&mut Found<'_>), &'static str);

const BREAKS: &[Break] = &[
    ("a tick is missed without a word", |found| found.told.truncate(3), "missed without a word"),
    ("a tick comes twice", |found| found.told.push(found.told[3]), "was next"),
    ("ticks are counted wrongly", |found| found.told[1].count = 1, "1 ticks from"),
    ("a tick comes before its time", |found| found.told[3].at = at(4), "when it is"),
    (
        "a tick has no job",
        |found| found.jobs.retain(|job, _| *job != id(2)),
        "there is no such job",
    ),
    ("a job is of another tick", |found| job(found).tick = Some(at(4)), "is of another tick"),
    ("a job is of no tick", |found| job(found).is_own = false, "is of no tick"),
    ("a job is done and never ran", |found| found.runs.clear(), "there were 0 runs"),
    ("a job ran too often", |found| job(found).attempts = 0, "there were 1 runs"),
    ("a job ran too early", |found| drop(found.runs.insert(id(2), vec![at(3)])), "it ran at"),
    ("a run is of no job", |found| drop(found.runs.insert(id(3), vec![at(5)])), "no such job"),
    ("what was in time is called missed", |found| found.window_ms = 9_000, "that is no reason"),
    ("what was over was in the way", |found| end_early(found), "that is no reason"),
];

fn job<'a>(found: &'a mut Found<'_>) -> &'a mut TickJob {
    found.jobs.get_mut(&id(2)).expect("it is there")
}

fn end_early(found: &mut Found<'_>) {
    found.jobs.get_mut(&id(1)).expect("it is there").ended = Some(at(2));
}

#[test]
fn a_cron_is_judged_by_what_it_has_left() {
    assert_eq!(wrong(&mut right()), Vec::<String>::new());
    for (what, break_it, said) in BREAKS {
        let mut found = right();
        break_it(&mut found);
        let wrong = wrong(&mut found);
        assert!(wrong.iter().any(|one| one.contains(said)), "{what}: not {said:?}, but {wrong:?}");
    }
    let mut said = Vec::new();
    right().course.check_next(Some(at(5)), Some(at(6)), &mut |what| said.push(what));
    assert_eq!(said, Vec::<String>::new());
    right().course.check_next(Some(at(5)), Some(at(7)), &mut |what| said.push(what));
    assert_eq!(said.len(), 1);
}

#[test]
fn a_count_that_is_not_that_of_the_jobs_is_found() {
    let count = |fired, skipped, jobs: &[u64]| {
        check_count((at(1), at(5)), (fired, skipped), jobs.iter().map(|tick| at(*tick)))
    };
    assert_eq!(count(2, 3, &[1, 4, 6]), Ok(()));
    assert!(count(2, 2, &[1, 4]).is_err());
    assert!(count(2, 3, &[1, 4, 5]).is_err());
}

#[test]
fn a_run_that_beats_after_the_next_has_begun_is_found() {
    let beats = |all: &[u64]| check_beats(&all.iter().copied().map(LeaseId).collect::<Vec<_>>());
    assert_eq!(beats(&[1, 1, 2, 2, 5]), Vec::<String>::new());
    assert_eq!(beats(&[1, 2, 1, 2]).len(), 1);
}
