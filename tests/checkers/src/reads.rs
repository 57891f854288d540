//! Checks that reads by ID and calls that change a job are linearizable.
//!
//! The log defines the sequence of versions of each job. A call takes effect at a version that matches its
//! response and lies between the versions committed at its start and at its end. A call that ended before
//! another started must not see a later version. Calls are processed in order of their end time, and each
//! gets the oldest matching version, which leaves the most choices for later calls. This greedy assignment
//! succeeds if and only if a valid order exists, so no search is needed.
//!
//! A watch delivers an entry an unknown time after its commit, so a call may see it before the watch does.

use std::collections::BTreeMap;
use std::time::Duration;

use stint_core::{Event, JobId, Status};

use crate::{Answer, Ask, Call, History, JobResponse, JobSnapshot};

/// The state of a job from one entry onwards.
#[derive(Debug, Clone, Copy)]
struct Version {
    /// When the entry was first applied on any replica.
    at: Duration,
    snapshot: JobSnapshot,
}

pub(crate) fn check(history: &History) -> Vec<String> {
    let mut violations = Vec::new();
    let versions = versions(history);
    let mut calls: BTreeMap<JobId, Vec<&Call>> = BTreeMap::new();
    for call in &history.calls {
        if let Some(job) = call.job.filter(|_| is_conclusive(&call.answer)) {
            calls.entry(job).or_default().push(call);
        }
    }
    let has_gap = history.has_gap();
    for (job, mut calls) in calls {
        let all = versions.get(&job).map(Vec::as_slice).unwrap_or_default();
        calls.sort_by_key(|call| call.ended);
        // The end time of each processed call and the index of its assigned version.
        let mut placed: Vec<(Duration, usize)> = Vec::new();
        for call in calls {
            let shown = placed.iter().filter(|(ended, _)| *ended < call.began);
            let committed = all.iter().take_while(|version| version.at < call.began).count();
            let floor = shown.map(|(_, place)| *place).max().unwrap_or(0);
            let floor = floor.max(committed.saturating_sub(1));
            let mut later = all.iter().enumerate().skip(floor);
            let is_committed =
                |version: &Version| history.is_from_watch || version.at <= call.ended;
            let fits = |version: &Version| fits(history, call, &version.snapshot);
            match later.find(|(_, version)| is_committed(version) && fits(version)) {
                Some((place, _)) => placed.push((call.ended, place)),
                None if all.is_empty() && call.answer == Answer::NotFound => {}
                // The matching version may be in a gap of the observed log.
                None if has_gap && !all.iter().any(fits) => {}
                None => {
                    let left = all.get(floor..).unwrap_or_default();
                    violations.push(format!("{call:?} matches no version in {left:?}"));
                }
            }
        }
    }
    check_causes(history, &versions, &mut violations);
    violations
}

fn is_conclusive(answer: &Answer) -> bool {
    matches!(answer, Answer::Done(_) | Answer::NotFound)
}

/// Returns each job's versions. Intermediate states within an entry are not visible to clients.
fn versions(history: &History) -> BTreeMap<JobId, Vec<Version>> {
    let mut all: BTreeMap<JobId, Vec<Version>> = BTreeMap::new();
    for entry in history.entries.values() {
        // Jobs that left the state are known from their events. For live jobs, the state takes precedence.
        let from_events = entry.events.iter().filter_map(|event| match event {
            Event::Deleted(job) => Some(JobSnapshot::tombstone(*job)),
            other => other.job().map(|job| JobSnapshot::of(job)),
        });
        let snapshots: BTreeMap<_, _> = from_events
            .chain(entry.jobs.iter().copied())
            .map(|snapshot| (snapshot.job, snapshot))
            .collect();
        for (job, snapshot) in snapshots {
            let versions = all.entry(job).or_default();
            if versions.last().is_none_or(|last| last.snapshot != snapshot) {
                versions.push(Version { at: entry.at, snapshot });
            }
        }
    }
    all
}

/// Returns whether a call could have taken effect at this version.
fn fits(history: &History, call: &Call, snapshot: &JobSnapshot) -> bool {
    // A watch shows a pending cancellation or deletion only through the job's status.
    let has_begun = !matches!(snapshot.status, Status::Waiting | Status::Running);
    match (&call.ask, &call.answer) {
        (Ask::Read, Answer::NotFound) => {
            snapshot.status == Status::Deleted && history.may_drop_tombstones
        }
        (_, Answer::NotFound) => snapshot.status == Status::Deleted,
        (ask, Answer::Done(shown)) => {
            shown.as_ref().is_none_or(|shown| matches_response(shown, snapshot))
                && match ask {
                    Ask::Submit(_) | Ask::Read => true,
                    Ask::Cancel | Ask::Delete if history.is_from_watch => has_begun,
                    Ask::Cancel => is_canceled(snapshot),
                    Ask::Delete => snapshot.is_deleting,
                    Ask::Oversized | Ask::Page(_) => false,
                }
        }
        _ => false,
    }
}

fn matches_response(shown: &JobResponse, snapshot: &JobSnapshot) -> bool {
    // The timestamp of a tombstone is not part of the guarantee.
    let is_same_version = snapshot.status == Status::Deleted
        || (snapshot.updated == Some(shown.updated) && snapshot.attempt == shown.attempt);
    snapshot.status.name() == shown.status && is_same_version
}

/// Returns whether a job is canceled or about to be. A job whose dead worker has returned keeps its status
/// until that worker has stopped its runs.
fn is_canceled(snapshot: &JobSnapshot) -> bool {
    snapshot.is_canceling || matches!(snapshot.status, Status::Cancel | Status::CancelRequest)
}

/// Checks that jobs are canceled or deleted only on request.
fn check_causes(
    history: &History,
    versions: &BTreeMap<JobId, Vec<Version>>,
    violations: &mut Vec<String>,
) {
    for (job, all) in versions {
        for version in all {
            let is_requested = |call: &Call| {
                let is_cause = match call.ask {
                    Ask::Delete => true,
                    Ask::Cancel => !version.snapshot.is_deleting,
                    _ => false,
                };
                is_cause && call.job == Some(*job) && call.began <= version.at
            };
            let is_ended = version.snapshot.is_deleting || is_canceled(&version.snapshot);
            if is_ended && !history.calls.iter().any(is_requested) {
                violations.push(format!("no client asked for job {job} to become {version:?}"));
            }
        }
    }
}
