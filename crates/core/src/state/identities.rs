//! The table that gives each identity of an action or schedule its current name.
//!
//! An identity is the first name of its subject, with a number if another subject has that identity already. A rename
//! moves the name to the identity, so nothing on disk changes, and a new holder of the old name starts without a past.
//! Removing a subject and declaring it again is an edit, which keeps the identity.
//!
//! Unfinished jobs have the current name. A job gets its identities when it is stored, and its names when it is read.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::record::{
    ActionId, ActionName, CronKey, Job, OldRule, StoredJob, Subject, SubjectId, SubjectName,
    Workflow,
};
use crate::state::{Filter, State};

/// The identities of the subjects that were renamed. Any other identity has its first name.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Identities {
    /// The identity of each name, and then those of the removed subjects whose history it has adopted.
    by_name: BTreeMap<SubjectName, Vec<SubjectId>>,
    /// The inverse. It never loses a key, so the identity of a name without an entry does not change.
    names: BTreeMap<SubjectId, SubjectName>,
}

/// A [`Filter`] for the jobs in history.
pub struct StoredFilter {
    /// The allowed actions, or `None` for all.
    pub actions: Option<BTreeSet<ActionId>>,
    /// The other conditions.
    pub conditions: Filter,
}

impl Identities {
    pub fn of_action(&self, name: &ActionName) -> ActionId {
        if self.names.is_empty() {
            return ActionId::new(name, 0);
        }
        self.first(&SubjectName::Action(name.clone())).action().clone()
    }

    /// Returns the identity of an action or schedule, and `None` for any other subject.
    pub fn of(&self, subject: &Subject) -> Option<SubjectId> {
        Some(self.first(&self.scoped(subject)?))
    }

    pub(crate) fn len(&self) -> usize {
        self.names.len()
    }

    /// Returns each identity with its name, in an order in which [`Self::insert`] rebuilds them.
    pub(super) fn pairs(&self) -> impl Iterator<Item = (SubjectId, SubjectName)> {
        self.by_name.iter().flat_map(|(name, all)| all.iter().map(|it| (it.clone(), name.clone())))
    }

    pub(super) fn insert(&mut self, id: SubjectId, name: SubjectName) {
        self.by_name.entry(name.clone()).or_default().push(id.clone());
        self.names.insert(id, name);
    }

    /// Moves the identity of `from` to `to`. The history of a removed subject with that name stays apart.
    pub(crate) fn rename(&mut self, from: &Subject, to: &Subject) {
        let Some((from, to)) = self.scoped(from).zip(self.scoped(to)) else { return };
        for id in self.by_name.remove(&to).unwrap_or_default() {
            self.insert(id, to.removed());
        }
        self.append(&from, &to);
    }

    /// Adds the history of a removed subject to that of `to`.
    pub(crate) fn adopt(&mut self, from: &Subject, to: &Subject) {
        let Some((from, to)) = self.scoped(from).zip(self.scoped(to)) else { return };
        self.append(&to, &to);
        self.append(&from, &to);
    }

    fn append(&mut self, from: &SubjectName, to: &SubjectName) {
        for id in self.by_name.remove(from).unwrap_or_else(|| vec![self.unused(from)]) {
            self.insert(id, to.clone());
        }
    }

    fn first(&self, name: &SubjectName) -> SubjectId {
        let first = self.by_name.get(name).and_then(|all| all.first());
        first.cloned().unwrap_or_else(|| self.unused(name))
    }

    fn unused(&self, name: &SubjectName) -> SubjectId {
        let mut all = (0..=self.len()).map(|number| name.id(number));
        all.find(|id| !self.names.contains_key(id)).expect("there are more numbers than entries")
    }

    fn name_of(&self, id: &SubjectId) -> Subject {
        let name = self.names.get(id).cloned().unwrap_or_else(|| {
            let name = id.first_name();
            if self.by_name.contains_key(&name) { name.removed() } else { name }
        });
        match name {
            SubjectName::Action(name) => Subject::Action(name),
            SubjectName::Schedule(action, name) => Subject::Schedule(CronKey {
                action: action_of(&self.name_of(&SubjectId::Action(action))),
                name: (!name.is_empty()).then_some(name),
            }),
        }
    }

    fn scoped(&self, subject: &Subject) -> Option<SubjectName> {
        match subject {
            Subject::Action(name) => Some(SubjectName::Action(name.clone())),
            Subject::Schedule(CronKey { action, name }) => Some(SubjectName::Schedule(
                self.of_action(action),
                name.clone().unwrap_or_default(),
            )),
            Subject::Check(_) | Subject::Condition(_) => None,
        }
    }
}

