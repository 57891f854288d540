//! Stores the declared actions, and determines which workers run them.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::record::{
    ActionName, ActionOffer, CronId, DeclaredAction, Event, OldRule, SetName, Worker, bounds,
    limits,
};
use crate::state::State;
use crate::state::queue::keys_after;

/// The declared actions. Idle ones cost only memory, because no command iterates over all of them.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Declared {
    by_name: BTreeMap<ActionName, Arc<DeclaredAction>>,
    /// Removed actions that still have unfinished jobs, or that a retained notifier sends with. Clients cannot
    /// submit jobs to them.
    leaving: BTreeMap<ActionName, Arc<DeclaredAction>>,
    bytes: u64,
}

/// The declared and the leaving action of one name. At most one of them is set.
pub(crate) type Entries = (Option<Arc<DeclaredAction>>, Option<Arc<DeclaredAction>>);

impl Declared {
    pub(crate) fn from_parts(
        declared: Vec<Arc<DeclaredAction>>,
        leaving: Vec<Arc<DeclaredAction>>,
    ) -> Self {
        let bytes = declared.iter().chain(&leaving).map(|action| bytes_of(action)).sum();
        let named = |actions: Vec<Arc<DeclaredAction>>| {
            actions.into_iter().map(|action| (action.name.clone(), action)).collect()
        };
        Self { by_name: named(declared), leaving: named(leaving), bytes }
    }

    pub(crate) fn get(&self, name: &str) -> Option<&Arc<DeclaredAction>> {
        self.by_name.get(name)
    }

    /// Returns the definition that jobs of this action run, even if the action has been removed.
    pub(crate) fn for_jobs(&self, name: &str) -> Option<&Arc<DeclaredAction>> {
        self.by_name.get(name).or_else(|| self.leaving.get(name))
    }

    pub(crate) fn values(&self) -> impl ExactSizeIterator<Item = &Arc<DeclaredAction>> {
        self.by_name.values()
    }

    /// Returns up to `max` action names that sort after `after`.
    pub(crate) fn keys_after(&self, after: &str, max: usize) -> impl Iterator<Item = &str> {
        keys_after(&self.by_name, after, max)
    }

    pub(crate) fn leaving(&self) -> impl ExactSizeIterator<Item = &Arc<DeclaredAction>> {
        self.leaving.values()
    }

    /// Returns the number of actions, including leaving ones.
    pub(crate) fn len(&self) -> usize {
        self.by_name.len() + self.leaving.len()
    }

    /// Returns the total size of the actions' strings.
    pub(crate) const fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Adds an action, replacing any declared or leaving action of the same name.
    pub(crate) fn put(&mut self, action: Arc<DeclaredAction>) {
        self.forget(&action.name);
        if let Some(previous) = self.by_name.remove(&action.name) {
            self.bytes = self.bytes.saturating_sub(bytes_of(&previous));
        }
        self.bytes = self.bytes.saturating_add(bytes_of(&action));
        self.by_name.insert(action.name.clone(), action);
    }

    /// Removes an action, or marks it as leaving if it has jobs. Returns whether it was declared.
    pub(crate) fn remove(&mut self, name: &str, has_jobs: bool) -> bool {
        let Some(action) = self.by_name.remove(name) else { return false };
        if has_jobs {
            self.leaving.insert(name.into(), action);
        } else {
            self.bytes = self.bytes.saturating_sub(bytes_of(&action));
        }
        true
    }

    /// Returns the entries for this name, for [`Self::restore`].
    pub(crate) fn entries(&self, name: &str) -> Entries {
        (self.by_name.get(name).cloned(), self.leaving.get(name).cloned())
    }

    /// Restores the entries for this name.
    pub(crate) fn restore(&mut self, name: &str, (declared, leaving): Entries) {
        self.remove(name, false);
        self.forget(name);
        let all = declared.iter().chain(&leaving);
        self.bytes += all.map(|action| bytes_of(action)).sum::<u64>();
        self.by_name.extend(declared.map(|action| (name.into(), action)));
        self.leaving.extend(leaving.map(|action| (name.into(), action)));
    }

    fn forget(&mut self, name: &str) {
        if let Some(action) = self.leaving.remove(name) {
            self.bytes = self.bytes.saturating_sub(bytes_of(&action));
        }
    }

    /// Checks that the keys and the byte count match the actions, and that none is both declared and leaving.
    pub(crate) fn is_consistent(&self) -> bool {
        let all = || self.by_name.iter().chain(&self.leaving);
        all().all(|(name, action)| *name == action.name)
            && !self.leaving.keys().any(|name| self.by_name.contains_key(name))
            && all().map(|(_, action)| bytes_of(action)).sum::<u64>() == self.bytes
            && self.bytes <= limits::DECLARED_BYTES_MAX
    }
}

