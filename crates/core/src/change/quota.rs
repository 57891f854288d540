//! Checks changes to declarations against the quotas of their team. Only growth is refused, so a team that is over a
//! quota can still edit and remove what it has.

use std::collections::BTreeSet;

use crate::record::{
    ActionConfig, Declare, DeclaredChange, NewCron, OldRule, Quota, Refusal, Reply, Rule, TeamName,
};
use crate::state::State;

/// The quotas that applying a set can use, the more specific ones first.
const DECLARED: [Quota; 9] = [
    Quota::Notifiers,
    Quota::Calendars,
    Quota::Actions,
    Quota::ActionBytes,
    Quota::ActionConfigs,
    Quota::Schedules,
    Quota::ScheduleBytes,
    Quota::Rules,
    Quota::RuleBytes,
];

/// The amounts that a team used before one of its sets was changed.
pub(super) struct DeclaredUse {
    team: TeamName,
    amounts: [u64; DECLARED.len()],
}

impl DeclaredUse {
    /// Measures the team that will own the set, if there is one.
    pub(super) fn before(state: &State, new: &Declare) -> Option<Self> {
        let named = new.changes.iter().rev().find_map(|change| {
            let DeclaredChange::PutRule(rule) = change else { return None };
            let Rule::Owner(set, team) = &**rule else { return None };
            (*set == new.set).then_some(team)
        });
        let team = named
            .or(state.team_of_set(&new.set))
            .filter(|_| !state.level.replays(OldRule::NoQuotas))?;
        Some(Self { team: team.clone(), amounts: DECLARED.map(|it| state.amount_used(team, it)) })
    }

    /// Checks the stored changes. The index of owners does not have them yet.
    pub(super) fn check_growth(self, state: &State) -> Result<(), Refusal> {
        let team = &self.team;
        let known = state.actions_of_team(team).into_iter().flatten();
        let removed = known.filter(|name| state.declared_action(name).is_none());
        let declared =
            state.declared_actions().filter(|it| state.team_of_set(&it.set) == Some(team));
        let actions = removed.chain(declared.map(|action| &action.name)).cloned().collect();
        for (quota, before) in DECLARED.into_iter().zip(self.amounts) {
            let used = state.amount_with(team, &actions, quota);
            if used > before
                && let Some(now) = state.with_limit(team, quota, used)
            {
                now.check(team, 0)?;
            }
        }
        Ok(())
    }
}

/// Checks a cron that is put outside a set.
pub(super) fn check_cron(state: &State, new: &NewCron) -> Result<(), Refusal> {
    let previous = state.crons.get(&new.key());
    state.check_quota(&new.spec.action, Quota::Schedules, previous.is_none().into())?;
    let more = new.bytes().saturating_sub(previous.map_or(0, |cron| cron.bytes()));
    state.check_quota(&new.spec.action, Quota::ScheduleBytes, more)
}

/// Checks an action config that is put outside a set.
pub(super) fn check_config(state: &State, new: &ActionConfig) -> Result<(), Refusal> {
    let is_new = !state.action_configs.contains_key(&new.action);
    state.check_quota(&new.action, Quota::ActionConfigs, is_new.into())
}

/// Holds the workflows of these teams, and lets those of the others continue.
pub(super) fn report_full_teams(state: &mut State, teams: &BTreeSet<TeamName>) -> Reply {
    let held = state.flows_without_storage();
    state.teams.set_full(teams);
    state.continue_flows(held);
    Reply::Ok
}
