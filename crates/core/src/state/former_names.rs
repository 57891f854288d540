//! Remembers the former names of actions and schedules, for submissions under an alias and for undoing a rename.
//!
//! A name that is used again is no longer a former one. History has `identities.rs` instead, which begins with these names.

use std::collections::BTreeMap;

use crate::record::{
    ActionName, BUILT_IN_ACTIONS, Event, Rule, RuleKey, StepKind, Subject, limits,
};
use crate::state::State;

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct FormerNames {
    /// The former names of each subject that has any, oldest first.
    by_current: BTreeMap<Subject, Vec<Subject>>,
    by_former: BTreeMap<Subject, Subject>,
}

impl FormerNames {
    pub(super) fn is_empty(&self) -> bool {
        self.by_former.is_empty()
    }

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
    pub(super) fn former_subjects<'a>(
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

    /// Checks whether new jobs can have this action name.
    pub(crate) fn is_name_in_use(&self, name: &str) -> bool {
        BUILT_IN_ACTIONS.contains(&name)
            || self.offers(name)
            || self.is_leaving(name)
            || self.owner_of_step(name).is_some()
    }

    /// Returns the workflow if the name is that of a step's own command, of an approval or of a `wait_for` step.
    pub fn owner_of_step<'a>(&self, name: &'a str) -> Option<&'a str> {
        let (workflow, _) = name.rsplit_once('.')?;
        let mut steps = self.workflow(workflow)?.steps().iter();
        steps.any(|step| step.kind != StepKind::Action && step.action == name).then_some(workflow)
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