/// Returns the total size of an action's strings.
pub(crate) fn bytes_of(action: &DeclaredAction) -> u64 {
    let DeclaredAction { name, set, team: _, number: _, definition, offer } = action;
    let texts = name.len() + set.len() + definition.len() + bounds::bytes_of(offer);
    u64::try_from(texts).unwrap_or(u64::MAX)
}

impl State {
    /// Returns the number of changes to actions, crons, action configs, calendars and rules, from any source.
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// Returns the revision that a worker must reach to know all declared actions, or 0 if none was ever
    /// declared.
    pub fn declared_number(&self) -> u64 {
        self.declared_number
    }

    /// Returns the sets that have a revision.
    pub fn revised_sets(&self) -> impl Iterator<Item = &SetName> {
        self.last_revisions.keys()
    }

    /// Returns the number of a set's last revision, or 0 if it has none.
    pub fn revision_of_set(&self, set: &str) -> u64 {
        self.last_revisions.get(set).map_or(0, |last| last.number)
    }

    /// Returns the revision that a job of this action runs if it starts now, or 0 if no set declares the action.
    pub(crate) fn revision_of_action(&self, action: &str) -> u64 {
        self.declared.get(action).map_or(0, |action| self.revision_of_set(&action.set))
    }

    pub fn declared_action(&self, name: &str) -> Option<&Arc<DeclaredAction>> {
        self.declared.get(name)
    }

    /// Returns the declaration that the jobs of an action run, even if the action has been removed.
    pub fn declared_or_leaving(&self, name: &str) -> Option<&Arc<DeclaredAction>> {
        self.declared.for_jobs(name)
    }

    /// Returns all declared actions, sorted by name.
    pub fn declared_actions(&self) -> impl ExactSizeIterator<Item = &Arc<DeclaredAction>> {
        self.declared.values()
    }

    /// Returns the removed actions that still have unfinished jobs.
    pub fn leaving_actions(&self) -> impl ExactSizeIterator<Item = &Arc<DeclaredAction>> {
        self.declared.leaving()
    }

    /// Returns the offer under which a worker would run an action, or `None` if it does not run it. An action
    /// in the worker's own configuration overrides a declared one.
    pub fn offer_by<'a>(&'a self, worker: &'a Worker, action: &str) -> Option<&'a ActionOffer> {
        let offer = worker.actions.get(action).or_else(|| self.declared_offer_by(worker, action));
        offer.filter(|_| self.team_allows(worker, action))
    }

    /// Checks whether the worker offers the action, matches its `where` and is able to run it.
    pub fn may_run(&self, worker: &Worker, action: &str) -> bool {
        self.offer_by(worker, action).is_some_and(|offer| offer.allows(worker))
            && worker.obstacle_to(action).is_none()
    }

    /// Like [`Self::offer_by`], but considers only declared actions.
    pub(crate) fn declared_offer_by(&self, worker: &Worker, action: &str) -> Option<&ActionOffer> {
        let looked = worker.declared.as_ref()?;
        let action = self.declared.for_jobs(action)?;
        (action.offer.workflow.is_none() && looked.accepts(action)).then_some(&action.offer)
    }

    /// Increments the revision if the events changed a declaration, and drops removed actions whose last job
    /// finished.
    pub(crate) fn update_revision(&mut self, events: &[Event]) {
        let is_counted = |event: &Event| {
            let is_new = matches!(event, Event::ActionsDeclared { .. });
            is_new
                || !self.level.replays(OldRule::UncountedRevisions) && event.changes_declarations()
        };
        self.revision += u64::from(events.iter().any(is_counted));
        for event in events {
            if let Event::Ended(job) = event
                && !self.declared.leaving.is_empty()
            {
                self.forget_action_if_unused(&job.spec.action);
            }
        }
    }

    /// Returns whether the action has unfinished jobs, or a retained notifier may still create some.
    pub(crate) fn is_action_in_use(&self, action: &str) -> bool {
        self.index.has_jobs_of(action) || self.retained.sends_with(action)
    }

    /// Drops the definition of a removed action that is no longer in use.
    pub(crate) fn forget_action_if_unused(&mut self, action: &str) {
        if self.is_leaving(action) && !self.is_action_in_use(action) {
            self.declared.forget(action);
        }
    }

    /// Counts the unfinished jobs of each action, and, with the cron's id, those of each of its crons.
    pub fn unfinished_jobs(&self) -> impl Iterator<Item = (&str, Option<CronId>, usize)> {
        self.index.actions().flat_map(|action| {
            let all = self.count_by_status_of(action).map(|(_, count)| count).sum();
            let of_crons = self.index.of_crons(action).map(|(cron, jobs)| (Some(cron), jobs.len()));
            of_crons.chain([(None, all)]).map(|(cron, jobs)| (action.as_str(), cron, jobs))
        })
    }
}
