//! Starts a run, releases or skips its steps, and ends it.

use std::sync::Arc;

use crate::change::workflow::parameters::StepParameters;
use crate::change::workflow::{self, approval, fan_out};
use crate::change::{advance, cancel, family, health};
use crate::record::{
    Alarm, Conclusion, EndKind, EndReason, Event, Events, Job, JobId, Status, Step, StepFailure,
    StepKind, StepLink, StepRecord, StepState, When,
};
use crate::state::State;

/// Starts a queued run that its limits admit.
pub(super) fn start(state: &mut State, events: &mut Events, id: JobId) {
    let now = state.now;
    if state.expect_job(id).has_expired(now) {
        return advance::expire(state, events, id);
    }
    let job = state.change(id, |job| {
        job.set_status(Status::Running, now);
        job.alarm = Alarm::after(now, job.slow);
        job.flow_mut().started_at = Some(now);
    });
    state.limiters.count_start(&job.spec.action, now);
    state.flows.to_review.insert(id);
    events.push(Event::Started(job));
}

/// Judges the steps whose predecessors have finished, and ends the run after its last step.
pub(super) fn review(state: &mut State, events: &mut Events, id: JobId) {
    let run = state.expect_run(id);
    let graph = Arc::clone(&run.workflow);
    let stages: Vec<_> = run.steps.iter().map(|record| record.state).collect();
    // A step that was canceled while it was blocked is final before its predecessors are. Its dependants still have
    // to wait for those, or a cleanup step could run beside them.
    let mut is_settled = Vec::with_capacity(stages.len());
    for (index, (step, mut stage)) in graph.steps().iter().zip(stages).enumerate() {
        let is_due = graph.predecessors(index).iter().all(|at| is_settled.get(*at) == Some(&true));
        if is_due && stage == StepState::Blocked {
            judge(state, events, id, index, step);
            stage = record(state, id, index).state;
        }
        is_settled.push(is_due && stage.is_final());
    }
    if !is_settled.contains(&false) {
        end(state, events, id);
    }
}

fn record(state: &State, run: JobId, index: usize) -> &StepRecord {
    state.expect_run(run).steps.get(index).expect("a run has a record for each step")
}

/// Releases or skips a blocked step whose predecessors have finished.
fn judge(state: &mut State, events: &mut Events, run: JobId, index: usize, step: &Step) {
    let (id, now) = (record(state, run, index).job, state.now);
    if let Some(reason) = obstacle(state.expect_job(run), index, step) {
        return workflow::skip(state, events, id, reason);
    }
    state.change(run, |job| {
        if let Some(record) = job.run_mut().steps.get_mut(index) {
            (record.state, record.released_at) = (StepState::Waiting, Some(now));
        }
    });
    if let StepKind::Approval { timeout, .. } = step.kind {
        return approval::release(state, events, id, timeout);
    }
    let prepared = if step.for_each.is_some() {
        fan_out::prepare(state, id, run, step)
    } else {
        fill_parameters(state, id, run, step)
    };
    workflow::release(state, events, id);
    if let Err(problem) = prepared {
        let reason = workflow::reason(EndKind::BadInput, &problem);
        workflow::conclude(state, events, id, Some(reason));
    } else if step.for_each.is_some() {
        fan_out::start(state, events, id);
    }
}

fn fill_parameters(state: &mut State, id: JobId, run: JobId, step: &Step) -> Result<(), String> {
    let parameters = StepParameters::bind(state.expect_job(run), step)?;
    let filled = parameters.fill(state, state.expect_job(id), "")?;
    state.resize(id, |job| filled.apply_to(job));
    Ok(())
}

/// Returns the reason for not running a step whose predecessors have finished.
fn obstacle(job: &Job, index: usize, step: &Step) -> Option<EndReason> {
    let run = job.workflow_run()?;
    if step.when != When::Always && (job.cancel_requested || run.is_past_deadline) {
        return Some(canceled_with(job));
    }
    let predecessors = run.workflow.predecessors(index).iter();
    let (names, conclusions): (Vec<_>, Vec<_>) = predecessors
        .filter_map(|at| {
            let (before, record) = run.records().nth(*at)?;
            let is_excused =
                step.when == When::Success && before.may_fail && record.state.is_failure();
            Some((
                &before.name,
                if is_excused { Conclusion::Succeeded } else { record.conclusion()? },
            ))
        })
        .unzip();
    let kind = step.when.obstacle(&conclusions)?;
    let decisive =
        if kind == EndKind::UpstreamFailed { Conclusion::Failed } else { Conclusion::Skipped };
    let cause = names.iter().zip(conclusions).find(|(_, conclusion)| *conclusion == decisive);
    let cause = cause.map(|(name, _)| format!("step \"{name}\"")).unwrap_or_default();
    Some(workflow::skip_reason(kind, &cause))
}

