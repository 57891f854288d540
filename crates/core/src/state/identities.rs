//! The identities under which history, statistics and revisions know actions and schedules.
//!
//! An identity is the first name of its subject, with a number if another subject has that identity already. A rename
//! moves the name to the identity, so nothing on disk changes, and a new holder of the old name starts without a past.
//! Removing a subject and declaring it again is an edit, which keeps the identity.
//!
//! Unfinished jobs have the current name. A job gets its identities when it is stored, and its names when it is read.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::record::{ActionName, CronKey, Job, OldRule, Subject, Workflow};
use crate::state::{Filter, State};

/// Separates a name from its number. A declared name has no control characters.
const SEPARATOR: char = '\u{1f}';

/// The identities of the subjects that were renamed. That of a schedule has the identity of its action, and so has its name.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Identities {
    /// The identity of each name, and then the names under which releases without identities have stored its records.
    by_name: BTreeMap<Subject, Vec<Subject>>,
    /// The inverse. It never loses a key, so the identity of a name without an entry does not change.
    names: BTreeMap<Subject, Subject>,
}

impl Identities {
    /// Returns the identity of an action.
    pub fn of_action(&self, name: &ActionName) -> ActionName {
        if self.names.is_empty() {
            return name.clone();
        }
        action_of(&self.first(&Subject::Action(name.clone())))
    }

    /// Returns the identity of an action or schedule.
    pub fn of(&self, subject: &Subject) -> Subject {
        self.first(&self.within_action(subject))
    }

    pub(crate) fn len(&self) -> usize {
        self.names.len()
    }

    /// Returns each identity with its name, in an order in which [`Self::insert`] rebuilds them.
    pub(super) fn pairs(&self) -> impl Iterator<Item = (Subject, Subject)> {
        self.by_name.iter().flat_map(|(name, all)| all.iter().map(|it| (it.clone(), name.clone())))
    }

    pub(super) fn insert(&mut self, identity: Subject, name: Subject) {
        self.by_name.entry(name.clone()).or_default().push(identity.clone());
        self.names.insert(identity, name);
    }

    /// Moves the identity of `from` to `to`. The history of a removed subject with that name stays apart.
    pub(crate) fn rename(&mut self, from: &Subject, to: &Subject) {
        let name = self.within_action(to);
        for identity in self.by_name.remove(&name).unwrap_or_default() {
            self.insert(identity, removed(&name));
        }
        self.append(&self.within_action(from), &name);
    }

    /// Adds the history of a removed subject to that of `to`.
    pub(crate) fn adopt(&mut self, from: &Subject, to: &Subject) {
        let name = self.within_action(to);
        self.append(&name, &name);
        self.append(&self.within_action(from), &name);
    }

    fn append(&mut self, from: &Subject, to: &Subject) {
        for identity in self.by_name.remove(from).unwrap_or_else(|| vec![self.unused(from)]) {
            self.insert(identity, to.clone());
        }
    }

    fn first(&self, name: &Subject) -> Subject {
        self.by_name
            .get(name)
            .and_then(|all| all.first())
            .cloned()
            .unwrap_or_else(|| self.unused(name))
    }

    fn unused(&self, name: &Subject) -> Subject {
        let mut identity = name.clone();
        let mut number = 0;
        while self.names.contains_key(&identity) {
            number += 1;
            identity = with_name(name, |it| format!("{it}{SEPARATOR}{number}"));
        }
        identity
    }

    fn name_of(&self, identity: &Subject) -> Subject {
        if let Some(name) = self.names.get(identity) {
            return name.clone();
        }
        let name = with_name(identity, |it| it.split(SEPARATOR).next().unwrap_or(it).to_owned());
        if self.by_name.contains_key(&name) { removed(&name) } else { name }
    }

    fn within_action(&self, subject: &Subject) -> Subject {
        let Subject::Schedule(key) = subject else { return subject.clone() };
        Subject::Schedule(CronKey { action: self.of_action(&key.action), name: key.name.clone() })
    }
}

impl State {
    pub const fn identities(&self) -> &Identities {
        &self.identities
    }

    /// Gives each renamed subject its current name as its identity, when the cluster begins to record them.
    pub(crate) fn start_identities(&mut self) {
        let renamed: BTreeSet<_> = self.past_renames().map(|(_, current)| current).collect();
        for name in renamed {
            let former: Vec<_> = self.former_subjects(&name).cloned().collect();
            for identity in std::iter::once(name.clone()).chain(former) {
                self.identities.insert(identity, name.clone());
            }
        }
    }

