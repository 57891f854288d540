//! Corruptions of the workflow run, whose steps are `extract`, then `load`, and `alert` after a failure.

use stint_core::{EndKind, Event, Job, Status};

use super::corruptions::{edit_events, modified};
use crate::History;

fn is_step(event: &Event, name: &str) -> bool {
    event.job().and_then(|job| job.step()).is_some_and(|link| link.name == name)
}

/// Removes the matching events of a step.
fn remove(history: &mut History, name: &str, is_match: fn(&Event) -> bool) {
    edit_events(history, |events| {
        events.retain(|event| !(is_step(event, name) && is_match(event)));
    });
}

/// Changes the job in the event that ends a step.
fn change_end(history: &mut History, name: &str, change: fn(&mut Job)) {
    edit_events(history, |events| {
        for event in events.iter_mut().filter(|event| is_step(event, name)) {
            if let Event::Ended(job) = event {
                *job = modified(job, change);
            }
        }
    });
}

pub(super) fn release_twice(history: &mut History) {
    edit_events(history, |events| {
        let release = events.iter().find(|event| matches!(event, Event::Released(_))).cloned();
        events.extend(release);
    });
}

pub(super) fn drop_release(history: &mut History) {
    remove(history, "load", |event| matches!(event, Event::Released(_)));
}

pub(super) fn drop_predecessor_end(history: &mut History) {
    remove(history, "extract", |event| matches!(event, Event::Ended(_)));
}

pub(super) fn fail_predecessor(history: &mut History) {
    change_end(history, "extract", |job| job.status = Status::Error);
}

pub(super) fn drop_reason(history: &mut History) {
    change_end(history, "alert", |job| {
        job.extra_mut().flow.iter_mut().for_each(|flow| flow.end_reason = None);
    });
}

pub(super) fn change_reason(history: &mut History) {
    change_end(history, "alert", |job| {
        for reason in job.extra_mut().flow.iter_mut().filter_map(|flow| flow.end_reason.as_mut()) {
            reason.kind = EndKind::UpstreamFailed;
        }
    });
}
