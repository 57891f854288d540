//! Tests of the black-box checks for ticks, heartbeats and tick counts.

use stint_core::{JobId, LeaseId, Skip, SkipReason, TickOutcome, TickRecord, Timestamp};

use super::valid::id;
use crate::{ObservedCron, TickJob, TickSequence, check_count, check_heartbeats};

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

/// Returns a cron that ticks every second. The first tick creates a job, two are missed, one is skipped
/// because that job is unfinished, and the last creates another job.
fn valid_history() -> ObservedCron<'static> {
    let job = |tick, ended| TickJob {
        is_from_cron: true,
        tick: Some(at(tick)),
        ended,
        is_done: ended.is_some(),
        attempts: 1,
    };
    ObservedCron {
        sequence: TickSequence {
            action: "tick".to_owned(),
            next: at(1),
            after: Box::new(|tick| Timestamp::from_ms(tick.as_ms() + SECOND)),
            delay_ms: 0,
        },
        window_ms: 3 * SECOND,
        records: vec![
            record(1, 1, 1, TickOutcome::Fired(id(1))),
            record(2, 3, 7, skip(SkipReason::Missed, None)),
            record(4, 4, 7, skip(SkipReason::Overlap, Some(id(1)))),
            record(5, 5, 8, TickOutcome::Fired(id(2))),
        ],
        jobs: [(id(1), job(1, Some(at(7)))), (id(2), job(5, None))].into(),
        runs: [(id(1), vec![at(1)]), (id(2), vec![at(8)])].into(),
    }
}

fn violations(cron: &mut ObservedCron<'_>) -> Vec<String> {
    let mut violations = Vec::new();
    cron.check(at(5), 0, &mut |description| violations.push(description));
    violations
}

/// A description, the corruption, and a fragment of the expected violation.
type Corruption = (&'static str, fn(&mut ObservedCron<'_>), &'static str);

const CORRUPTIONS: &[Corruption] = &[
    ("a tick has no record", |cron| cron.records.truncate(3), "has no record"),
    ("a tick comes twice", |cron| cron.records.push(cron.records[3]), "was next"),
    ("ticks are counted wrongly", |cron| cron.records[1].count = 1, "1 ticks from"),
    ("a tick fires early", |cron| cron.records[3].at = at(4), "too early"),
    ("a tick has no job", |cron| cron.jobs.retain(|job, _| *job != id(2)), "there is no such job"),
    ("a job has the wrong tick", |cron| job(cron).tick = Some(at(4)), "to another tick"),
    ("a job has no tick", |cron| job(cron).is_from_cron = false, "belongs to no tick"),
    ("a job is done and never ran", |cron| cron.runs.clear(), "unexpected run count 0"),
    ("a job ran too often", |cron| job(cron).attempts = 0, "unexpected run count 1"),
    ("a job ran too early", |cron| drop(cron.runs.insert(id(2), vec![at(3)])), "it ran at"),
    ("a run has no job", |cron| drop(cron.runs.insert(id(3), vec![at(5)])), "no such job"),
    ("a timely tick is missed", |cron| cron.window_ms = 9_000, "invalid skip reason"),
    ("a finished job causes a skip", |cron| end_early(cron), "invalid skip reason"),
];

fn job<'a>(cron: &'a mut ObservedCron<'_>) -> &'a mut TickJob {
    cron.jobs.get_mut(&id(2)).expect("the job exists")
}

fn end_early(cron: &mut ObservedCron<'_>) {
    cron.jobs.get_mut(&id(1)).expect("the job exists").ended = Some(at(2));
}

#[test]
fn cron_corruptions_are_detected() {
    assert_eq!(violations(&mut valid_history()), Vec::<String>::new());
    for (description, corrupt, expected) in CORRUPTIONS {
        let mut cron = valid_history();
        corrupt(&mut cron);
        let violations = violations(&mut cron);
        assert!(
            violations.iter().any(|violation| violation.contains(expected)),
            "{description}: not {expected:?}, but {violations:?}"
        );
    }
    let mut reported = Vec::new();
    valid_history()
        .sequence
        .check_next(Some(at(5)), Some(at(6)), &mut |description| reported.push(description));
    assert_eq!(reported, Vec::<String>::new());
    valid_history()
        .sequence
        .check_next(Some(at(5)), Some(at(7)), &mut |description| reported.push(description));
    assert_eq!(reported.len(), 1);
}

#[test]
fn wrong_tick_count_is_detected() {
    let count = |fired, skipped, jobs: &[u64]| {
        check_count((at(1), at(5)), (fired, skipped), jobs.iter().map(|tick| at(*tick)))
    };
    assert_eq!(count(2, 3, &[1, 4, 6]), Ok(()));
    assert!(count(2, 2, &[1, 4]).is_err());
    assert!(count(2, 3, &[1, 4, 5]).is_err());
}

#[test]
fn heartbeat_from_an_older_lease_is_detected() {
    let check =
        |all: &[u64]| check_heartbeats(&all.iter().copied().map(LeaseId).collect::<Vec<_>>());
    assert_eq!(check(&[1, 1, 2, 2, 5]), Vec::<String>::new());
    assert_eq!(check(&[1, 2, 1, 2]).len(), 1);
}
