//! Stores the health of all actions, schedules and checks, indexed by alarm deadline.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::record::{ActionName, CronKey, Health, JobId, Subject, Timestamp};
use crate::state::State;

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Healths {
    by_subject: BTreeMap<Subject, Arc<Health>>,
    index: Index,
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
struct Index {
    due: BTreeSet<(Timestamp, Subject)>,
    troubled: BTreeSet<Subject>,
    /// The failing subjects, by the first job of the retry chain that failed last.
    by_chain: BTreeSet<(JobId, Subject)>,
}

impl Healths {
    /// Inserts the record of a subject that does not have one yet.
    pub(crate) fn put(&mut self, health: Arc<Health>) {
        self.index.insert(&health);
        self.by_subject.insert(health.subject.clone(), health);
    }

    pub(crate) fn remove(&mut self, subject: &Subject) {
        if let Some(health) = self.by_subject.remove(subject) {
            self.index.remove(&health);
        }
    }

    /// Updates a subject's record, creating it if necessary.
    pub(crate) fn change<T>(&mut self, subject: &Subject, f: impl FnOnce(&mut Health) -> T) -> T {
        let Some(health) = self.by_subject.get_mut(subject) else {
            self.put(Arc::new(Health::new(subject.clone())));
            return self.change(subject, f);
        };
        self.index.remove(health);
        let result = f(Arc::make_mut(health));
        self.index.insert(health);
        result
    }

    pub(crate) fn first_due(&self) -> Option<&(Timestamp, Subject)> {
        self.index.due.first()
    }

    /// Returns the subject that is failing because of the retry chain that starts with `first`.
    pub(crate) fn failing_subject(&self, first: JobId) -> Option<&Subject> {
        let (line, subject) =
            self.index.by_chain.range((first, Subject::Action(ActionName::default()))..).next()?;
        (*line == first).then_some(subject)
    }
}

impl Index {
    fn insert(&mut self, health: &Health) {
        let subject = || health.subject.clone();
        self.due.extend(health.due().map(|due| (due, subject())));
        self.troubled.extend(health.is_troubled().then(subject));
        self.by_chain.extend(chain_start(health).map(|line| (line, subject())));
    }

    fn remove(&mut self, health: &Health) {
        if let Some(due) = health.due() {
            self.due.remove(&(due, health.subject.clone()));
        }
        if let Some(line) = chain_start(health) {
            self.by_chain.remove(&(line, health.subject.clone()));
        }
        self.troubled.remove(&health.subject);
    }
}

fn chain_start(health: &Health) -> Option<JobId> {
    health.failing?.line
}

impl State {
    /// Returns the titles of the open conditions of the cluster.
    pub fn conditions(&self) -> impl Iterator<Item = &str> {
        let from = self.healths.by_subject.range(Subject::Condition(String::new())..);
        from.filter_map(|(subject, _)| {
            if let Subject::Condition(title) = subject { Some(title.as_str()) } else { None }
        })
    }

    /// Returns a subject's health, or `None` if it has never run and has no `expect_every`.
    pub fn health(&self, subject: &Subject) -> Option<&Arc<Health>> {
        self.healths.by_subject.get(subject)
    }

    /// Returns the health of all subjects: actions, then schedules, then checks.
    pub fn healths(&self) -> impl ExactSizeIterator<Item = &Arc<Health>> {
        self.healths.by_subject.values()
    }

    /// Returns the subjects that are failing, missing or slow, without visiting the healthy ones.
    pub fn troubled(&self) -> impl Iterator<Item = &Arc<Health>> {
        self.healths.index.troubled.iter().filter_map(|subject| self.health(subject))
    }

    /// Like [`Self::troubled`], but only for an action and its schedules.
    pub fn troubled_of<'a>(&'a self, action: &'a str) -> impl Iterator<Item = &'a Arc<Health>> {
        let troubled = &self.healths.index.troubled;
        let first = Subject::Schedule(CronKey { action: action.into(), name: None });
        let schedules = troubled.range(first..).take_while(move |it| it.action() == Some(action));
        let own = troubled.get(&Subject::Action(action.into()));
        own.into_iter().chain(schedules).filter_map(|subject| self.health(subject))
    }

    /// Like [`Self::troubled`], but only for checks.
    pub fn troubled_checks(&self) -> impl Iterator<Item = &Arc<Health>> {
        let checks = Subject::Check(String::new())..Subject::Condition(String::new());
        self.healths.index.troubled.range(checks).filter_map(|subject| self.health(subject))
    }

    /// Returns the health of a subject if it is among [`Self::troubled`].
    pub fn troubled_health(&self, subject: &Subject) -> Option<&Arc<Health>> {
        self.health(subject).filter(|_| self.healths.index.troubled.contains(subject))
    }
}