    /// Returns all keys under which the records of an action or schedule are stored.
    pub fn stored_as(&self, subject: &Subject) -> Vec<Subject> {
        if self.level.replays(OldRule::NoIdentities) {
            return self.former_subjects(subject).chain([subject]).cloned().collect();
        }
        let all = self.identities.by_name.get(&self.identities.within_action(subject));
        all.cloned().unwrap_or_else(|| vec![self.identities.of(subject)])
    }

    /// Like [`Self::stored_as`], for several actions.
    pub fn actions_stored_as(&self, actions: &BTreeSet<ActionName>) -> BTreeSet<ActionName> {
        let all = actions.iter().flat_map(|it| self.stored_as(&Subject::Action(it.clone())));
        all.map(|it| action_of(&it)).collect()
    }

    /// Returns the current name for a key of stored records.
    pub fn name_of_stored(&self, key: &Subject) -> Subject {
        if self.level.replays(OldRule::NoIdentities) {
            return self.renamed_to(key).unwrap_or(key).clone();
        }
        let mut name = self.identities.name_of(key);
        if let Subject::Schedule(cron) = &mut name {
            cron.action = self.name_of_stored_action(&cron.action);
        }
        name
    }

    /// Like [`Self::name_of_stored`], for an action.
    pub fn name_of_stored_action(&self, key: &ActionName) -> ActionName {
        action_of(&self.name_of_stored(&Subject::Action(key.clone())))
    }

    /// Returns a finished job as history stores it.
    pub fn with_identities(&self, job: Arc<Job>) -> Arc<Job> {
        if self.identities.names.is_empty() {
            return job;
        }
        with_actions(job, |name| self.identities.of_action(name))
    }

    /// Undoes [`Self::with_identities`] for a finished job. Call it only once, because a name may be another's identity.
    pub fn with_current_names(&self, job: Arc<Job>) -> Arc<Job> {
        if !self.has_renames() || !job.is_finished() {
            return job;
        }
        with_actions(job, |key| self.name_of_stored_action(key))
    }

    /// Returns the filter for stored jobs that selects the same actions.
    pub fn filter_for_history(&self, mut filter: Filter) -> Filter {
        if !self.has_renames() {
            return filter;
        }
        if let Some(action) = filter.action.take() {
            let is_allowed = filter.actions.as_ref().is_none_or(|all| all.contains(&action));
            filter.actions = Some(Arc::new(is_allowed.then_some(action).into_iter().collect()));
        }
        filter.actions = filter.actions.map(|all| Arc::new(self.actions_stored_as(&all)));
        filter
    }

    fn has_renames(&self) -> bool {
        !self.identities.names.is_empty() || !self.former_names.is_empty()
    }
}

/// Replaces the action of a job, and those of its steps.
fn with_actions(mut job: Arc<Job>, replace: impl Fn(&ActionName) -> ActionName) -> Arc<Job> {
    let changed = |name: &ActionName| Some(replace(name)).filter(|new| new != name);
    if let Some(action) = changed(&job.spec.action) {
        Arc::make_mut(&mut job).spec.action = action;
    }
    // Longer names can take a graph over its size limit, and its record would then be unreadable.
    let graph = job.workflow_run().and_then(|run| run.workflow.renamed(changed));
    if let Some(graph) = graph.filter(|graph| Workflow::new(graph.steps().to_vec()).is_ok()) {
        Arc::make_mut(&mut job).workflow_run_mut().workflow = Arc::new(graph);
    }
    job
}

/// Returns the name for the history of a removed subject, while a renamed one has its name.
fn removed(name: &Subject) -> Subject {
    with_name(name, |it| format!("{it} (removed)"))
}

fn with_name(subject: &Subject, change: impl FnOnce(&str) -> String) -> Subject {
    let Subject::Schedule(key) = subject else {
        return Subject::Action(change(subject.action().unwrap_or_default()).into());
    };
    let name = change(key.name.as_deref().unwrap_or_default());
    Subject::Schedule(CronKey {
        action: key.action.clone(),
        name: (!name.is_empty()).then(|| name.into()),
    })
}

fn action_of(subject: &Subject) -> ActionName {
    subject.action().unwrap_or_default().into()
}
