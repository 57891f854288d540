//! Starts a run, releases or skips its steps, and ends it.

use std::sync::Arc;

use crate::change::workflow::parameters::{self, Filled, StepParameters};
use crate::change::workflow::release::{release, skip_reason};
use crate::change::workflow::{approval, fan_out, version, wait};
use crate::change::{cancellation, ending};
use crate::record::bounds::count;
use crate::record::{
    Alarm, Conclusion, ConsequenceKind, EndKind, Event, Events, FanOut, Job, JobId, Level, Phrase,
    Span, Status, Step, StepFailure, StepKind, StepRecord, StepState, When, WorkflowRun,
};
use crate::state::State;

/// The number of steps or workflows that take as long to look at as one job takes to change.
const CHECKS_PER_JOB: usize = 32;

/// Starts the next queued run that its limits admit, and returns whether there was one.
pub(crate) fn start_next(state: &mut State, events: &mut Events) -> bool {
    state.set_held_runs_aside();
    let next = state.meter.may_release().then(|| state.next_run_to_start()).flatten();
    next.is_some_and(|id| start(state, events, id))
}

/// Starts a queued run, or cancels it if it has expired. Returns whether it was live.
pub(crate) fn start(state: &mut State, events: &mut Events, id: JobId) -> bool {
    let Some(job) = state.jobs.get(&id) else { return false };
    let now = state.now;
    state.meter.releases += job.workflow_run().map_or(0, |run| run.steps.len());
    state.meter.charge(1 + state.waiting_workflow_count() / CHECKS_PER_JOB, 0);
    if job.has_expired(now) {
        ending::expire(state, events, id);
        return true;
    }
    let job = state.change(id, |job| {
        job.set_status(Status::Running, now);
        job.extra_mut().alarm = Alarm::after(now, job.extra().slow);
        job.flow_mut().started_at = Some(now);
    });
    let Some(job) = job else { return false };
    state.count_start(&job);
    state.record_turn_of_run(&job.spec.action);
    state.consequences.defer(ConsequenceKind::Review.of(id));
    events.push(Event::Started(job));
    true
}

/// Judges the steps whose predecessors have finished, and ends the run after its last step.
pub(super) fn review(state: &mut State, events: &mut Events, id: JobId) {
    let Some(run) = state.workflow_run(id) else { return };
    let graph = Arc::clone(&run.workflow);
    let stages: Vec<_> = run.steps.iter().map(|record| record.state).collect();
    state.meter.charge(graph.steps().len() / CHECKS_PER_JOB, 0);
    // A step that was canceled while it was blocked is final before its predecessors are. Its dependants still have
    // to wait for those, or a cleanup step could run beside them.
    let mut is_settled = Vec::with_capacity(graph.steps().len());
    for ((index, step), mut stage) in graph.steps().iter().enumerate().zip(stages) {
        let is_due = graph.predecessors(index).iter().all(|at| is_settled.get(*at) == Some(&true));
        if is_due
            && stage == StepState::Blocked
            && let Some(job) = blocked_job(state, id, index)
        {
            if !judge(state, events, id, job, index, step) {
                return;
            }
            if state.consequences.has_new() || state.meter.is_used_up() {
                return state.consequences.push(ConsequenceKind::Review.of(id));
            }
            stage = record(state, id, index).map_or(stage, |record| record.state);
        }
        is_settled.push(is_due && stage.is_final());
    }
    if !is_settled.contains(&false) {
        end(state, events, id);
    }
}

fn record(state: &State, run: JobId, index: usize) -> Option<&StepRecord> {
    state.workflow_run(run)?.steps.get(index)
}

/// Returns the job of a step if it is blocked. A nested run that was skipped is not, although its record stays blocked
/// until its own steps have been canceled.
fn blocked_job(state: &State, run: JobId, index: usize) -> Option<JobId> {
    let job = state.jobs.get(&record(state, run, index)?.job)?;
    job.is_blocked().then_some(job.id)
}

/// The validated input of a step that is about to be released.
enum Input {
    Approval { timeout: Option<Span> },
    Wait { timeout: Option<Span> },
    List(FanOut),
    Parameters(Filled),
}

