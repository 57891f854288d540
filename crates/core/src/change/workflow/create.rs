//! Creates a run together with a blocked job for each of its steps.
//!
//! All steps exist from the submission on. So a full queue refuses the run and never a step, and the actions, limits and
//! notifiers of its steps stay in force like those of any unfinished job.

use std::sync::Arc;

use crate::change::workflow::{check, resume, version, workspace};
use crate::change::{new_job, offer};
use crate::record::{
    Adopted, Approval, AwaitedDay, Day, DayWait, Events, FanOut, Flow, Item, Job, JobId, JobRole,
    JobSpec, OldRule, Policy, Refusal, Step, StepContext, StepKind, StepLink, StepRecord,
    TimeRange, Timestamp, WaitBy, Workflow, WorkflowRun, Workspace, limits,
};
use crate::state::State;

/// Turns a new job into a run if its action is a workflow, and checks that its steps fit into the state. With
/// `only`, the run has just that step.
pub(crate) fn prepare(state: &State, job: &mut Job, only: Option<&str>) -> Result<(), Refusal> {
    let partial = only.map(|step| with_only(state, job, step)).transpose()?;
    let Some(workflow) = partial.as_ref().or_else(|| state.workflow(&job.spec.action)) else {
        return Ok(());
    };
    let misplaced = [
        ("retries", job.retries_total > 0),
        ("a capacity", !job.need().is_empty()),
        ("a stop timeout", job.spec.stop_timeout.is_some()),
        ("a choice of workers", job.policy.placement.is_some()),
    ];
    if let Some((what, _)) = misplaced.into_iter().find(|(_, is_set)| *is_set) {
        let problem = format!("a workflow cannot have {what}; set this on its steps");
        return Err(Refusal::BadRun { action: job.spec.action.to_string(), problem });
    }
    let given = job.spec.parameters.as_ref();
    let is_missing = |name: &&str| given.is_none_or(|given| !given.contains_key(name));
    for step in workflow.steps().iter().filter(|step| !step.may_fail) {
        let mut names = step.templates().flat_map(|(_, template)| template.parameters());
        if let Some(name) = names.find(is_missing) {
            return Err(Refusal::BadParameter {
                action: job.spec.action.to_string(),
                parameter: name.to_owned(),
                problem: format!("is required, because the step \"{}\" uses it", step.name),
            });
        }
    }
    let ancestors = job.extra().parent.map_or(0, |parent| state.ancestors(parent).count() + 1);
    let steps = check::step_count(state, &job.spec.action, ancestors)?;
    if state.jobs.len() + steps >= limits::LIVE_JOBS_MAX {
        return Err(Refusal::QueueFull { limit: limits::LIVE_JOBS_MAX });
    }
    state.check_team_has_space(&job.spec.action, 1 + steps)?;
    if let Some(root) = job.extra().parent.map(|parent| state.root_of(parent)) {
        let live = state.family.descendants.get(&root).copied().unwrap_or(0);
        if live + steps >= limits::DESCENDANTS_MAX {
            return Err(Refusal::TooManyChildren { root, limit: limits::DESCENDANTS_MAX });
        }
    }
    job.flow_mut().role = new_run(workflow);
    job.extra_mut().revision = state.revision_of_action(&job.spec.action);
    job.workflow_run_mut().is_partial = only.is_some();
    if !state.level.replays(OldRule::UntrackedResumes) {
        resume::check_not_being_resumed(state, job)?;
        job.workflow_run_mut().own_parameters = Some(resume::own_parameters(state, job));
    }
    Ok(())
}

fn with_only(state: &State, job: &Job, step: &str) -> Result<Arc<Workflow>, Refusal> {
    let refusal = |problem| Refusal::BadRun { action: job.spec.action.to_string(), problem };
    let workflow = state
        .workflow(&job.spec.action)
        .ok_or_else(|| refusal("it is not a workflow, so it has no steps".to_owned()))?;
    workflow
        .only(step, job.spec.parameters.as_ref())
        .map(Arc::new)
        .map_err(|error| refusal(error.to_string()))
}

fn new_run(workflow: &Arc<Workflow>) -> JobRole {
    JobRole::WorkflowRun(Box::new(WorkflowRun {
        workflow: Arc::clone(workflow),
        steps: Vec::new(),
        failure: None,
        is_resumed: false,
        is_past_deadline: false,
        first: None,
        own_parameters: None,
        failed_steps: None,
        workspace: workflow.has_workspace().then(Workspace::default),
        is_partial: false,
    }))
}

