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

use crate::history::names_work_of;
use crate::{Call, CallKind, CallResult, History, JobResponse, JobSnapshot};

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
    let firsts = history.first_tries();
    let has_canceled = |all: &Vec<Version>| all.iter().any(|it| is_canceled(&it.snapshot));
    let canceled: Vec<_> =
        versions.iter().filter(|(_, all)| has_canceled(all)).map(|(job, _)| *job).collect();
    for call in &history.calls {
        if let Some(job) = call.job.filter(|_| is_conclusive(&call.result)) {
            // A cancellation takes effect on the latest try, after which there is no other.
            let is_cancel = call.kind == CallKind::Cancel && call.result != CallResult::NotFound;
            let latest = canceled.iter().find(|it| is_cancel && names_work_of(call, **it, &firsts));
            calls.entry(latest.copied().unwrap_or(job)).or_default().push(call);
        }
    }
    let has_gap = history.has_gap();
    for (job, mut calls) in calls {
        let job_versions = versions.get(&job).map_or_default(Vec::as_slice);
        calls.sort_by_key(|call| call.ended);
        // The end time of each processed call and the index of its assigned version.
        let mut assigned: Vec<(Duration, usize)> = Vec::new();
        for call in calls {
            let earlier_calls = assigned.iter().filter(|(ended, _)| *ended < call.started);
            let committed =
                job_versions.iter().take_while(|version| version.at < call.started).count();
            let oldest_allowed = earlier_calls.map(|(_, index)| *index).max().unwrap_or(0);
            let oldest_allowed = oldest_allowed.max(committed.saturating_sub(1));
            let mut later = job_versions.iter().enumerate().skip(oldest_allowed);
            let is_committed =
                |version: &Version| history.is_from_watch || version.at <= call.ended;
            let matches_call = |version: &Version| matches_call(history, call, &version.snapshot);
            match later.find(|(_, version)| is_committed(version) && matches_call(version)) {
                Some((index, _)) => assigned.push((call.ended, index)),
                None if job_versions.is_empty() && call.result == CallResult::NotFound => {}
                // The matching version may be in a gap of the observed log.
                None if has_gap && !job_versions.iter().any(matches_call) => {}
                None => {
                    let candidates = job_versions.get(oldest_allowed..).unwrap_or_default();
                    violations.push(format!("{call:?} matches no version in {candidates:?}"));
                }
            }
        }
    }
    check_causes(history, &versions, &mut violations);
    violations
}

fn is_conclusive(result: &CallResult) -> bool {
    matches!(result, CallResult::Success(_) | CallResult::NotFound)
}

/// Returns each job's versions. Intermediate states within an entry are not visible to clients.
fn versions(history: &History) -> BTreeMap<JobId, Vec<Version>> {
    let mut job_versions: BTreeMap<JobId, Vec<Version>> = BTreeMap::new();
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
            let versions = job_versions.entry(job).or_default();
            if versions.last().is_none_or(|last| last.snapshot != snapshot) {
                versions.push(Version { at: entry.at, snapshot });
            }
        }
    }
    job_versions
}

/// Returns whether a call could have taken effect at this version.
fn matches_call(history: &History, call: &Call, snapshot: &JobSnapshot) -> bool {
    // A watch shows a pending cancellation or deletion only through the job's status.
    let has_effect = !matches!(snapshot.status, Status::Waiting | Status::Running);
    match (&call.kind, &call.result) {
        (CallKind::Read, CallResult::NotFound) => {
            snapshot.status == Status::Deleted && history.may_drop_tombstones
        }
        (_, CallResult::NotFound) => snapshot.status == Status::Deleted,
        (kind, CallResult::Success(response)) => {
            response.as_ref().is_none_or(|response| matches_response(response, snapshot))
                && match kind {
                    CallKind::Submit(_) | CallKind::Read => true,
                    CallKind::Cancel | CallKind::Delete if history.is_from_watch => has_effect,
                    CallKind::Cancel => is_canceled(snapshot),
                    CallKind::Delete => snapshot.is_deleting,
                    CallKind::Oversized | CallKind::Page(_) => false,
                }
        }
        _ => false,
    }
}

fn matches_response(response: &JobResponse, snapshot: &JobSnapshot) -> bool {
    // The timestamp of a tombstone is not part of the guarantee.
    let is_same_version = snapshot.status == Status::Deleted
        || (snapshot.updated == Some(response.updated) && snapshot.attempt == response.attempt);
    snapshot.status.name() == response.status && is_same_version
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
    let (exempt, firsts) = (history.indirectly_cancelable(), history.first_tries());
    for (job, job_versions) in versions.iter().filter(|(job, _)| !exempt.contains(job)) {
        for version in job_versions {
            let is_requested = |call: &Call| {
                let is_cause = match call.kind {
                    CallKind::Delete => true,
                    CallKind::Cancel => !version.snapshot.is_deleting,
                    _ => false,
                };
                is_cause && names_work_of(call, *job, &firsts) && call.started <= version.at
            };
            let is_canceled_or_deleted =
                version.snapshot.is_deleting || is_canceled(&version.snapshot);
            if is_canceled_or_deleted && !history.calls.iter().any(is_requested) {
                violations.push(format!("no client asked for job {job} to become {version:?}"));
            }
        }
    }
}
