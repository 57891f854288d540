//! Checks that accepted jobs are kept. A job that got a 202 response is in the log exactly once, before the
//! response. A rejected job is not in the log. At the end, every member reports the job's last status in the
//! log. If the log was not observed, only responses and final states are compared.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use stint_core::{Event, JobId, Status};

use crate::history::names_work_of;
use crate::{Call, CallKind, CallResult, FinalJob, History, KEY};

/// Statuses of finished jobs, whose records must not change.
const FINISHED: [Status; 4] = [Status::Done, Status::Error, Status::Cancel, Status::Deleted];

pub(crate) fn check(history: &History) -> Vec<String> {
    let mut violations = Vec::new();
    let mut calls_by_key: BTreeMap<&str, Vec<&Call>> = BTreeMap::new();
    for call in &history.calls {
        if let CallKind::Submit(key) = &call.kind {
            calls_by_key.entry(key).or_default().push(call);
        }
    }
    if !history.entries.is_empty() {
        check_log(history, &calls_by_key, &mut violations);
    }
    let mut keys: BTreeMap<JobId, &str> = BTreeMap::new();
    for (key, calls) in calls_by_key {
        let accepted = calls.iter().filter(|call| matches!(call.result, CallResult::Success(_)));
        let jobs: BTreeSet<_> = accepted.filter_map(|call| call.job).collect();
        if jobs.len() > 1 {
            violations.push(format!("submission {key} created two jobs: {jobs:?}"));
        }
        keys.extend(jobs.into_iter().map(|job| (job, key)));
    }
    for final_job in &history.final_jobs {
        if let (Some(job_key), Some(key)) = (&final_job.key, keys.get(&final_job.job))
            && job_key != key
        {
            violations.push(format!("submission {key} maps to a different job: {final_job:?}"));
        }
    }
    // No final states means that the cluster never became idle, which was already reported.
    if !history.final_jobs.is_empty() {
        check_final_jobs(history, &mut violations);
    }
    violations
}

/// Compares each submission with the log.
fn check_log(history: &History, calls: &BTreeMap<&str, Vec<&Call>>, violations: &mut Vec<String>) {
    // For each submitted job: when its entry first appeared, and the client's key.
    let mut submitted: BTreeMap<JobId, (Duration, Option<&str>)> = BTreeMap::new();
    let mut by_key: BTreeMap<&str, JobId> = BTreeMap::new();
    for (index, entry, event) in history.events() {
        let Event::Submitted(job) = event else { continue };
        let parameters = job.spec.parameters.as_ref();
        let key = parameters.and_then(|all| all.get(KEY));
        if submitted.insert(job.id, (entry.at, key)).is_some() {
            violations.push(format!("entry {index} submits job {} again", job.id));
        }
        let Some(key) = key.filter(|_| job.retry_from == job.id) else { continue };
        if let Some(other) = by_key.insert(key, job.id) {
            violations.push(format!("submission {key} created two jobs: {other} and {}", job.id));
        }
        let calls = calls.get(key).map_or_default(Vec::as_slice);
        if !calls.iter().any(|call| call.started <= entry.at) {
            violations.push(format!("no client submitted job {} of entry {index}", job.id));
        } else if calls
            .iter()
            .all(|call| matches!(call.result, CallResult::Rejected(_) | CallResult::NotFound))
        {
            violations
                .push(format!("submission {key} was rejected but created {}: {calls:?}", job.id));
        }
    }
    for (key, call) in
        calls.iter().flat_map(|(key, calls)| calls.iter().map(move |call| (key, call)))
    {
        let (CallResult::Success(_), Some(job)) = (&call.result, call.job) else { continue };
        match submitted.get(&job) {
            Some((at, Some(job_key)))
                if (history.is_from_watch || *at <= call.ended) && job_key == key => {}
            Some((at, job_key)) => {
                violations.push(format!("{call:?} does not match job {job_key:?} at {at:?}"));
            }
            None if history.has_gap() => {}
            None => violations.push(format!("job {job} was accepted but is not in the log")),
        }
    }
}

