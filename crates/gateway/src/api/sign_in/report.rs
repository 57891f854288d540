//! The report of `stint sso check`: a sign-in that creates no token.
//!
//! Claims are personal data, so a report stays in the memory of one replica until the terminal fetches it. Anyone with
//! an account at the provider can get one, so it has only the rules that match.

use std::iter;

use stint_core::{GRANTS_MAX, TokenHash};
use stint_credentials::{MatchedRule, ReportedClaims, SignInReport};
use stint_oidc::{Claims, Person};

use super::{SignIns, highest_role, is_member, no_role, team_grants, user_name};
use crate::api::{Api, ApiError};
use crate::limits::SIGN_IN_REPORTS_MAX;

impl SignIns {
    pub(crate) fn keep_report(&self, terminal: TokenHash, report: SignInReport) {
        let mut reports = self.reports.lock();
        reports.push_front((terminal, report));
        reports.truncate(SIGN_IN_REPORTS_MAX);
    }

    pub(crate) fn take_report(&self, terminal: TokenHash) -> Option<SignInReport> {
        let mut reports = self.reports.lock();
        let index = reports.iter().position(|(hash, _)| *hash == terminal)?;
        reports.remove(index).map(|(_, report)| report)
    }
}

impl Api {
    /// Reports what [`Self::sign_in`] would decide.
    pub(crate) async fn check_sign_in(
        &self,
        sign_ins: &SignIns,
        person: &Person,
    ) -> Result<SignInReport, ApiError> {
        self.barrier().await?;
        let Person { name, groups, claims, notes } = person.clone();
        let (in_cluster, mut rules) = (&sign_ins.config.groups, Vec::new());
        let team_count = self.replica.with_state(|state| {
            let teams = state.teams().map(|(name, team)| (Some(name), &team.groups));
            for (team, roles) in iter::once((None, in_cluster)).chain(teams) {
                let matched = roles.iter().filter(|(group, _)| is_member(&groups, group));
                rules.extend(matched.map(|(group, role)| MatchedRule {
                    group: group.clone(),
                    role: role.name().to_owned(),
                    team: team.map(ToString::to_string),
                }));
            }
            team_grants(state, &groups, highest_role(in_cluster, &groups)).teams.len()
        });
        let user = user_name(&name);
        let error = match &user {
            Err(error) => Some(error.to_string()),
            Ok(user) if rules.is_empty() => Some(no_role(user)),
            Ok(user) => (team_count > GRANTS_MAX).then(|| {
                format!("{user} has roles in {team_count} teams, and a token can have {GRANTS_MAX}")
            }),
        };
        let Claims { id_token, user_info, access_token } = claims;
        let claims = ReportedClaims { id_token, user_info, access_token };
        Ok(SignInReport { error, user: user.unwrap_or_default(), groups, rules, notes, claims })
    }
}