/// Inserts a prepared run and the jobs of the steps that it does not adopt.
pub(crate) fn insert_run(
    state: &mut State,
    events: &mut Events,
    mut job: Job,
    adopted: &[Adopted],
) -> Arc<Job> {
    let (id, run) = (job.id, job.workflow_run_mut());
    let workflow = Arc::clone(&run.workflow);
    let mut parts = Vec::with_capacity(workflow.steps().len());
    for (index, step) in workflow.steps().iter().enumerate() {
        // The proposer chose from a graph that may have been replaced since.
        let is_adopted = |before: &usize| run.steps.get(*before).is_some_and(|it| it.is_adopted);
        let has_same_input = workflow.predecessors(index).iter().all(is_adopted);
        let part = adopted.iter().find(|part| has_same_input && part.step == step.name);
        let whole = part.and_then(|part| part.record.as_ref()).filter(|it| it.state.is_final());
        let record = whole.map_or_else(
            || {
                StepRecord::new(new_job::free_id(
                    state,
                    id,
                    state.now,
                    format!("step {}", step.name),
                ))
            },
            |record| StepRecord { is_adopted: true, ..record.clone() },
        );
        run.steps.push(record);
        run.limit_results(state.level, index, true);
        parts.push(part);
    }
    let run = state.insert(events, job);
    if run.retry_from != id {
        resume::remember_continued(state, run.retry_from);
    }
    let inherited = version::inherited(state, &run);
    for (index, part) in parts.into_iter().enumerate() {
        let Some(mut job) = step_job(state, &run, index, part) else { continue };
        if !state.level.replays(OldRule::NoStepContext) {
            add_context(state, &run, inherited, job.flow_mut());
            workspace::link(state, &run, &mut job);
        }
        if job.workflow_run().is_some() {
            let earlier = part.and_then(|part| part.workspace);
            workspace::take_over(state, &mut job.workflow_run_mut().workspace, earlier, true);
            insert_run(state, events, job, part.map_or(&[], |part| &part.steps));
        } else {
            state.insert(events, job);
        }
    }
    state.jobs.get(&id).map_or(run, Arc::clone)
}

/// Builds the blocked job of a step, unless the step is adopted. It gets its own parameters when it is released.
fn step_job(state: &State, parent: &Job, index: usize, part: Option<&Adopted>) -> Option<Job> {
    let run = parent.workflow_run()?;
    let (step, record) = run.records().nth(index).filter(|(_, record)| !record.is_adopted)?;
    let role = role_of(state, parent, step, part);
    let mut spec = JobSpec::of(step.action.clone());
    let (retries, given) = match role {
        JobRole::Approval(_) | JobRole::Wait(_) => (0, offer::AppliedDefaults::default()),
        JobRole::Process | JobRole::WorkflowRun(_) | JobRole::FanOut(_) => {
            offer::complete(state, &mut spec, None)
        }
    };
    let time = parent.scheduled_time();
    time.expand_parameters(state.level, &mut spec, |name| given.parameters.contains(name));
    let policy = Policy { priority: parent.policy.priority, ..Policy::default() };
    let mut job = new_job::waiting_job(state, record.job, spec, policy, retries, given);
    let link = StepLink {
        run: parent.id,
        root: parent.step().map_or(parent.id, |link| link.root),
        name: step.name.clone(),
        index,
        item: None,
        lists_items: run.workflow.lists_items(index),
        context: StepContext::default(),
    };
    let inputs = step.parameters.iter().filter_map(|(name, template)| {
        let source: JobId = run.steps.get(run.workflow.gathered_by(template)?)?.job;
        Some((name.clone(), source))
    });
    *job.flow_mut() = Flow {
        role,
        step: Some(link),
        is_blocked: true,
        inputs: inputs.collect(),
        ..Flow::default()
    };
    (job.extra_mut().parent, job.scheduled_at) = (Some(parent.id), parent.scheduled_at);
    job.extra_mut().scheduled = Some(time);
    job.extra_mut().trace.clone_from(&parent.extra().trace);
    job.submitter.clone_from(&parent.submitter);
    Some(job)
}

/// Completes a new step of the run `parent`.
fn add_context(state: &State, parent: &Job, inherited: u64, step: &mut Flow) {
    let Some((run, link)) = parent.workflow_run().zip(step.step.as_mut()) else { return };
    link.context = StepContext {
        first_run: run.first,
        is_read: run.workflow.is_result_read(link.index),
        failed_steps: None,
        version: version::of(state, &run.workflow, link.index, inherited),
        workspace: None,
        code_version: run
            .workflow
            .steps()
            .get(link.index)
            .and_then(|it| state.value_rules(&it.action).version),
    };
    if let JobRole::WorkflowRun(nested) = &mut step.role {
        nested.first =
            Some(parent.first_run().derive(Timestamp::ZERO, &format!("step {}", link.name)));
    }
}

fn role_of(state: &State, run: &Job, step: &Step, part: Option<&Adopted>) -> JobRole {
    if let StepKind::Approval { message, .. } = &step.kind {
        JobRole::Approval(Box::new(Approval { message: message.clone(), ..Approval::default() }))
    } else if let StepKind::Wait { action, days_before, by, .. } = &step.kind {
        let day = Day(run.scheduled_time().day.0.saturating_sub_unsigned(*days_before).max(0));
        let is_own = *action == run.spec.action
            || state.ancestors(run.id).any(|it| it.spec.action == *action);
        let time = run.scheduled_time();
        let period = TimeRange { after: time.previous.unwrap_or(time.at), until: time.at };
        let period = (*by == WaitBy::Period).then_some(period);
        let awaited = AwaitedDay { action: action.clone(), day, is_own, period };
        JobRole::Wait(Box::new(DayWait { awaited, times_out_at: None }))
    } else if step.for_each.is_some() {
        let items = part.into_iter().flat_map(|part| &part.items).take(limits::ITEMS_MAX);
        let items = items.map(Item::if_adoptable).collect();
        JobRole::FanOut(Box::new(FanOut {
            items,
            list: part.and_then(|part| part.list),
            ..FanOut::default()
        }))
    } else {
        state.workflow(&step.action).map_or(JobRole::Process, new_run)
    }
}
