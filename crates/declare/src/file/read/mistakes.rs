//! Refuses valid declarations whose jobs could only fail or do the wrong thing.

use std::collections::BTreeSet;

use stint_core::{ActionName, Rule, ScheduledTime, Step, StepKind};

use super::Reader;
use crate::Action;
use crate::error::KeyError;

impl Reader {
    /// Lets an action that declares parameters accept only those, so that a misspelled one is not replaced by its default.
    /// A notification brings its own, and the code of an application decides for itself.
    pub(super) fn close_parameters(&mut self) {
        for rule in self.rules.values() {
            if let Rule::Notifier(_, notifier) = rule {
                self.closed_by_default.remove(&notifier.action);
            }
        }
        for name in &self.closed_by_default {
            if let Some((action, _)) = self.actions.get_mut(name) {
                action.declarations.is_closed = !action.application.describes;
            }
        }
    }

    pub(super) fn check_mistakes(&mut self) {
        let all = || self.actions.values().flat_map(|(action, _)| action.steps());
        let are_steps: BTreeSet<_> =
            all().filter(|it| !it.only_waits()).map(|it| &it.action).collect();
        let with_workspace = self.workflows_with_workspace();
        let mut errors = Vec::new();
        for (name, (action, (source, place))) in &self.actions {
            let of_steps = action.steps().iter().filter_map(|step| {
                Some(format!(
                    ".steps.{}: {}",
                    step.name,
                    self.mistake_in(action, step, with_workspace.contains(name))?
                ))
            });
            let own = (!are_steps.contains(name) && reads_workspace(action)).then(|| {
                ": only the steps of a workflow with `workspace = true` have STINT_WORKSPACE. If one in another file \
                 runs this action, write ${STINT_WORKSPACE:?}".to_owned()
            });
            let error = |what| (*source, KeyError::new(place, &format!("actions.{name}{what}")));
            errors.extend(
                of_steps.chain(own).chain(self.mistake_in_trigger(name, action)).map(error),
            );
        }
        self.errors.extend(errors);
    }

    /// Describes a required parameter that no webhook brings.
    fn mistake_in_trigger(&self, name: &str, action: &Action) -> Option<String> {
        action.trigger.as_ref()?;
        let config = self.action_configs.get(name).map(|(parameters, _)| parameters);
        let (missing, _) =
            action.all_declarations().parameters.into_iter().find(|(name, it)| {
                let is_given = ["event", "payload"].contains(&name.as_str())
                    || config.is_some_and(|all| all.contains_key(name));
                it.is_required && !is_given
            })?;
        Some(format!(
            ".trigger: a webhook sets only `payload` and `event`, but the parameter \"{missing}\" is required; \
             give it a default, or read the value from `payload`"
        ))
    }

    /// Returns the workflows that have a workspace, or are nested in one that has.
    fn workflows_with_workspace(&self) -> BTreeSet<&ActionName> {
        let has_own =
            |action: &Action| action.workflow.as_ref().is_some_and(|it| it.has_workspace());
        let mut left: Vec<_> =
            self.actions.iter().filter(|(_, (it, _))| has_own(it)).map(|(name, _)| name).collect();
        let mut found = BTreeSet::new();
        while let Some(name) = left.pop() {
            if let Some((action, _)) = self.actions.get(name)
                && found.insert(name)
            {
                left.extend(
                    action
                        .steps()
                        .iter()
                        .filter(|it| it.kind == StepKind::Action)
                        .map(|it| &it.action),
                );
            }
        }
        found
    }

    fn mistake_in(&self, workflow: &Action, step: &Step, has_workspace: bool) -> Option<String> {
        if let Some(problem) = step.for_each.as_ref().and_then(|it| it.items.list_problem()) {
            return Some(format!("`for_each` {problem}; write a list like '[\"a\", \"b\"]'"));
        }
        let action_of = |step: &Step| {
            let runs = matches!(step.kind, StepKind::Command | StepKind::Action);
            self.actions.get(&step.action).filter(|_| runs).map(|(action, _)| action)
        };
        let read: BTreeSet<_> =
            step.templates().flat_map(|(_, template)| template.results()).collect();
        let mut sources = workflow.steps().iter().filter(|it| read.contains(it.name.as_str()));
        if let Some(Step { name, .. }) =
            sources.find(|it| action_of(it).is_some_and(|it| it.workflow.is_some()))
        {
            return Some(format!(
                "\"{name}\" is a nested workflow, which has no result; pass the value in a file"
            ));
        }
        let unescaped = step.templates().filter(|(_, it)| !it.text().contains("{{scheduled:"));
        if unescaped
            .flat_map(|(_, it)| it.literals())
            .any(|text| text.contains(ScheduledTime::PLACEHOLDER_PREFIX))
        {
            let what = "a scheduled time has an invalid offset or format; write it like {scheduled:date-1d|%Y/%m/%d}, or \
                        double its braces for the literal text";
            return Some(what.to_owned());
        }
        let action = action_of(step).filter(|_| !has_workspace)?;
        let what = if action.dir_in_workspace().is_some() {
            "`working_dir` names the workspace; add `workspace = true` to the workflow"
        } else if reads_workspace(action) {
            "STINT_WORKSPACE is not set; add `workspace = true` to the workflow, or give it a default, as in \
             ${STINT_WORKSPACE:-/tmp}"
        } else {
            return None;
        };
        Some(what.to_owned())
    }
}

/// Checks whether a script uses the workspace without a default or a check, so that `$STINT_WORKSPACE/*` would be `/*`.
fn reads_workspace(action: &Action) -> bool {
    // The elements have doubled braces.
    let is_used =
        |text: &String| text.contains("$STINT_WORKSPACE") || text.contains("${{STINT_WORKSPACE}}");
    action.command.elements().iter().any(is_used)
}
