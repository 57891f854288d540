//! The declared actions, and which worker runs them.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::record::{ActionOffer, CronId, DeclaredAction, Event, Level, Worker, bounds, limits};
use crate::state::State;
use crate::state::queue::behind;

/// An idle declared action costs nothing but its memory: nothing walks over all of them.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Declared {
    by_name: BTreeMap<String, Arc<DeclaredAction>>,
    /// Removed actions that still have unfinished jobs, or that a retained notifier sends with. Clients cannot
    /// submit jobs to them.
    leaving: BTreeMap<String, Arc<DeclaredAction>>,
    bytes: u64,
}

/// An action that is declared, and one of the same name that is leaving: there is one of them at most.
pub(crate) type Both = (Option<Arc<DeclaredAction>>, Option<Arc<DeclaredAction>>);

impl Declared {
    /// The declared actions, and those that are leaving.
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

    /// The one that jobs of this name run, which may be leaving.
    pub(crate) fn of_jobs(&self, name: &str) -> Option<&Arc<DeclaredAction>> {
        self.by_name.get(name).or_else(|| self.leaving.get(name))
    }

    pub(crate) fn values(&self) -> impl ExactSizeIterator<Item = &Arc<DeclaredAction>> {
        self.by_name.values()
    }

    /// The names of the first of them behind this one.
    pub(crate) fn behind(&self, after: &str, max: usize) -> impl Iterator<Item = &str> {
        behind(&self.by_name, after, max)
    }

    pub(crate) fn leaving(&self) -> impl ExactSizeIterator<Item = &Arc<DeclaredAction>> {
        self.leaving.values()
    }

    /// How many there are, with those that are leaving.
    pub(crate) fn len(&self) -> usize {
        self.by_name.len() + self.leaving.len()
    }

    /// Bytes of all texts.
    pub(crate) const fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Takes the place of the former one of this name.
    pub(crate) fn put(&mut self, action: Arc<DeclaredAction>) {
        self.forget(&action.name);
        if let Some(former) = self.by_name.remove(&action.name) {
            self.bytes = self.bytes.saturating_sub(bytes_of(&former));
        }
        self.bytes = self.bytes.saturating_add(bytes_of(&action));
        self.by_name.insert(action.name.clone(), action);
    }

    /// Removes an action, or has it leave with its last job. Says whether there was one.
    pub(crate) fn remove(&mut self, name: &str, has_jobs: bool) -> bool {
        let Some(action) = self.by_name.remove(name) else { return false };
        if has_jobs {
            self.leaving.insert(name.to_owned(), action);
        } else {
            self.bytes = self.bytes.saturating_sub(bytes_of(&action));
        }
        true
    }

    /// What there is of this name: the declared one, and the one that is leaving.
    pub(crate) fn both(&self, name: &str) -> Both {
        (self.by_name.get(name).cloned(), self.leaving.get(name).cloned())
    }

    /// Has of this name what there was before.
    pub(crate) fn put_back(&mut self, name: &str, (declared, leaving): Both) {
        self.remove(name, false);
        self.forget(name);
        let all = declared.iter().chain(&leaving);
        self.bytes += all.map(|action| bytes_of(action)).sum::<u64>();
        self.by_name.extend(declared.map(|action| (name.to_owned(), action)));
        self.leaving.extend(leaving.map(|action| (name.to_owned(), action)));
    }

    fn forget(&mut self, name: &str) {
        if let Some(action) = self.leaving.remove(name) {
            self.bytes = self.bytes.saturating_sub(bytes_of(&action));
        }
    }

    /// Whether what follows from the actions is in step with them, and none is there twice.
    pub(crate) fn is_consistent(&self) -> bool {
        let all = || self.by_name.iter().chain(&self.leaving);
        all().all(|(name, action)| *name == action.name)
            && !self.leaving.keys().any(|name| self.by_name.contains_key(name))
            && all().map(|(_, action)| bytes_of(action)).sum::<u64>() == self.bytes
            && self.bytes <= limits::DECLARED_BYTES_MAX
    }
}

/// Bytes of what was written of an action.
pub(crate) fn bytes_of(action: &DeclaredAction) -> u64 {
    let DeclaredAction { name, set, number: _, definition, offer } = action;
    let texts = name.len() + set.len() + definition.len() + bounds::bytes_of(offer);
    u64::try_from(texts).unwrap_or(u64::MAX)
}

impl State {
    /// The number of changes to what the cluster declares: actions, crons, action configs and calendars,
    /// whoever made them. 0 as long as the cluster has a level that knows no declared actions.
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// The number up to which a worker has to look to know all declared actions; 0 if there never was any.
    pub fn declared_number(&self) -> u64 {
        self.declared_number
    }

    /// A declared action.
    pub fn declared_action(&self, name: &str) -> Option<&Arc<DeclaredAction>> {
        self.declared.get(name)
    }

    /// All declared actions in the order of their names.
    pub fn declared_actions(&self) -> impl ExactSizeIterator<Item = &Arc<DeclaredAction>> {
        self.declared.values()
    }

    /// The actions that are declared no more, but have jobs that are not over.
    pub fn leaving_actions(&self) -> impl ExactSizeIterator<Item = &Arc<DeclaredAction>> {
        self.declared.leaving()
    }

    /// What an action is to a worker that would run its jobs; `None` if it runs none of them. What the
    /// worker's own operator has written wins over what is declared.
    pub fn offer_by<'a>(&'a self, worker: &'a Worker, action: &str) -> Option<&'a ActionOffer> {
        worker.actions.get(action).or_else(|| self.declared_offer_by(worker, action))
    }

    /// Whether the worker offers the action and meets its `where`.
    pub fn may_run(&self, worker: &Worker, action: &str) -> bool {
        self.offer_by(worker, action).is_some_and(|offer| offer.allows(worker))
    }

    /// [`Self::offer_by`] of an action that is none of the worker's own.
    pub(crate) fn declared_offer_by(&self, worker: &Worker, action: &str) -> Option<&ActionOffer> {
        let looked = worker.declared.as_ref()?;
        let action = self.declared.of_jobs(action)?;
        looked.accepts(action).then_some(&action.offer)
    }

    /// Counts a change to what is declared, and lets go of the actions whose last job is over.
    pub(crate) fn follow_declarations(&mut self, events: &[Event]) {
        let is_counted = |event: &Event| {
            let is_new = matches!(event, Event::ActionsDeclared { .. });
            is_new || self.level >= Level::THIRD && event.is_of_declarations()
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
            let all = self.index.keys(Some(action), None).iter().map(|keys| keys.len()).sum();
            let of_crons = self.index.of_crons(action).map(|(cron, jobs)| (Some(cron), jobs.len()));
            of_crons.chain([(None, all)]).map(|(cron, jobs)| (action.as_str(), cron, jobs))
        })
    }
}
