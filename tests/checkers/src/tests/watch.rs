//! Tests that client-visible violations are detected in a history from a watch, which may have gaps.

use std::time::Duration;

use stint_core::{Event, JobId, Status};

use super::corruptions::{edit_events, modified};
use super::valid::{id, valid_history};
use crate::{
    CAPACITY, Call, CallKind, CallResult, DURABILITY, FinalJob, Guarantee, History, JobResponse,
    LEASE, OUTPUT, READS, TRANSITIONS, check_history, check_order, status_of,
};

const ALL: [Guarantee; 6] = [DURABILITY, LEASE, TRANSITIONS, CAPACITY, READS, OUTPUT];

/// Returns the valid history as a watch would report it.
fn watched_history() -> History {
    let mut history = valid_history();
    history.is_from_watch = true;
    edit_events(&mut history, |events| {
        events.retain(|event| !matches!(event, Event::LinesAppended { .. }));
        for event in events {
            if let Event::CancelRequested(job) | Event::Ended(job) = event {
                *job = modified(job, |job| job.extra_mut().cancel_requested = false);
            }
        }
    });
    for entry in history.entries.values_mut() {
        // A watch delivers entries with a delay.
        entry.at += Duration::from_millis(20);
        entry.jobs.clear();
        entry.workers.iter_mut().for_each(|worker_state| worker_state.usage = None);
    }
    history
}

fn last_read(history: &History) -> Call {
    history.calls.iter().rev().find(|call| call.kind == CallKind::Read).expect("a read").clone()
}

fn assert_violation(corrupt: impl FnOnce(&mut History), expected: &str) {
    let mut history = watched_history();
    corrupt(&mut history);
    let violations = check_history(&history, &ALL);
    assert!(
        violations.iter().any(|violation| violation.contains(expected)),
        "not {expected:?}, but {violations:?}"
    );
}

#[test]
fn valid_watched_history_passes() {
    assert_eq!(check_history(&watched_history(), &ALL), Vec::<String>::new());
}

#[test]
fn invalid_reads_are_detected() {
    let read = |result: fn(&mut CallResult)| {
        move |history: &mut History| {
            let mut call = last_read(history);
            (call.started, call.ended) = (call.ended * 2, call.ended * 2);
            result(&mut call.result);
            history.calls.push(call);
        }
    };
    let running = |result: &mut CallResult| {
        let CallResult::Success(Some(response)) = result else { panic!("{result:?}") };
        response.status = "running".to_owned();
    };
    assert_violation(read(running), "matches no version");
    let invented = |result: &mut CallResult| {
        let CallResult::Success(Some(JobResponse { attempt, .. })) = result else {
            panic!("{result:?}")
        };
        *attempt += 1;
    };
    assert_violation(read(invented), "matches no version");
    assert_violation(read(|result| *result = CallResult::NotFound), "matches no version");
    let deleted = |history: &mut History| {
        let mut call = last_read(history);
        (call.job, call.result) = (Some(id(3)), CallResult::NotFound);
        (call.started, call.ended) = (call.ended * 2, call.ended * 2);
        history.calls.push(call);
    };
    assert_violation(deleted, "matches no version");
}

/// Turns the early events of the first job into a gap.
fn add_gap_at_start(history: &mut History) {
    let is_early =
        |event: &Event| status_of(event).is_some_and(|(_, status)| status != Status::Done);
    for entry in history.entries.values_mut().take(6) {
        entry.follows_gap = true;
        entry.events = entry.events.iter().filter(|event| !is_early(event)).cloned().collect();
    }
}

#[test]
fn gap_is_not_a_violation() {
    let mut history = watched_history();
    add_gap_at_start(&mut history);
    assert_eq!(check_history(&history, &ALL), Vec::<String>::new());
    let lost = |history: &mut History| {
        add_gap_at_start(history);
        history.final_jobs.retain(|final_job| final_job.job != id(1));
    };
    assert_violation(lost, "None on one");
}

#[test]
fn missing_lines_are_detected_without_the_log() {
    let first = |history: &mut History, change: fn(&mut Vec<(u64, String)>)| {
        let all = history.final_jobs.iter_mut().filter_map(|final_job| final_job.lines.as_mut());
        all.take(1).for_each(change);
    };
    assert_violation(|history| first(history, |lines| drop(lines.pop())), "has different lines");
    assert_violation(
        |history| first(history, |lines| drop(lines.remove(0))),
        "has different lines",
    );
}

#[test]
fn out_of_order_watch_is_detected() {
    assert_eq!(check_order([(1, 0), (1, 1), (3, 0)]), Vec::<String>::new());
    assert_eq!(check_order([(1, 0), (2, 0), (2, 0), (1, 1)]).len(), 2);
}

/// The history contains only responses and final states.
#[test]
fn lost_job_is_detected_without_the_log() {
    let call = |key: &str, job: JobId| Call {
        via: "one".to_owned(),
        started: Duration::ZERO,
        ended: Duration::ZERO,
        job: Some(job),
        kind: CallKind::Submit(key.to_owned()),
        result: CallResult::Success(None),
    };
    let final_job = |job: JobId| FinalJob {
        host: "one".to_owned(),
        job,
        status: Some("done".to_owned()),
        key: None,
        record: None,
        lines: None,
    };
    let mut history = History {
        calls: vec![call("a", id(1)), call("b", id(2))],
        final_jobs: vec![final_job(id(1)), final_job(id(2))],
        members: ["one".to_owned()].into(),
        ..History::default()
    };
    assert_eq!(check_history(&history, &[DURABILITY]), Vec::<String>::new());
    history.final_jobs.pop();
    assert_eq!(check_history(&history, &[DURABILITY]).len(), 1);
    history.final_jobs.extend([final_job(id(2)), final_job(id(3))]);
    assert!(check_history(&history, &[DURABILITY])[0].contains("no client submitted"));
    history.calls.push(call("b", id(3)));
    assert!(check_history(&history, &[DURABILITY])[0].contains("created two jobs"));
}
