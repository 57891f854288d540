//! Keeps other jobs off the workers of a team, because the team can read everything that reaches its hosts.
//!
//! A worker whose invitation matches a team's `workers` is *dedicated*. It runs another action only if the declared
//! `where` of that action repeats the team's condition. Nothing that a worker or a submitter chooses can have that
//! effect: not the worker's own labels or file, and not the `where` of a job.
//!
//! The rule depends only on the action and the worker, so a claim skips an action's whole queue in one step.

use std::collections::{BTreeMap, BTreeSet};

use crate::record::{
    ActionName, ActionOffer, BUILT_IN_ACTIONS, COMPACTION_ACTION, DeclaredAction, Event, Events,
    OldRule, Selector, Team, Worker, WorkerId,
};
use crate::state::{Shape, State, WaitReason};

/// The dedicated workers, each with the teams' `workers` that it matches.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Dedications(BTreeMap<WorkerId, BTreeSet<Selector>>);

impl Dedications {
    /// Checks whether the worker may run a declared action that has this team and this `where`.
    pub fn allow(&self, worker: &Worker, team: Option<&Team>, selector: Option<&Selector>) -> bool {
        team.is_none_or(|team| team.admits(worker))
            && self.is_open(worker, team, |workers| {
                selector.is_some_and(|it| it.names(workers, worker))
            })
    }

    /// Checks whether a worker is dedicated to any team.
    pub fn contains(&self, worker: WorkerId) -> bool {
        self.0.contains_key(&worker)
    }

    /// Checks whether a worker's dedication leaves it to a job. A team's own `workers` are checked elsewhere.
    fn is_open(
        &self,
        worker: &Worker,
        team: Option<&Team>,
        is_named: impl Fn(&Selector) -> bool,
    ) -> bool {
        team.is_some_and(|team| team.workers.is_some())
            || self.0.get(&worker.id).is_none_or(|all| all.iter().any(is_named))
    }

    /// Checks whether a worker that was dedicated `before` has other conditions now.
    pub(crate) fn have_changed(&self, before: &Self) -> bool {
        before.0.iter().any(|(worker, selectors)| self.0.get(worker) != Some(selectors))
    }

    pub(super) fn of(invited: &BTreeMap<Selector, BTreeSet<WorkerId>>) -> Self {
        let mut all = Self::default();
        for (selector, workers) in invited {
            for worker in workers {
                all.insert(*worker, selector);
            }
        }
        all
    }

    pub(super) fn insert(&mut self, worker: WorkerId, selector: &Selector) {
        self.0.entry(worker).or_default().insert(selector.clone());
    }

    pub(super) fn remove(&mut self, worker: WorkerId) {
        self.0.remove(&worker);
    }
}

impl State {
    /// Returns the dedicated workers.
    pub fn dedications(&self) -> &Dedications {
        static NONE: Dedications = Dedications(BTreeMap::new());
        if self.level.replays(OldRule::NoDedicatedWorkers) {
            &NONE
        } else {
            &self.roster.dedications
        }
    }

    /// Checks whether the worker runs a team's jobs without being named.
    pub fn works_for(&self, worker: &Worker, team: &Team) -> bool {
        self.dedications().allow(worker, Some(team), None)
    }

    /// Checks whether the worker's dedication to a team keeps it from running an action.
    pub(super) fn is_dedicated_elsewhere(&self, worker: &Worker, action: &str) -> bool {
        let dedications = self.dedications();
        if !dedications.contains(worker.id) {
            return false;
        }
        if let Some(declared) = self.declared.for_jobs(action) {
            let is_named = |workers: &Selector| {
                declared.offer.selector().is_some_and(|it| it.names(workers, worker))
            };
            return !dedications.is_open(worker, self.owner_of(action), is_named);
        }
        // An action that only the files of dedicated workers define is meant for them. A compaction carries no data,
        // and must also run in a cluster that has no other workers.
        BUILT_IN_ACTIONS.contains(&action) && action != COMPACTION_ACTION
            || !self.has_only_dedicated_offers(action)
    }

    /// Checks whether the worker's dedication keeps it from running an action, whichever labels it gives itself.
    pub(super) fn hides_definition(&self, worker: &Worker, action: &DeclaredAction) -> bool {
        let may_be_named = |workers: &Selector| {
            action.offer.selector().is_some_and(|it| it.may_name(workers, worker))
        };
        !self.dedications().is_open(worker, self.owner_of(&action.name), may_be_named)
    }

    /// Returns [`WaitReason::Dedicated`] if a live worker would run the action, were it not dedicated to a team.
    pub fn why_dedicated(&self, action: &str) -> Option<WaitReason> {
        self.why_dedicated_for(action, &Shape::default())
    }

    /// Like [`Self::why_dedicated`], for the jobs of one shape.
    pub(super) fn why_dedicated_for(&self, action: &str, shape: &Shape) -> Option<WaitReason> {
        let declared = self.declared.for_jobs(action).map(|declared| &declared.offer);
        let mut dedicated = self.dedications().0.keys().filter_map(|id| self.workers.get(id));
        let is_cause = dedicated.any(|worker| {
            let offer = worker.actions.get(action).or(declared);
            worker.is_ready()
                && shape.worker.is_none_or(|id| id == worker.id)
                && shape.selects(worker)
                && offer.is_some_and(|offer| offer.allows(worker))
                && self.owner_admits(worker, action)
                && self.is_dedicated_elsewhere(worker, action)
        });
        is_cause.then(|| WaitReason::Dedicated(action.into()))
    }

    /// Wakes the workers if one of the actions that a worker has `offered` until now is left to dedicated workers.
    pub(crate) fn wake_dedicated(
        &self,
        events: &mut Events,
        offered: &BTreeMap<ActionName, ActionOffer>,
    ) {
        let is_left = |action: &ActionName| {
            self.queue.len_of(action) > 0
                && self.roster.first_offering(action).is_some()
                && self.has_only_dedicated_offers(action)
        };
        if offered.keys().any(is_left) {
            events.push(Event::LimitFreed);
        }
    }

    fn has_only_dedicated_offers(&self, action: &str) -> bool {
        self.roster.offering(action).all(|worker| self.dedications().contains(worker))
    }

    fn owner_of(&self, action: &str) -> Option<&Team> {
        self.team(self.team_of_action(action)?)
    }
}
