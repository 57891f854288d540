//! Corruptions that make a response inconsistent with the log.

use stint_core::{Event, Status, Timestamp};

use super::corruptions::edit_events;
use crate::{CallKind, CallResult, History};

/// Makes the last read return the job's first version.
pub(super) fn stale_read(history: &mut History) {
    let first = history
        .calls
        .iter()
        .find(|call| call.kind == CallKind::Read)
        .expect("a read")
        .result
        .clone();
    let last =
        history.calls.iter_mut().rev().find(|call| call.kind == CallKind::Read).expect("a read");
    last.result = first;
}

/// Swaps the responses of the first two reads, so that the later one sees an older version.
pub(super) fn swap_reads(history: &mut History) {
    let mut reads: Vec<_> =
        history.calls.iter_mut().filter(|call| call.kind == CallKind::Read).collect();
    let [one, two, ..] = reads.as_mut_slice() else { panic!("two reads") };
    std::mem::swap(&mut one.result, &mut two.result);
}

pub(super) fn early_read(history: &mut History) {
    let last = history
        .calls
        .iter()
        .rev()
        .find(|call| call.kind == CallKind::Read)
        .expect("a read")
        .result
        .clone();
    let first = history.calls.iter_mut().find(|call| call.kind == CallKind::Read).expect("a read");
    first.result = last;
}

pub(super) fn change_read_timestamp(history: &mut History) {
    for call in &mut history.calls {
        if let CallResult::Success(Some(response)) = &mut call.result {
            response.updated = Timestamp::from_ms(1);
        }
    }
}

pub(super) fn ignore_cancel(history: &mut History) {
    edit_events(history, |events| {
        events.retain(|event| match event {
            Event::CancelRequested(_) => false,
            Event::Ended(job) => job.status != Status::Cancel,
            _ => true,
        });
    });
    for entry in history.entries.values_mut() {
        entry.jobs.retain(|snapshot| !snapshot.is_canceling);
    }
}

/// Models a cancellation while the job's worker is returning, which sets a flag but emits no event.
pub(super) fn set_cancel_flag(history: &mut History, is_canceling: bool) {
    edit_events(history, |events| {
        events.retain(|event| !matches!(event, Event::CancelRequested(_)));
    });
    for snapshot in history.entries.values_mut().flat_map(|entry| entry.jobs.iter_mut()) {
        if snapshot.status == Status::CancelRequest {
            (snapshot.status, snapshot.is_canceling) = (Status::WorkerResurrection, is_canceling);
        }
    }
}

pub(super) fn clear_cancel_flag(history: &mut History) {
    set_cancel_flag(history, false);
}

pub(super) fn change_read_status(history: &mut History) {
    for snapshot in history.entries.values_mut().flat_map(|entry| entry.jobs.iter_mut()) {
        if snapshot.status == Status::Running {
            snapshot.status = Status::CancelRequest;
        }
    }
}

pub(super) fn not_found(history: &mut History) {
    for call in history.calls.iter_mut().filter(|call| call.kind == CallKind::Read) {
        call.result = CallResult::NotFound;
    }
}
