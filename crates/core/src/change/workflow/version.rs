//! Keeps the parameters of a step in line with its command, when both are changed during a run.
//!
//! A run keeps its graph, but a job always runs the current command. So a step whose command has changed also takes its
//! current parameters. If the run cannot supply those, or the job already has the old ones, the step fails.

use crate::change::ending;
use crate::record::{
    EndKind, Event, Events, Job, JobId, Parameters, Phrase, Status, Step, StepKind, StepVersion,
    Workflow, digest,
};
use crate::state::State;

/// Returns [`StepVersion::inherited`] for the steps of a run.
pub(super) fn inherited(state: &State, run: &Job) -> u64 {
    let declared =
        state.offer(&run.spec.action).into_iter().flat_map(|it| it.declarations.parameters.keys());
    let config = state.action_configs.get(&run.spec.action).map(|it| &it.parameters);
    let given = config.into_iter().chain(state.cron_of(run).map(|cron| &cron.spec.parameters));
    digest(declared.map(String::as_str).chain(given.flatten().flat_map(Parameters::keys)))
}

/// Returns the version of a step of a declared workflow.
pub(super) fn of(
    state: &State,
    workflow: &Workflow,
    index: usize,
    inherited: u64,
) -> Option<StepVersion> {
    let step = workflow
        .steps()
        .get(index)
        .filter(|it| matches!(it.kind, StepKind::Action | StepKind::Command))?;
    let action = state.declared.get(&step.action).filter(|it| it.offer.workflow.is_none())?;
    let inherited = if step.kind == StepKind::Command { inherited } else { 0 };
    Some(StepVersion {
        action: action.number,
        templates: workflow.templates_digest(index),
        inherited,
    })
}

/// The declaration of a step whose command and parameters have both changed since its job was created.
struct Changed<'a> {
    step: &'a Step,
    version: StepVersion,
    /// Whether the job has all that the step's own templates do not supply.
    has_other_parameters: bool,
}

fn changed<'a>(state: &'a State, job: &Job) -> Option<Changed<'a>> {
    let link = job.step()?;
    let old = link.context.version?;
    let action = state.declared.get(&job.spec.action).filter(|it| it.number != old.action)?;
    let run = state.jobs.get(&link.run)?;
    let workflow = state.workflow(&run.spec.action)?;
    let index = workflow.position(&link.name)?;
    let step = workflow.steps().get(index).filter(|step| step.action == job.spec.action)?;
    let version = of(state, workflow, index, inherited(state, run))?;
    let has = |name: &str| {
        step.parameters.contains_key(name)
            || job.spec.parameters.as_ref().is_some_and(|all| all.contains_key(name))
    };
    let has_other_parameters = version.inherited == old.inherited
        && action
            .offer
            .declarations
            .parameters
            .iter()
            .all(|(name, it)| it.default.is_none() || has(name));
    (!has_other_parameters || version.templates != old.templates).then_some(Changed {
        step,
        version,
        has_other_parameters,
    })
}

/// Returns the step whose parameters fit the command of a blocked job or of a fan-out's next item, and its version.
/// `own` is the step in the graph of the job's run.
pub(super) fn fitting<'a>(
    state: &'a State,
    job: &Job,
    own: &'a Step,
) -> Result<(&'a Step, Option<StepVersion>), Phrase> {
    let Some((link, new)) = job.step().zip(changed(state, job)) else {
        return Ok((own, job.step().and_then(|link| link.context.version)));
    };
    let graph = &state.workflow_run(link.run).ok_or_else(Phrase::step_changed)?.workflow;
    let is_available = |source: &str| {
        graph.position(source).is_some_and(|at| {
            graph.predecessors(link.index).contains(&at)
                && graph.is_result_read(at)
                && graph.steps().get(at).is_some_and(|step| step.for_each.is_none())
        })
    };
    let is_same = |name: &str| own.parameters.get(name) == new.step.parameters.get(name);
    let fits = new.has_other_parameters
        && own.for_each == new.step.for_each
        && job.inputs().all(|(name, _)| is_same(name))
        && new
            .step
            .parameters
            .iter()
            .all(|(name, it)| is_same(name) || it.results().all(is_available));
    if fits { Ok((new.step, Some(new.version))) } else { Err(Phrase::step_changed()) }
}

/// Fails a job that is about to be claimed if its parameters do not fit its command. Returns whether it did.
pub(crate) fn fail_if_changed(state: &mut State, events: &mut Events, id: JobId) -> bool {
    if state.jobs.get(&id).and_then(|job| changed(state, job)).is_none() {
        return false;
    }
    let now = state.now;
    state.change(id, |job| job.set_status(Status::Running, now));
    ending::without_process(
        state,
        events,
        id,
        Some(ending::reason(EndKind::BadInput, Phrase::step_changed())),
    );
    // The claim gets fewer jobs than it could have, so its worker has to try again.
    events.push(Event::LimitFreed);
    true
}
