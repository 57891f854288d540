//! Tests that client-visible violations are detected in a history from a watch, which may have gaps.

use std::time::Duration;

use stint_core::{Event, JobId, Status};

use super::corruptions::{edit, with};
use super::valid::{id, valid_history};
use crate::{
    Answer, Ask, CAPACITY, Call, FinalJob, History, JobResponse, KEPT, LEASE, LINES, Promise,
    READS, TABLE, check_order, judge, status_of,
};

const ALL: [Promise; 6] = [KEPT, LEASE, TABLE, CAPACITY, READS, LINES];

/// Returns the valid history as a watch would report it.
fn watched() -> History {
    let mut history = valid_history();
    history.is_from_watch = true;
    edit(&mut history, |events| {
        events.retain(|event| !matches!(event, Event::LinesAppended { .. }));
        for event in events {
            if let Event::CancelRequested(job) | Event::Ended(job) = event {
                *job = with(job, |job| job.cancel_requested = false);
            }
        }
    });
    for entry in history.entries.values_mut() {
        // A watch delivers entries with a delay.
        entry.at += Duration::from_millis(20);
        entry.jobs.clear();
        entry.workers.iter_mut().for_each(|worker_state| worker_state.counted = None);
    }
    history
}

fn last_read(history: &History) -> Call {
    history.calls.iter().rev().find(|call| call.ask == Ask::Read).expect("a read").clone()
}

fn assert_violation(corrupt: impl FnOnce(&mut History), words: &str) {
    let mut history = watched();
    corrupt(&mut history);
    let violations = judge(&history, &ALL);
    assert!(violations.iter().any(|one| one.contains(words)), "not {words:?}, but {violations:?}");
}

#[test]
fn valid_watched_history_passes() {
    assert_eq!(judge(&watched(), &ALL), Vec::<String>::new());
}

#[test]
fn invalid_reads_are_detected() {
    let read = |answer: fn(&mut Answer)| {
        move |history: &mut History| {
            let mut call = last_read(history);
            (call.began, call.ended) = (call.ended * 2, call.ended * 2);
            answer(&mut call.answer);
            history.calls.push(call);
        }
    };
    let running = |answer: &mut Answer| {
        let Answer::Done(Some(shown)) = answer else { panic!("{answer:?}") };
        shown.status = "running".to_owned();
    };
    assert_violation(read(running), "matches no version");
    let invented = |answer: &mut Answer| {
        let Answer::Done(Some(JobResponse { attempt, .. })) = answer else { panic!("{answer:?}") };
        *attempt += 1;
    };
    assert_violation(read(invented), "matches no version");
    assert_violation(read(|answer| *answer = Answer::NotFound), "matches no version");
    let deleted = |history: &mut History| {
        let mut call = last_read(history);
        (call.job, call.answer) = (Some(id(3)), Answer::NotFound);
        (call.began, call.ended) = (call.ended * 2, call.ended * 2);
        history.calls.push(call);
    };
    assert_violation(deleted, "matches no version");
}

/// Turns the early events of the first job into a gap.
fn forget_beginning(history: &mut History) {
    let is_early =
        |event: &Event| status_of(event).is_some_and(|(_, status)| status != Status::Done);
    for entry in history.entries.values_mut().take(6) {
        entry.follows_gap = true;
        entry.events = entry.events.iter().filter(|event| !is_early(event)).cloned().collect();
    }
}

#[test]
fn gap_is_not_a_violation() {
    let mut history = watched();
    forget_beginning(&mut history);
    assert_eq!(judge(&history, &ALL), Vec::<String>::new());
    let lost = |history: &mut History| {
        forget_beginning(history);
        history.finals.retain(|end| end.job != id(1));
    };
    assert_violation(lost, "None on one");
}

#[test]
fn missing_lines_are_detected_without_the_log() {
    let first = |history: &mut History, change: fn(&mut Vec<(u64, String)>)| {
        let all = history.finals.iter_mut().filter_map(|end| end.lines.as_mut());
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
        by: "one".to_owned(),
        began: Duration::ZERO,
        ended: Duration::ZERO,
        job: Some(job),
        ask: Ask::Submit(key.to_owned()),
        answer: Answer::Done(None),
    };
    let end = |job: JobId| FinalJob {
        host: "one".to_owned(),
        job,
        status: Some("done".to_owned()),
        key: None,
        record: None,
        lines: None,
    };
    let mut history = History {
        calls: vec![call("a", id(1)), call("b", id(2))],
        finals: vec![end(id(1)), end(id(2))],
        members: ["one".to_owned()].into(),
        ..History::default()
    };
    assert_eq!(judge(&history, &[KEPT]), Vec::<String>::new());
    history.finals.pop();
    assert_eq!(judge(&history, &[KEPT]).len(), 1);
    history.finals.extend([end(id(2)), end(id(3))]);
    assert!(judge(&history, &[KEPT])[0].contains("no client submitted"));
    history.calls.push(call("b", id(3)));
    assert!(judge(&history, &[KEPT])[0].contains("created two jobs"));
}