impl StoredFilter {
    pub fn matches(&self, job: &StoredJob) -> bool {
        self.actions.as_ref().is_none_or(|all| all.contains(job.action()))
            && self.conditions.matches(job)
    }
}

impl State {
    pub const fn identities(&self) -> &Identities {
        &self.identities
    }

    /// Gives each renamed subject its current name as its identity, when the cluster begins to record them.
    pub(crate) fn start_identities(&mut self) {
        let renamed: BTreeSet<_> = self.past_renames().map(|(_, current)| current).collect();
        let mut pairs = Vec::new();
        for name in &renamed {
            let all = std::iter::once(name).chain(self.former_subjects(name));
            pairs.extend(
                all.filter_map(|it| self.identities.of(it).zip(self.identities.scoped(name))),
            );
        }
        for (id, name) in pairs {
            self.identities.insert(id, name);
        }
    }

    /// Returns all identities under which the records of an action or schedule are stored.
    pub fn stored_as(&self, subject: &Subject) -> Vec<SubjectId> {
        let table = &self.identities;
        if self.level.replays(OldRule::NoIdentities) {
            let all = self.former_subjects(subject).chain([subject]);
            return all.filter_map(|it| table.of(it)).collect();
        }
        let Some(name) = table.scoped(subject) else { return Vec::new() };
        table.by_name.get(&name).cloned().unwrap_or_else(|| vec![table.unused(&name)])
    }

    /// Like [`Self::stored_as`], for several actions.
    pub fn actions_stored_as<'a>(
        &self,
        actions: impl IntoIterator<Item = &'a ActionName>,
    ) -> BTreeSet<ActionId> {
        if !self.has_renames() {
            return actions.into_iter().map(|name| ActionId::new(name, 0)).collect();
        }
        let all = actions.into_iter().flat_map(|it| self.stored_as(&Subject::Action(it.clone())));
        all.map(|it| it.action().clone()).collect()
    }

    /// Returns the current name of an identity.
    pub fn name_of(&self, id: &SubjectId) -> Subject {
        let name = self.identities.name_of(id);
        if self.level.replays(OldRule::NoIdentities) {
            return self.renamed_to(&name).cloned().unwrap_or(name);
        }
        name
    }

    /// Like [`Self::name_of`], for an action.
    pub fn name_of_action(&self, id: ActionId) -> ActionName {
        action_of(&self.name_of(&SubjectId::Action(id)))
    }

    /// Returns a finished job as history stores it.
    pub fn job_for_history(&self, mut job: Arc<Job>) -> StoredJob {
        if !self.identities.names.is_empty() {
            replace_actions(&mut job, |name| self.identities.of_action(name).key().into());
        }
        StoredJob::from_record(job)
    }

    /// Returns a job of history with the current names.
    pub fn job_from_history(&self, stored: StoredJob) -> Arc<Job> {
        let mut job = stored.job;
        if self.has_renames() {
            replace_actions(&mut job, |key| self.name_of_action(ActionId::from_key(key)));
        }
        job
    }

    /// Returns the filter that selects the same jobs in history.
    pub fn filter_for_history(&self, mut filter: Filter) -> StoredFilter {
        let actions = match (filter.action.take(), filter.actions.take()) {
            (Some(one), Some(all)) => Some(self.actions_stored_as(all.get(&one))),
            (Some(one), None) => Some(self.actions_stored_as([&one])),
            (None, all) => all.map(|all| self.actions_stored_as(&*all)),
        };
        StoredFilter { actions, conditions: filter }
    }

    fn has_renames(&self) -> bool {
        !self.identities.names.is_empty() || !self.former_names.is_empty()
    }
}

/// Replaces the action of a job, and those of its steps.
fn replace_actions(job: &mut Arc<Job>, replace: impl Fn(&ActionName) -> ActionName) {
    let changed = |name: &ActionName| Some(replace(name)).filter(|new| new != name);
    if let Some(action) = changed(&job.spec.action) {
        Arc::make_mut(job).spec.action = action;
    }
    // Longer names can take a graph over its size limit, and its record would then be unreadable.
    let graph = job.workflow_run().and_then(|run| run.workflow.renamed(changed));
    if let Some(graph) = graph.filter(|graph| Workflow::new(graph.steps().to_vec()).is_ok()) {
        Arc::make_mut(job).workflow_run_mut().workflow = Arc::new(graph);
    }
}

fn action_of(subject: &Subject) -> ActionName {
    subject.action().unwrap_or_default().into()
}
