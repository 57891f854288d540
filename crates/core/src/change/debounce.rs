//! Lets a submission replace the waiting job that has its unique key.
//!
//! The values of a key run one at a time and in order, and only the newest one waits. A job that has never started takes
//! the new values and keeps its id. Otherwise the submission becomes a new job, which is held while an older one runs.
//! The older job ends as `replaced` as soon as it waits, as it does for a retry, a snooze or a new worker. It cannot take
//! the new values, because its children and its idempotency keys belong to the old ones.
//!
//! A debounced job stands for many submitters, so it is never a child. The end of one parent would cancel the others' work.

use std::sync::Arc;

use crate::change::{correct, ending};
use crate::record::bounds::truncated;
use crate::record::{
    Debounce, EndKind, Events, Hold, Job, JobId, NewJob, Phrase, Refusal, Start, Timestamp,
};
use crate::state::State;

/// Validates a submission that replaces, and applies its `delay_max`. Returns `None` for any other submission.
pub(crate) fn prepare(state: &State, new: &mut NewJob) -> Result<Option<Box<Debounce>>, Refusal> {
    let Some(replace) = new.replace() else { return Ok(None) };
    let refusal = |problem: &str| Refusal::BadRun {
        action: truncated(&new.spec.action),
        problem: problem.to_owned(),
    };
    let waits = matches!(new.start.as_deref(), Some(Start::After(_) | Start::Resume(_)));
    if new.policy.unique_key.is_none() || new.retry_from.or(new.parent_id()).is_some() || waits {
        return Err(refusal(
            "uniqueReplace needs a unique key, and does not apply to a child, a retry or a job with `after`",
        ));
    }
    let older = jobs_of_key(state, &new.spec.action, new.policy.unique_key.as_ref());
    if older.iter().any(|job| job.debounce().is_none() && !new.may_move(job)) {
        return Err(refusal(
            "another submitter's job has this unique key, and was submitted without uniqueReplace",
        ));
    }
    let since = older.first().filter(|job| job.is_fresh()).map_or(state.now, |job| since(job));
    if let Some(latest) = replace.delay_max.map(|most| since.plus(most))
        && new.start_time(state.now).is_some_and(|at| at > latest)
    {
        new.extra.get_or_insert_default().delay = Some(latest.since(state.now));
    }
    Ok(Some(Box::new(Debounce { since, is_merged: false, replaced_by: None })))
}

/// Returns the job that has taken the values of an earlier copy of this submission.
pub(crate) fn merged_into(state: &State, new: &NewJob) -> Option<JobId> {
    let key = new.replace().and(new.policy.unique_key.as_ref())?;
    state.recent.merged_into(merge_id(new.id, state.debounce_id(&new.spec.action, key)))
}

/// A submission that reuses an idempotency key for another unique key is no copy.
fn merge_id(submission: JobId, key: JobId) -> JobId {
    submission.derive(Timestamp::ZERO, &key.to_string())
}

/// Checks whether a submission will change a job instead of adding one.
pub(crate) fn will_merge(state: &State, new: &NewJob) -> bool {
    let submitter = new.extra.as_ref().and_then(|extra| extra.submitter.as_ref());
    new.replace().is_some()
        && jobs_of_key(state, &new.spec.action, new.policy.unique_key.as_ref())
            .first()
            .is_some_and(|old| is_open_to(old, submitter) && old.has_process())
}

