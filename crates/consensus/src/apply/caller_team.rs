//! Finds the team that a request counts towards.

use stint_codec::Origin;
use stint_core::{OldRule, Role, State, Subject, TeamName, Token};

/// Returns the team that a token's requests count towards: the first in which it has its highest role. An operator of
/// the whole cluster has none.
pub fn team_of_token(token: &Token) -> Option<&TeamName> {
    let (team, _) = token.grants.teams.iter().rev().max_by_key(|(_, role)| **role)?;
    (token.role < Some(Role::Operator)).then_some(team)
}

/// Returns the team whose share of the audit log a request uses.
pub(crate) fn team_of_origin<'a>(state: &'a State, origin: &Origin) -> Option<&'a TeamName> {
    if state.level().replays(OldRule::NoQuotas) {
        return None;
    }
    let Some(id) = origin.token else {
        return state.team_of_subject(&Subject::Check(origin.user.strip_prefix("check:")?.into()));
    };
    let Some(token) = state.token(id) else {
        return state.team_of_action(&state.job_of_valid_token(id)?.spec.action);
    };
    team_of_token(token)
        .or_else(|| token.grants.actions.iter().find_map(|it| state.team_of_action(it)))
}
