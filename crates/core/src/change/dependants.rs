//! Records the end of a job in its run, fan-out, backfill or cron, and in the jobs that wait for it.
//!
//! This happens in the entry in which the job ends, because the job then leaves the state. Nothing is released here:
//! each dependant only gets a review, which may wait for a later entry.

use crate::change::health;
use crate::record::bounds::count;
use crate::record::{
    Conclusion, ConsequenceKind, EndKind, Feature, Item, Job, JobId, JobResult, Level, OldRule,
    Phrase, Predecessor, Quota, Status, StepFailure, StepLink, limits,
};
use crate::state::State;

pub(crate) fn job_ended(state: &mut State, job: &Job) {
    predecessor_ended(state, job);
    if let Some(link) = job.step() {
        match link.item {
            None => step_ended(state, job, link),
            Some(index) => item_ended(state, job, link, index),
        }
        pass_error_up(state, job);
    }
    if let Some(link) = job.workspace().filter(|link| !link.is_used)
        && job.extra().worker.is_some()
        && job.conclusion() != Conclusion::Failed
    {
        state.change(link.owner, |run| {
            run.workflow_run_mut().workspace.get_or_insert_default().is_used = true;
        });
    }
    backfill_job_ended(state, job);
    if job.extra().retried_by.is_none() {
        state.record_period(job);
    }
}

/// Gives a run or fan-out the error of the step or item whose failure it reports.
fn pass_error_up(state: &mut State, job: &Job) {
    let source = |job: &Job| {
        let of_run = job.workflow_run().and_then(|run| run.failure.as_ref());
        of_run.or_else(|| job.fan_out()?.failure.as_ref()).map(|failure| failure.job)
    };
    if job.status != Status::Done
        && let Some(parent) = job.extra().parent.and_then(|id| state.jobs.get(&id))
        && parent.extra().last_error != job.extra().last_error
        && source(parent).is_some_and(|id| id == job.id || Some(id) == source(job))
    {
        let id = parent.id;
        state
            .change(id, |parent| parent.extra_mut().last_error.clone_from(&job.extra().last_error));
    }
}

/// Passes the end of a job on to the jobs that wait for it. If it is retried, they wait for the retry.
fn predecessor_ended(state: &mut State, ended: &Job) {
    for id in state.flows.take_dependants(ended.id) {
        let job = state.resize(id, |job| {
            let all = job.flow_mut().after.iter_mut().flat_map(|after| &mut after.jobs);
            for predecessor in all.filter(|one| one.job == ended.id) {
                match ended.extra().retried_by {
                    Some(retry) => predecessor.job = retry,
                    None => predecessor.conclusion = Some(ended.conclusion()),
                }
            }
        });
        if let Some(job) = job {
            state.flows.note_failures(&job);
        }
        state.flows.dependencies.extend(ended.extra().retried_by.map(|retry| (retry, id)));
        state.consequences.defer(ConsequenceKind::Review.of(id));
    }
}

/// Lets the jobs that are still blocked wait for the manual retry of a predecessor that has failed.
pub(crate) fn predecessor_retried(state: &mut State, failed: JobId, retry: JobId) {
    if !state.level.supports(Feature::LastingWork) {
        return;
    }
    for id in state.flows.stopped_by(failed) {
        if !state.jobs.get(&id).is_some_and(|job| job.is_blocked()) {
            continue;
        }
        state.resize(id, |job| {
            let all = job.flow_mut().after.iter_mut().flat_map(|after| &mut after.jobs);
            for predecessor in all.filter(|one| one.job == failed) {
                *predecessor = Predecessor { job: retry, conclusion: None };
            }
        });
        state.flows.failures.remove(&(failed, id));
        state.flows.dependencies.insert((retry, id));
    }
}