/// Replaces the older jobs of a validated job's key. Returns the one that has taken its values, if any. Otherwise the
/// caller inserts the new job.
pub(crate) fn replace(state: &mut State, events: &mut Events, new: &Job) -> Option<Arc<Job>> {
    let key = state.debounce_id(&new.spec.action, new.debounced_key()?);
    // A retry of the key's last failure would undo the new value.
    if let Some(failed) = state.failures.job_of_work(key) {
        state.failures.remove(failed);
    }
    let older = jobs_of_key(state, &new.spec.action, new.policy.unique_key.as_ref());
    // The steps of a run exist already, with its priority.
    let steps = |job: &Job| Some((Arc::clone(&job.workflow_run()?.workflow), job.policy.priority));
    if let Some(old) = older.first()
        && is_open_to(old, new.submitter.as_ref())
        && !has_decision(state, old)
        && steps(old) == steps(new)
    {
        state.recent.push_merge(state.sequence, merge_id(new.id, key), old.id);
        let merged = merged(state, old, new);
        return correct::requeue(state, events, old.id, |job| *job = merged);
    }
    for old in older {
        let (since, is_merged) = (since(&old), old.debounce().is_some_and(|it| it.is_merged));
        let debounce = Debounce { since, is_merged, replaced_by: Some(new.id) };
        state.requeue(old.id, |job| job.extra_mut().debounce = Some(Box::new(debounce)));
        end_if_outdated(state, events, old.id);
    }
    None
}

/// Ends the next job that is to return from a hold, or the holder of its key, if it is outdated. Returns whether it did.
pub(crate) fn end_next_outdated(state: &mut State, events: &mut Events) -> bool {
    let Some(job) = state.next_with_ended_hold().and_then(|id| state.jobs.get(&id)) else {
        return false;
    };
    let holder = job.wanted_key().and_then(|key| state.index.unique(&job.spec.action, key));
    [job.id].into_iter().chain(holder).any(|id| end_if_outdated(state, events, id))
}

fn end_if_outdated(state: &mut State, events: &mut Events, id: JobId) -> bool {
    let Some(by) = state.jobs.get(&id).and_then(|job| job.outdated_by()) else { return false };
    state.meter.charge(1, 0);
    ending::skip(state, events, id, ending::reason(EndKind::Replaced, Phrase::replaced(by)));
    true
}

/// Returns the job with the newest value of a key, and then the holder of the key if that is another job.
fn jobs_of_key(state: &State, action: &str, key: Option<&String>) -> Vec<Arc<Job>> {
    let Some(key) = key else { return Vec::new() };
    let newest = state.index.debounced(action, key);
    let holder = state.index.unique(action, key).filter(|id| Some(*id) != newest);
    newest.into_iter().chain(holder).filter_map(|id| state.jobs.get(&id).cloned()).collect()
}

fn since(job: &Job) -> Timestamp {
    job.debounce().map_or(job.created_at, |it| it.since)
}

/// Checks whether a job can take new values. Another user or a parent must not read them, and an administrator may dismiss
/// the jobs that a restore holds.
fn is_open_to(old: &Job, submitter: Option<&Arc<String>>) -> bool {
    old.is_fresh()
        && old.outdated_by().is_none()
        && old.after().is_none()
        && matches!(old.hold(), None | Some(Hold::Key(_)))
        && old.extra().parent.is_none()
        && old.submitter.as_ref() == submitter
}

/// Checks whether an approval of a run was decided early. That decision is about the present values.
fn has_decision(state: &State, job: &Job) -> bool {
    job.approval().is_some_and(|approval| approval.decision.is_some())
        || state
            .children(job.id)
            .filter_map(|id| state.jobs.get(&id))
            .any(|step| has_decision(state, step))
}

/// Returns `old` with the values, options and time of `new`.
fn merged(state: &State, old: &Job, new: &Job) -> Job {
    let Job { spec, policy, retries_left, retries_total, from_config, defaulted, .. } = new.clone();
    let mut job =
        Job { spec, policy, retries_left, retries_total, from_config, defaulted, ..old.clone() };
    let extra = job.extra_mut();
    extra.debounce =
        Some(Box::new(Debounce { since: since(old), is_merged: true, replaced_by: None }));
    (extra.submitted_by, extra.trace) = (new.extra().submitted_by, new.extra().trace.clone());
    if let Some(run) = new.workflow_run() {
        job.workflow_run_mut().own_parameters.clone_from(&run.own_parameters);
    }
    correct::move_to(state, &mut job, new.scheduled_at);
    job
}
