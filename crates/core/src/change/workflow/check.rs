//! Checks workflows against the other declarations: their actions must exist, their nesting must be bounded, and a run
//! must not hold a limit that its own steps need.

use std::collections::{BTreeMap, BTreeSet};

use crate::change::offer;
use crate::record::{
    ActionName, BUILT_IN_ACTIONS, DeclaredAction, OldRule, Refusal, Rule, RuleKey, SENDER_PREFIX,
    Step, StepError, StepKind, Workflow, limits,
};
use crate::state::State;

/// Checks all workflows after a change of declarations. `number` is the revision of that change, and `removed` has the
/// actions that it removed.
pub(crate) fn declarations(
    state: &State,
    number: u64,
    removed: &BTreeSet<String>,
) -> Result<(), Refusal> {
    let mut visited = Visited::new();
    for action in state.declared.values() {
        let Some(workflow) = &action.offer.workflow else { continue };
        // An action disappears with the last worker that offers it, which must not block unrelated changes.
        let required = if action.number == number { None } else { Some(removed) };
        Walk::new(state, required, &mut visited).measure(&action.name, workflow, 0)?;
    }
    for declared in state.rules() {
        let Rule::Notifier(name, notifier) = &declared.rule else { break };
        if state.workflow(&notifier.action).is_some() {
            let problem = format!("the notifier \"{name}\" cannot send with a workflow");
            return Err(refusal(&notifier.action, StepError::of_workflow(problem)));
        }
    }
    Ok(())
}

/// Checks a new or changed action. It must not become a workflow while it has jobs, which no worker could run afterwards.
pub(crate) fn replacement(state: &State, new: &DeclaredAction) -> Result<(), Refusal> {
    if !state.level.replays(OldRule::UnboundedWorkflows) {
        let mut steps = new.offer.workflow.iter().flat_map(|workflow| workflow.steps());
        steps.try_for_each(check_placeholders).map_err(|error| refusal(&new.name, error))?;
    }
    let was_workflow =
        state.declared.for_jobs(&new.name).is_some_and(|old| old.offer.workflow.is_some());
    if new.offer.workflow.is_some() && !was_workflow && state.index.has_jobs_of(&new.name) {
        let problem = "the action has unfinished jobs that need its command; wait for them or cancel them, and \
                       then give it steps";
        return Err(refusal(&new.name, StepError::of_workflow(problem)));
    }
    Ok(())
}

/// Returns the number of jobs that a submission of this action creates besides its own, which is 0 unless it is a
/// workflow. `ancestors` is the number of jobs above the submitted one.
pub(crate) fn step_count(state: &State, action: &str, ancestors: usize) -> Result<usize, Refusal> {
    let Some(workflow) = state.workflow(action) else { return Ok(0) };
    Walk::new(state, None, &mut Visited::new()).measure(action, workflow, ancestors)
}

fn check_placeholders(step: &Step) -> Result<(), StepError> {
    let most = limits::PLACEHOLDER_FIELDS_MAX;
    match step.templates().find(|(_, template)| template.fields_max() > most) {
        Some((key, _)) => {
            Err(step.error(key, format!("a placeholder can have at most {most} fields")))
        }
        None => Ok(()),
    }
}

fn refusal(workflow: &str, error: StepError) -> Refusal {
    Refusal::BadStep { workflow: workflow.to_owned(), error: Box::new(error) }
}

/// The number of steps of the nested workflows that passed a visit. Thousands of workflows can include the same one.
type Visited<'a> = BTreeMap<Visit<'a>, usize>;

/// A nested workflow, with everything about the enclosing ones that can make its visit fail.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Visit<'a> {
    action: &'a str,
    ancestors: usize,
    requires_all: bool,
    held_limits: Vec<&'a String>,
}

/// A visit to all steps of a workflow, including those of nested workflows.
struct Walk<'a, 'b> {
    state: &'a State,
    /// The actions that must exist if a step has them. `None` means all.
    required: Option<&'a BTreeSet<String>>,
    visited: &'b mut Visited<'a>,
    /// The workflows that enclose the current step, outermost first.
    path: Vec<&'a str>,
    steps: usize,
}

impl<'a, 'b> Walk<'a, 'b> {
    fn new(
        state: &'a State,
        required: Option<&'a BTreeSet<String>>,
        visited: &'b mut Visited<'a>,
    ) -> Self {
        Self { state, required, visited, path: Vec::new(), steps: 0 }
    }

    /// Returns the number of steps. A problem in a nested workflow is reported at the step that includes it.
    fn measure(
        mut self,
        name: &'a str,
        workflow: &'a Workflow,
        ancestors: usize,
    ) -> Result<usize, Refusal> {
        self.path.push(name);
        for step in workflow.steps() {
            let visited = self.visit(workflow, step, ancestors + 1);
            let key =
                if matches!(step.kind, StepKind::Wait { .. }) { "wait_for" } else { "action" };
            visited.map_err(|problem| refusal(name, step.error(key, problem)))?;
        }
        Ok(self.steps)
    }

