//! Remembers the former names of actions and schedules.
//!
//! A rename does not rewrite history or statistics, whose size has no useful bound. Readers look under the former names
//! as well, and give the jobs that they find their current name. A name that is used again is no longer a former one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::record::{
    ActionName, BUILT_IN_ACTIONS, Event, Job, Rule, RuleKey, StepKind, Subject, limits,
};
use crate::state::{Filter, State};

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct FormerNames {
    /// The former names of each subject that has any, oldest first.
    by_current: BTreeMap<Subject, Vec<Subject>>,
    by_former: BTreeMap<Subject, Subject>,
}

impl FormerNames {
    /// Returns each former name with the current one, in an order in which [`Self::add`] rebuilds them.
    pub(super) fn pairs(&self) -> impl Iterator<Item = (Subject, Subject)> {
        self.by_current
            .iter()
            .flat_map(|(current, all)| all.iter().map(|former| (former.clone(), current.clone())))
    }

    /// Records a rename. The former names of `from` become those of `to`.
    pub(crate) fn add(&mut self, from: Subject, to: Subject) {
        self.release(&to);
        self.release(&from);
        let mut all = self.take(&to);
        all.extend(self.take(&from));
        all.push(from);
        all.drain(..all.len().saturating_sub(limits::FORMER_NAMES_MAX));
        self.by_former.extend(all.iter().map(|former| (former.clone(), to.clone())));
        self.by_current.insert(to, all);
    }

    /// Removes and returns the former names of a subject.
    fn take(&mut self, current: &Subject) -> Vec<Subject> {
        let all = self.by_current.remove(current).unwrap_or_default();
        for former in &all {
            self.by_former.remove(former);
        }
        all
    }

    /// Removes one former name.
    fn release(&mut self, former: &Subject) {
        let Some(current) = self.by_former.remove(former) else { return };
        let mut all = self.by_current.remove(&current).unwrap_or_default();
        all.retain(|name| name != former);
        if !all.is_empty() {
            self.by_current.insert(current, all);
        }
    }
}

impl State {
    /// Returns all former names of actions and schedules, each with the current one.
    pub fn past_renames(&self) -> impl Iterator<Item = (Subject, Subject)> {
        self.former_names.pairs()
    }

    /// Returns the action or schedule that had this name before a rename.
    pub fn renamed_to(&self, former: &Subject) -> Option<&Subject> {
        let current = self.former_names.by_former.get(former)?;
        // A worker can offer the name without any declaration.
        let is_in_use = matches!(former, Subject::Action(name) if self.is_name_in_use(name));
        (!is_in_use).then_some(current)
    }

    /// Returns the former names of an action or schedule, oldest first.
    pub fn former_subjects<'a>(
        &'a self,
        current: &Subject,
    ) -> impl Iterator<Item = &'a Subject> + use<'a> {
        let all = self.former_names.by_current.get(current).into_iter().flatten();
        all.filter(|former| self.renamed_to(former).is_some())
    }

    /// Returns the former names of an action, oldest first.
    pub fn former_names<'a>(
        &'a self,
        action: &ActionName,
    ) -> impl Iterator<Item = &'a ActionName> + use<'a> {
        self.former_subjects(&Subject::Action(action.clone())).filter_map(action_name)
    }

    /// Returns the current name of an action that was renamed.
    pub fn new_name_of(&self, former: &str) -> Option<&ActionName> {
        if self.former_names.by_former.is_empty() {
            return None;
        }
        action_name(self.renamed_to(&Subject::Action(former.into()))?)
    }

    /// Returns the action that clients may submit under this name, because of its `renamed_from`.
    pub fn action_with_alias(&self, alias: &str) -> Option<&ActionName> {
        let action = self.new_name_of(alias)?;
        let declared = self.rule(&RuleKey::RenamedFrom(Subject::Action(action.clone())))?;
        matches!(&declared.rule, Rule::RenamedFrom(_, name) if name == alias).then_some(action)
    }

    /// Replaces a submitted name with [`Self::action_with_alias`], if there is one.
    pub fn resolve_alias(&self, name: &mut ActionName) {
        if let Some(action) = self.action_with_alias(name) {
            name.clone_from(action);
        }
    }

    /// Gives a finished job and its steps the names that their actions have now.
    pub fn with_current_names(&self, mut job: Arc<Job>) -> Arc<Job> {
        if self.former_names.by_former.is_empty() || !job.is_finished() {
            return job;
        }
        if let Some(name) = self.new_name_of(&job.spec.action) {
            Arc::make_mut(&mut job).spec.action.clone_from(name);
        }
        if let Some(graph) =
            job.workflow_run().and_then(|run| run.workflow.renamed(|name| self.new_name_of(name)))
        {
            Arc::make_mut(&mut job).workflow_run_mut().workflow = Arc::new(graph);
        }
        job
    }

    /// Returns these actions with their former names.
    pub fn with_former_names(&self, actions: &BTreeSet<ActionName>) -> BTreeSet<ActionName> {
        actions
            .iter()
            .flat_map(|action| self.former_names(action))
            .chain(actions)
            .cloned()
            .collect()
    }

    /// Extends a filter to the jobs that its actions finished under their former names.
    pub fn include_former_names(&self, filter: &mut Filter) {
        if self.former_names.by_former.is_empty() {
            return;
        }
        if let Some(action) =
            filter.action.take_if(|action| self.former_names(action).next().is_some())
        {
            let is_allowed = filter.actions.as_ref().is_none_or(|all| all.contains(&action));
            filter.actions = Some(Arc::new(is_allowed.then_some(action).into_iter().collect()));
        }
        if let Some(all) = &mut filter.actions {
            *all = Arc::new(self.with_former_names(all));
        }
    }

    /// Checks whether new jobs can have this action name.
    pub(crate) fn is_name_in_use(&self, name: &str) -> bool {
        BUILT_IN_ACTIONS.contains(&name)
            || self.offers(name)
            || self.is_leaving(name)
            || self.is_name_of_step(name)
    }

    /// Checks whether the name is that of a step's own command, of an approval or of a `wait_for` step.
    pub(crate) fn is_name_of_step(&self, name: &str) -> bool {
        let workflow = name.rsplit_once('.').and_then(|(workflow, _)| self.workflow(workflow));
        workflow.is_some_and(|it| {
            it.steps().iter().any(|step| step.kind != StepKind::Action && step.action == name)
        })
    }

    /// Drops the former names that these events have put to use again, or whose subject they have removed.
    pub(crate) fn update_former_names(&mut self, events: &[Event]) {
        let names = &mut self.former_names;
        if names.by_former.is_empty() {
            return;
        }
        let mut changed = Vec::new();
        for event in events {
            if let Event::CronChanged(cron) | Event::CronDeleted(cron) = event {
                changed
                    .push((Subject::Schedule(cron.key()), self.crons.get(&cron.key()).is_some()));
            } else if let Event::ActionsDeclared { .. } = event {
                let former = names.by_former.keys().map_while(action_name);
                let all = former.chain(names.by_current.keys().map_while(action_name));
                changed.extend(all.map(|name| {
                    (Subject::Action(name.clone()), self.declared.get(name).is_some())
                }));
            }
        }
        for (subject, exists) in changed {
            if exists {
                names.release(&subject);
            } else {
                names.take(&subject);
            }
        }
    }
}

fn action_name(subject: &Subject) -> Option<&ActionName> {
    if let Subject::Action(name) = subject { Some(name) } else { None }
}
