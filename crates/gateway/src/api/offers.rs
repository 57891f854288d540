//! Finds actions that have a cron but no worker to run their jobs.
//!
//! The web UI, `stint top` and Prometheus trigger this every few seconds, under the state lock. With one
//! action for each of a thousand hosts, a full search would compare a million pairs, so the worker that
//! matched last time is tried first.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use parking_lot::Mutex;
use stint_core::{
    ActionName, Cron, DeclaredAction, Dedications, SENDER_PREFIX, Selector, State, Team, TeamName,
    Worker, WorkerId, WorkerStatus,
};

use crate::limits::OFFERS_COMPARED_MAX;

/// A cache of one worker per action that could run it. Entries are verified on each use.
#[derive(Debug, Default)]
pub(crate) struct Offers(Mutex<HashMap<ActionName, WorkerId>>);

impl Offers {
    /// Returns the actions of the active `crons` that no live worker can run, up to a limit. The crons are sorted by
    /// action.
    pub(crate) fn missing<'a>(
        &self,
        state: &State,
        crons: impl Iterator<Item = &'a Arc<Cron>>,
    ) -> BTreeSet<ActionName> {
        let crons = crons.filter(|cron| cron.due().is_some());
        let mut actions: Vec<_> = crons.map(|cron| &cron.spec.action).collect();
        actions.dedup();
        actions.retain(|action| state.workflow(action).is_none());
        let mut hints = self.0.lock();
        if hints.len() > state.crons().len() {
            hints.retain(|action, _| actions.binary_search(&action).is_ok());
        }
        let missing = actions.into_iter().filter(|action| {
            let hinted = hints.get(*action).and_then(|id| state.worker(*id));
            if hinted.is_some_and(|worker| runs(state, worker, action)) {
                return false;
            }
            let found = state.workers_of_action(action).find(|worker| runs(state, worker, action));
            hints.extend(found.map(|worker| ((*action).clone(), worker.id)));
            found.is_none()
        });
        missing.take(OFFERS_COMPARED_MAX / state.workers().count().max(1)).cloned().collect()
    }
}

/// Returns whether any live worker can run the action. A workflow needs none.
pub(crate) fn is_offered(state: &State, action: &str) -> bool {
    state.workflow(action).is_some()
        || state.workers_of_action(action).any(|worker| runs(state, worker, action))
}

/// Returns whether the worker is live, offers the action and has the labels that it requires.
pub(crate) fn runs(state: &State, worker: &Worker, action: &str) -> bool {
    worker.status == WorkerStatus::Running && !worker.is_revoked() && state.may_run(worker, action)
}

/// The declared actions grouped by team and `where`, so that each condition is evaluated once for a worker.
pub(crate) struct DeclaredActions {
    groups: BTreeMap<Audience, Vec<Arc<DeclaredAction>>>,
    teams: BTreeMap<TeamName, Team>,
    dedications: Dedications,
}

/// The team and the `where` of an action.
type Audience = (Option<TeamName>, Option<Selector>);

impl DeclaredActions {
    pub(crate) fn new(
        actions: Vec<Arc<DeclaredAction>>,
        teams: BTreeMap<TeamName, Team>,
        dedications: Dedications,
    ) -> Self {
        let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
        let commands = actions.into_iter().filter(|one| one.offer.workflow.is_none());
        for action in commands.filter(|one| !one.name.starts_with(SENDER_PREFIX)) {
            groups
                .entry((action.team.clone(), action.offer.selector().cloned()))
                .or_default()
                .push(action);
        }
        Self { groups, teams, dedications }
    }

    /// Returns the names of the declared actions that the worker runs.
    pub(crate) fn run_by<'a>(&'a self, worker: &'a Worker) -> impl Iterator<Item = &'a ActionName> {
        worker.declared.iter().flat_map(move |offer| {
            let groups = self.groups.iter().filter(move |((team, selector), _)| {
                let owner = team.as_ref().and_then(|team| self.teams.get(team));
                owner.is_some() == team.is_some()
                    && self.dedications.allow(worker, owner, selector.as_ref())
                    && selector.as_ref().is_none_or(|selector| selector.selects(worker))
            });
            let accepted = groups.flat_map(|(_, all)| all).filter(move |one| offer.accepts(one));
            accepted.map(|one| &one.name).filter(move |name| !worker.actions.contains_key(*name))
        })
    }
}