    fn visit(
        &mut self,
        workflow: &Workflow,
        step: &'a Step,
        ancestors: usize,
    ) -> Result<(), String> {
        self.steps += 1;
        let action = step.action.as_str();
        if self.steps > limits::DESCENDANTS_MAX {
            let most = limits::DESCENDANTS_MAX;
            return Err(format!(
                "a run would have more than {most} steps with its nested workflows"
            ));
        }
        if self.path.contains(&action) && step.kind == StepKind::Action {
            return Err(format!(
                "these workflows contain each other: {} -> {action}",
                self.route()
            ));
        }
        if ancestors + usize::from(step.for_each.is_some()) > limits::GENERATIONS_MAX {
            let (route, most) = (self.route(), limits::GENERATIONS_MAX);
            return Err(format!(
                "the jobs of {route} would be nested more than {most} levels deep"
            ));
        }
        if matches!(step.kind, StepKind::Approval { .. }) {
            return Ok(());
        }
        let action = step.named_action().map_or(action, ActionName::as_str);
        let exists = !action.starts_with(SENDER_PREFIX)
            && offer::action_is_known(self.state, action).is_ok();
        if !exists && self.required.is_none_or(|names| names.contains(action)) {
            return Err(format!("the action {action:?} is not declared, and no worker offers it"));
        }
        if let StepKind::Wait { days_before, .. } = step.kind {
            return self.check_wait(action, days_before);
        }
        self.check_shared_limits(action)?;
        let gathers = step.parameters.values().any(|value| workflow.gathered_by(value).is_some());
        if gathers && action != "noop" && BUILT_IN_ACTIONS.contains(&action) {
            return Err(format!(
                "gathered results are a file, which the built-in action \"{action}\" cannot read; use a command"
            ));
        }
        let Some(nested) = self.state.workflow(action) else { return Ok(()) };
        if step.kind == StepKind::Command {
            return Err(format!("its command needs the name \"{action}\", which a workflow has"));
        }
        if step.for_each.is_some() || !step.skip_exit_codes.is_empty() {
            return Err(format!(
                "`for_each` and `skip_exit_codes` do not apply to the workflow \"{action}\""
            ));
        }
        if gathers {
            return Err(format!(
                "gathered results are a file on one worker, so the workflow \"{action}\" cannot take them"
            ));
        }
        self.visit_nested(action, nested, ancestors)
    }

    fn visit_nested(
        &mut self,
        action: &'a str,
        nested: &'a Workflow,
        ancestors: usize,
    ) -> Result<(), String> {
        let held_limits = self.path.iter().flat_map(|run| self.shared_limits(run)).collect();
        let visit = Visit { action, ancestors, requires_all: self.required.is_none(), held_limits };
        let before = self.steps;
        let known = self.visited.get(&visit).map(|steps| before + steps);
        if let Some(steps) = known.filter(|steps| *steps <= limits::DESCENDANTS_MAX) {
            self.steps = steps;
            return Ok(());
        }
        self.path.push(action);
        nested.steps().iter().try_for_each(|step| self.visit(nested, step, ancestors + 1))?;
        self.path.pop();
        self.visited.insert(visit, self.steps - before);
        Ok(())
    }

    fn check_wait(&self, action: &str, days_before: u32) -> Result<(), String> {
        if !self.path.contains(&action) {
            self.check_shared_limits(action)
        } else if days_before == 0 {
            Err("it would wait for its own run; add offset = \"-1d\" to wait for the day before"
                .to_owned())
        } else {
            Ok(())
        }
    }

    fn check_shared_limits(&self, action: &str) -> Result<(), String> {
        for limit in self.shared_limits(action) {
            let is_holder = |run: &&&str| self.shared_limits(run).any(|held| held == limit);
            if let Some(run) = self.path.iter().find(is_holder) {
                return Err(format!(
                    "\"{run}\" and its step's action \"{action}\" both use the limit \"{limit}\", so the step could \
                     wait for its own run; remove the limit from one of them"
                ));
            }
        }
        Ok(())
    }

    fn shared_limits(&self, action: &str) -> impl Iterator<Item = &'a String> + use<'a> {
        let rule = self.state.rule(&RuleKey::Limits(action.into())).map(|declared| &declared.rule);
        let uses = if let Some(Rule::Limits(_, limits)) = rule { Some(&limits.uses) } else { None };
        uses.into_iter().flatten()
    }

    fn route(&self) -> String {
        self.path.join(" -> ")
    }
}