/// Releases or skips a blocked step whose predecessors have finished. Returns false if it has to wait for memory or
/// storage.
fn judge(
    state: &mut State,
    events: &mut Events,
    run: JobId,
    id: JobId,
    index: usize,
    step: &Step,
) -> bool {
    state.unpin_failure_step(events, id);
    let Some((parent, job)) = state.jobs.get(&run).zip(state.jobs.get(&id)) else { return true };
    let now = state.now;
    if let Some(reason) = obstacle(state.level, parent, index, step) {
        state.meter.charge(1, 0);
        ending::skip(state, events, id, reason);
        return true;
    }
    if state.job_lacks_storage(run) && !is_stopping(parent) {
        return false;
    }
    let Some(input) = input_of(state, parent, job, step) else { return true };
    let failed_steps = failed_steps_for(parent, step);
    let step = version::fitting(state, job, step).map_or(step, |(step, _)| step);
    let results =
        parent.workflow_run().filter(|_| step.reads_results()).map_or(0, WorkflowRun::result_bytes);
    let (bytes, shortage) = match &input {
        Ok(Input::List(list)) => {
            (count(list.bytes()), Some((ConsequenceKind::AwaitListMemory, state.flows.list_bytes)))
        }
        Ok(Input::Parameters(filled)) => (
            filled.memory_bytes(),
            Some((ConsequenceKind::AwaitStepMemory, state.flows.step_bytes)),
        ),
        Ok(Input::Approval { .. } | Input::Wait { .. }) | Err(_) => (0, None),
    };
    let read = parameters::input_bytes(state, parent, step) + count(results);
    state.meter.charge(1, read + bytes);
    if let Some((kind, held)) = shortage
        && !state.meter.has_memory(held)
        && !state.meter.is_small(bytes)
    {
        if !state.has_reserve_for(run) {
            state.await_memory(kind.of(run));
            return false;
        }
        state.change(id, |job| job.flow_mut().uses_reserve = true);
    }
    state.change(run, |job| {
        if let Some(record) = job.workflow_run_mut().steps.get_mut(index) {
            (record.state, record.released_at) = (StepState::Waiting, Some(now));
        }
    });
    if failed_steps.is_some() {
        state.change(id, |job| {
            if let Some(link) = &mut job.flow_mut().step {
                link.context.failed_steps = failed_steps;
            }
        });
    }
    release_with(state, events, id, input);
    true
}

/// Returns the failures that a step learns of: those of its run if it handles them, or else those that its run handles.
fn failed_steps_for(run: &Job, step: &Step) -> Option<Arc<str>> {
    let own = run.workflow_run()?.failed_steps.as_ref().filter(|_| step.when.handles_failure());
    own.or_else(|| run.step()?.context.failed_steps.as_ref()).cloned()
}

fn input_of(state: &State, run: &Job, job: &Job, step: &Step) -> Option<Result<Input, Phrase>> {
    let scope = parameters::scope(state, run)?;
    Some(if let StepKind::Approval { timeout, .. } = step.kind {
        Ok(Input::Approval { timeout })
    } else if let StepKind::Wait { timeout, .. } = step.kind {
        Ok(Input::Wait { timeout })
    } else if let Some(for_each) = &step.for_each {
        fan_out::prepare(state, scope, job, job.fan_out()?, step, for_each).map(Input::List)
    } else {
        StepParameters::bind(state, scope, job, step)
            .and_then(|all| all.fill(state, job, ""))
            .map(Input::Parameters)
    })
}

fn release_with(state: &mut State, events: &mut Events, id: JobId, input: Result<Input, Phrase>) {
    match input {
        Ok(Input::Approval { timeout }) => approval::release(state, events, id, timeout),
        Ok(Input::Wait { timeout }) => wait::release(state, events, id, timeout),
        Ok(Input::List(list)) => {
            state.change(id, |job| *job.fan_out_mut() = list);
            release(state, events, id);
            fan_out::start(state, events, id);
        }
        Ok(Input::Parameters(filled)) => {
            state.resize(id, |job| filled.apply_to(job));
            release(state, events, id);
        }
        Err(problem) => {
            release(state, events, id);
            ending::without_process(
                state,
                events,
                id,
                Some(ending::reason(EndKind::BadInput, problem)),
            );
        }
    }
}

/// Checks whether only the steps that clean up may still run.
fn is_stopping(run: &Job) -> bool {
    run.extra().cancel_requested || run.workflow_run().is_some_and(|it| it.is_past_deadline)
}

/// Returns the reason for not running a step whose predecessors have finished.
fn obstacle(level: Level, job: &Job, index: usize, step: &Step) -> Option<ending::Reason> {
    let run = job.workflow_run()?;
    let reports = step.reports_failure(level) && !job.extra().cancel_requested;
    if step.when != When::Always && !reports && is_stopping(job) {
        return Some(cancellation::canceled_with(job));
    }
    let predecessors = run.workflow.predecessors(index).iter();
    let (names, conclusions): (Vec<_>, Vec<_>) = predecessors
        .filter_map(|at| {
            let (before, record) = run.records().nth(*at)?;
            let is_excused =
                !step.when.handles_failure() && before.may_fail && record.state.is_failure();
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
    let cause = cause.map(|(name, _)| Phrase::step(name));
    Some(skip_reason(kind, cause))
}

/// Ends a run whose steps have all finished.
fn end(state: &mut State, events: &mut Events, id: JobId) {
    let Some(job) = state.jobs.get(&id) else { return };
    if job.status == Status::CancelRequest {
        return ending::end(state, events, id, Status::Cancel);
    }
    let Some(run) = job.workflow_run() else { return };
    let failure = if run.is_past_deadline {
        Some(ending::reason(EndKind::Deadline, Phrase::deadline()))
    } else {
        run.failure.as_ref().map(|StepFailure { step, detail, .. }| {
            ending::reason(EndKind::StepFailed, Phrase::step_failed(step, detail.phrase()))
        })
    };
    ending::without_process(state, events, id, failure);
}

/// Returns the reason for skipping a step or an item whose process exited with one of its `skip_exit_codes`.
pub(crate) fn skipped_by_exit(state: &State, job: &Job) -> Option<ending::Reason> {
    let (link, code) = (job.step()?, job.exit_code()?);
    let step = state.workflow_run(link.run)?.workflow.steps().get(link.index)?;
    let reason = || ending::reason(EndKind::Skipped, Phrase::exit_code(code));
    step.skip_exit_codes.contains(&code).then(reason)
}