/// Checks the final job states that each member reported.
fn check_final_jobs(history: &History, violations: &mut Vec<String>) {
    let statuses = if history.has_gap() { BTreeMap::new() } else { history.statuses() };
    let mut reported: BTreeMap<(&str, JobId), &FinalJob> = BTreeMap::new();
    let mut records: BTreeMap<JobId, &FinalJob> = BTreeMap::new();
    for final_job in &history.final_jobs {
        reported.insert((&final_job.host, final_job.job), final_job);
        let is_finished = |final_job: &FinalJob| {
            FINISHED.iter().any(|status| final_job.status.as_deref() == Some(status.name()))
        };
        if !is_finished(final_job)
            && history.healed_at_index.is_some()
            && final_job.status.is_some()
        {
            violations
                .push(format!("job is unfinished although the cluster is idle: {final_job:?}"));
        }
        if !is_finished(final_job) || final_job.record.is_none() {
            continue;
        }
        let other = *records.entry(final_job.job).or_insert(final_job);
        if other.status == final_job.status && other.record != final_job.record {
            violations
                .push(format!("records of a finished job differ: {final_job:?} and {other:?}"));
        }
    }
    // A submission whose client gave up long ago may still reach the log after the audit.
    let was_submitted_after_audit = |job: JobId| {
        let Some(audited_at) = history.audited_at else { return false };
        let is_submission = |event: &Event| matches!(event, Event::Submitted(new) if new.id == job);
        let late = history.events().filter(|(_, entry, _)| entry.at >= audited_at);
        late.into_iter().any(|(_, _, event)| is_submission(event))
    };
    let accepted = history.accepted();
    let jobs: BTreeSet<_> = statuses.keys().chain(accepted.keys()).copied().collect();
    for job in jobs {
        let logged = statuses.get(&job).copied();
        if was_submitted_after_audit(job) {
            continue;
        }
        for host in &history.members {
            let final_job = reported.get(&(host.as_str(), job)).copied();
            let actual = final_job.and_then(|final_job| final_job.status.as_deref());
            let is_valid = match (logged, actual) {
                (Some(logged), Some(actual)) => logged.name() == actual,
                (None, Some(_)) => true,
                // The tombstone may have been removed too.
                (logged, None) => {
                    logged == Some(Status::Deleted)
                        && history.may_drop_tombstones
                        && final_job.is_some()
                }
            };
            if !is_valid {
                violations.push(format!(
                    "job {job} is {logged:?} in the log but {final_job:?} on {host}"
                ));
            }
        }
    }
    check_causes(history, violations);
}

/// Checks that each job exists only if it was submitted and not deleted, and that its final status has a cause.
fn check_causes(history: &History, violations: &mut Vec<String>) {
    let accepted = history.accepted();
    let deletions = history.calls.iter().filter(|call| call.kind == CallKind::Delete);
    let successful = deletions.filter(|call| matches!(call.result, CallResult::Success(_)));
    let deleted: BTreeSet<_> = successful.filter_map(|call| call.job).collect();
    let (exempt, firsts) = (history.indirectly_cancelable(), history.first_tries());
    for final_job in &history.final_jobs {
        if !exempt.contains(&final_job.job) {
            check_final_status(history, final_job, &firsts, violations);
        }
        if deleted.contains(&final_job.job)
            && final_job.status.as_deref().is_some_and(|status| status != "deleted")
        {
            violations.push(format!("deleted job still exists: {final_job:?}"));
        }
        if history.entries.is_empty() && !accepted.contains_key(&final_job.job) {
            violations.push(format!("no client submitted this job: {final_job:?}"));
        }
    }
}

/// Checks that a job failed only if failures are allowed, and was canceled or deleted only by a request that was
/// not rejected.
fn check_final_status(
    history: &History,
    final_job: &FinalJob,
    firsts: &BTreeMap<JobId, JobId>,
    violations: &mut Vec<String>,
) {
    let is_requested = |call: &Call| {
        let is_cause = call.kind == CallKind::Delete
            || call.kind == CallKind::Cancel
                && final_job.status.as_deref() != Some(Status::Deleted.name());
        is_cause
            && names_work_of(call, final_job.job, firsts)
            && !matches!(call.result, CallResult::Rejected(_))
    };
    let is_explained = match final_job.status.as_deref() {
        Some("error") => history.may_fail,
        Some("cancel" | "deleted") => history.calls.iter().any(is_requested),
        _ => true,
    };
    if !is_explained {
        violations.push(format!("unexpected final status: {final_job:?}"));
    }
}