/// Returns the reason for a blocked step of a run that is ending early.
pub(crate) fn canceled_with(run: &Job) -> EndReason {
    let detail = if run.started_at().is_none() {
        "its run did not start"
    } else if run.cancel_requested {
        "its run was canceled"
    } else {
        "its run reached its deadline"
    };
    workflow::reason(EndKind::RunCanceled, detail)
}

/// Cancels the released steps of a run, except for those that always run. Blocked steps are skipped in their turn.
pub(crate) fn stop(state: &mut State, events: &mut Events, id: JobId) {
    let records = state.expect_run(id).records();
    let active =
        records.filter(|(step, it)| it.state == StepState::Waiting && step.when != When::Always);
    for job in active.map(|(_, record)| record.job).collect::<Vec<_>>() {
        if state.expect_job(job).needs_cancel() {
            cancel::cancel_one(state, events, job);
        }
    }
}

/// Ends a run whose steps have all finished.
fn end(state: &mut State, events: &mut Events, id: JobId) {
    if state.expect_job(id).status == Status::CancelRequest {
        return family::end(state, events, id, Status::Cancel);
    }
    let run = state.expect_run(id);
    let failure = if run.is_past_deadline {
        Some(workflow::reason(EndKind::Deadline, "stopped at its deadline"))
    } else {
        run.failure.as_ref().map(|StepFailure { step, detail, .. }| {
            workflow::reason(EndKind::StepFailed, &format!("step \"{step}\" failed: {detail}"))
        })
    };
    workflow::conclude(state, events, id, failure);
}

/// Records the end of a step's job in its run. If the job is retried, the step continues with the retry.
pub(super) fn step_ended(state: &mut State, job: &Job, link: &StepLink) {
    let now = state.now;
    state.resize(link.run, |parent| {
        let is_canceled = parent.is_unwanted();
        let run = parent.run_mut();
        let step = run.workflow.steps().get(link.index).zip(run.steps.get_mut(link.index));
        let (step, record) = step.expect("a step's index is valid in its run");
        record.started_at = record.started_at.or_else(|| job.started_at());
        if let Some(retry) = job.retried_by {
            record.job = retry;
            return;
        }
        (record.state, record.ended_at) = (job.final_step_state(), Some(now));
        record.reason = job.end_reason().map(|reason| reason.kind);
        record.items = job.fan_out().filter(|_| job.started_at().is_some()).map(|own| own.counts);
        record.set_result(job.result.as_deref());
        if record.state.is_failure() && !step.may_fail && !is_canceled && run.failure.is_none() {
            run.failure = Some(failure_of(job, link.name.clone()));
        }
        run.limit_results(link.index);
    });
    state.flows.to_review.insert(link.run);
}

/// Describes the failure of a step or item that is called `step`, down to the job that caused it.
pub(super) fn failure_of(job: &Job, step: String) -> StepFailure {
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
        let detail = format!("{detail} ({failed} of {total} items failed)");
        return StepFailure { detail, ..item.clone() };
    }
    let detail = if job.is_expired {
        "it expired before it started".to_owned()
    } else if matches!(job.status, Status::Cancel | Status::Deleted) {
        "it was canceled".to_owned()
    } else {
        health::cause(job)
    };
    StepFailure { step, job: job.id, detail, exit_code: job.exit_code() }
}

/// Returns the reason for skipping a step or an item whose process exited with one of its `skip_exit_codes`.
pub(crate) fn skipped_by_exit(state: &State, job: &Job) -> Option<EndReason> {
    let (link, code) = (job.step()?, job.exit_code()?);
    let step = state.expect_run(link.run).workflow.steps().get(link.index)?;
    let reason = || workflow::reason(EndKind::Skipped, &format!("exit code {code}"));
    step.skip_exit_codes.contains(&code).then(reason)
}
