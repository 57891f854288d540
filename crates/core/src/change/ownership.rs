//! Handles the consequences of a change of owner: no credential gains rights by it, and a team's new workers receive
//! its actions.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::record::{
    ActionName, DeclaredAction, JobId, OldRule, Selector, Subject, TeamName, TokenId,
};
use crate::state::{Dedications, State};

/// The owners of everything that a credential refers to, before a set is applied.
#[derive(Default)]
pub(super) struct Owners {
    /// The jobs of teams that hold a lease. Those of the cluster can only lose rights.
    runs: Vec<(JobId, TeamName)>,
    /// The actions that tokens name.
    grants: Vec<(TokenId, ActionName, Option<TeamName>)>,
    /// The checks of teams that have a URL.
    checks: Vec<(Subject, TeamName)>,
    /// The `workers` of the teams that have this key.
    workers: BTreeMap<TeamName, Selector>,
    dedications: Dedications,
}

impl Owners {
    pub(super) fn of(state: &State) -> Self {
        let mut owners = Self::default();
        if state.level.replays(OldRule::RightsOutliveOwners) {
            return owners;
        }
        for token in state.tokens() {
            let owned = |it: &ActionName| (token.id, it.clone(), state.team_of_action(it).cloned());
            owners.grants.extend(token.grants.actions.iter().map(owned));
        }
        if !state.has_teams() {
            return owners;
        }
        for id in state.workers().flat_map(|worker| worker.runs.keys()) {
            owners.runs.extend(team_of_job(state, *id).map(|team| (*id, team.clone())));
        }
        for health in state.healths().filter(|health| health.secret.is_some()) {
            let team = state.team_of_subject(&health.subject);
            owners.checks.extend(team.map(|team| (health.subject.clone(), team.clone())));
        }
        for (name, team) in state.teams() {
            owners.workers.extend(team.workers.clone().map(|workers| (name.clone(), workers)));
        }
        owners.dedications.clone_from(state.dedications());
        owners
    }

    /// Withdraws the rights to everything that now has another owner.
    pub(super) fn withdraw_rights(&self, state: &mut State) {
        for (id, team) in &self.runs {
            if state.jobs.contains_key(id) && team_of_job(state, *id) != Some(team) {
                state.change(*id, |job| job.extra_mut().disowned_lease = job.lease());
            }
        }
        for (id, action, team) in &self.grants {
            if state.team_of_action(action) != team.as_ref()
                && let Some(token) = state.tokens.get_mut(id)
            {
                Arc::make_mut(token).grants.actions.remove(action);
            }
        }
        for (check, team) in &self.checks {
            if state.team_of_subject(check) != Some(team) {
                state.healths.change(check, |health| health.secret = None);
            }
        }
    }

    /// Gives this `number` to the actions of the teams whose `workers` have changed, so that a worker gets their jobs
    /// only after it has fetched them. A worker that leaves a team lacks all other actions too. Returns whether any
    /// action got the number.
    pub(super) fn resend_actions(&self, state: &mut State, number: u64) -> bool {
        let changed = self.workers.iter().filter(|(name, before)| {
            state.team(name).is_some_and(|team| team.workers.as_ref() != Some(*before))
        });
        let names = changed.filter_map(|(team, _)| state.actions_of_team(team));
        let mut names: Vec<_> = names.flatten().cloned().collect();
        if state.dedications().have_changed(&self.dedications) {
            let all = state.declared_actions().chain(state.leaving_actions());
            names = all.map(|action| action.name.clone()).collect();
        }
        let renumber = |it: Arc<DeclaredAction>| {
            Arc::new(DeclaredAction { number, ..Arc::unwrap_or_clone(it) })
        };
        for name in &names {
            let (declared, leaving) = state.declared.entries(name);
            state.declared.restore(name, (declared.map(renumber), leaving.map(renumber)));
        }
        !names.is_empty()
    }
}

fn team_of_job(state: &State, id: JobId) -> Option<&TeamName> {
    state.team_of_action(&state.jobs.get(&id)?.spec.action)
}