/// Records the end of a step's job in its run. If the job is retried, the step continues with the retry.
fn step_ended(state: &mut State, job: &Job, link: &StepLink) {
    let (now, level) = (state.now, state.level);
    let result = job.extra().result.as_deref();
    let normalized = result
        .filter(|_| !state.level.replays(OldRule::UnboundedWorkflows))
        .map(JobResult::for_steps);
    let bytes = result.map_or(0, JobResult::text_bytes);
    let has_space = state.shared_parameter_bytes() <= limits::LIVE_PARAMETER_BYTES_MAX
        && state.check_quota(&job.spec.action, Quota::ParameterBytes, 1).is_ok()
        || state.meter.is_small(count(bytes));
    state.resize(link.run, |parent| {
        let is_canceled = parent.is_unwanted();
        let run = parent.workflow_run_mut();
        let step = run.workflow.steps().get(link.index).zip(run.steps.get_mut(link.index));
        let (step, record) = step.expect("a step's index is valid in its run");
        record.started_at = record.started_at.or_else(|| job.started_at());
        if let Some(retry) = job.extra().retried_by {
            record.job = retry;
            return;
        }
        (record.state, record.ended_at) = (job.final_step_state(), Some(now));
        record.reason = job.end_reason().map(|reason| reason.kind);
        record.items = job.fan_out().filter(|_| job.started_at().is_some()).map(|own| own.counts);
        record.set_result(normalized.as_ref().or(result));
        record.result_encoding =
            job.extra().result_encoding.clone().filter(|_| job.status == Status::Done);
        if record.state.is_failure() && !step.may_fail && !is_canceled && run.failure.is_none() {
            run.failure = Some(failure_of(level, job, link.name.clone()));
        }
        if record.state.is_failure() && !level.replays(OldRule::NoStepContext) {
            let mut failure = failure_of(level, job, link.name.clone());
            if run.is_past_deadline
                && job.status == Status::Cancel
                && !level.replays(OldRule::NoFailureReports)
            {
                failure.detail = Phrase::run_past_deadline().store(level);
            }
            run.list_failure(&failure);
        }
        run.limit_results(level, link.index, has_space);
    });
    state.consequences.defer(ConsequenceKind::Review.of(link.run));
}

/// Records the end of an item's job in its fan-out. If the job is retried, the item continues with the retry.
fn item_ended(state: &mut State, job: &Job, link: &StepLink, index: usize) {
    let parent = job.extra().parent.expect("an item is a child of its fan-out");
    let level = state.level;
    state.change(parent, |parent| {
        let own = parent.fan_out_mut();
        if let Some(retry) = job.extra().retried_by {
            return own.items.set(index, Item { job: Some(retry), conclusion: None });
        }
        // An item that `max_failures` has kept from starting has no outcome.
        if job.end_reason().is_some_and(|reason| reason.kind == EndKind::UpstreamFailed) {
            return;
        }
        let conclusion = job.conclusion();
        own.items.set(index, Item { job: Some(job.id), conclusion: Some(conclusion) });
        own.counts.add(conclusion);
        if conclusion == Conclusion::Failed && own.failure.is_none() {
            own.failure = Some(failure_of(level, job, format!("{}[{index}]", link.name)));
        }
    });
    state.consequences.defer(ConsequenceKind::Review.of(parent));
}

/// Describes the failure of a step or item that is called `step`, down to the job that caused it.
fn failure_of(level: Level, job: &Job, step: String) -> StepFailure {
    let is_from_below = job.end_reason().is_some_and(|reason| reason.kind == EndKind::StepFailed);
    if let Some(inner) = job.workflow_run().and_then(|run| run.failure.as_ref())
        && is_from_below
    {
        return StepFailure { step: format!("{step}/{}", inner.step), ..inner.clone() };
    }
    if let Some((own, item)) = job.fan_out().and_then(|own| Some((own, own.failure.as_ref()?)))
        && is_from_below
    {
        let (detail, failed, total) = (&item.detail, own.counts.failed, own.counts.total);
        let detail = Phrase::items_failed(detail.phrase(), failed, total).store(level);
        return StepFailure { detail, ..item.clone() };
    }
    let detail = if job.has_expired_after_attempt(level) {
        health::cause(level, job)
    } else if job.extra().is_expired {
        Phrase::step_expired()
    } else if matches!(job.status, Status::Cancel | Status::Deleted) {
        Phrase::step_canceled()
    } else {
        health::cause(level, job)
    };
    StepFailure { step, job: job.id, detail: detail.store(level), exit_code: job.exit_code() }
}

/// Counts a finished job for its backfill, or lets its retry take its place.
fn backfill_job_ended(state: &mut State, job: &Job) {
    let link = job.extra().cron.filter(|_| job.is_backfill());
    let Some(cron) = link.and_then(|link| state.crons.key_of(&job.spec.action, link.id)) else {
        return;
    };
    state.backfills.change(&cron, |backfill| {
        if !backfill.jobs.remove(&job.id) {
            return;
        }
        if let Some(retry) = job.extra().retried_by {
            backfill.jobs.insert(retry);
        } else if job.status == Status::Done {
            backfill.counts.succeeded += 1;
        } else if job.has_failed_permanently() {
            backfill.counts.failed += 1;
        } else {
            backfill.counts.canceled += 1;
        }
    });
}
