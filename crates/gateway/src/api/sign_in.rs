//! Turns a person whom the identity provider has authenticated into an expiring token.
//!
//! Roles are looked up once, at the sign-in. Later changes to groups apply to the next one.

mod report;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use parking_lot::Mutex;
use stint_consensus::Origin;
use stint_core::limits::NAME_BYTES_MAX;
use stint_core::{Command, Grants, NewToken, Refusal, Role, State, Timestamp, TokenHash};
use stint_credentials::SignInReport;
use stint_oidc::{Attempt, Person, RoleSources};

use super::access::Auth;
use super::jobs::expect_done;
use super::{Api, ApiError, Caller, RequestContext};
use crate::config::single_sign_on::SingleSignOn;
use crate::limits::REFUSALS_AUDITED_PER_HOUR;

/// This replica's single sign-on.
pub(crate) struct SignIns {
    pub(crate) config: Arc<SingleSignOn>,
    /// An hour since the Unix epoch, and the number of people without a role who signed in during it.
    refused: Mutex<(u64, usize)>,
    /// The latest reports for `stint sso check`, each with the hash of its terminal's secret.
    reports: Mutex<VecDeque<(TokenHash, SignInReport)>>,
}

/// A request for a person's token.
pub(crate) struct SignIn<'a> {
    pub(crate) person: &'a Person,
    pub(crate) attempt: &'a Attempt,
    pub(crate) hash: TokenHash,
    pub(crate) description: &'static str,
}

impl SignIns {
    pub(super) fn new(config: Arc<SingleSignOn>) -> Self {
        Self { config, refused: Mutex::default(), reports: Mutex::default() }
    }

    /// Counts a person without a role, and returns whether the audit log should record the refusal.
    fn count_refusal(&self, now: Timestamp) -> bool {
        let hour = now.as_ms() / (60 * 60 * 1000);
        let mut refused = self.refused.lock();
        let before = if refused.0 == hour { refused.1 } else { 0 };
        *refused = (hour, before.saturating_add(1));
        before < REFUSALS_AUDITED_PER_HOUR
    }
}

impl Api {
    /// Returns the cluster's time, on which all replicas agree.
    pub(crate) fn now(&self) -> Timestamp {
        self.replica.now()
    }

    /// Returns the kinds of claims that the rules of the cluster and of its teams use.
    pub(crate) async fn role_sources(&self, sign_ins: &SignIns) -> Result<RoleSources, ApiError> {
        self.barrier().await?;
        Ok(self.replica.with_state(|state| {
            let of_teams = state.teams().flat_map(|(_, team)| team.groups.keys());
            RoleSources::of(sign_ins.config.groups.keys().chain(of_teams))
        }))
    }

    /// Creates the person's token, with the highest role that any of their groups has in the cluster and in each
    /// team. Returns the user name.
    pub(crate) async fn sign_in(
        &self,
        sign_ins: &SignIns,
        context: &RequestContext,
        request: SignIn<'_>,
    ) -> Result<String, ApiError> {
        let SignIn { person, attempt, hash, description } = request;
        let user = user_name(&person.name)?;
        self.barrier().await?;
        let role = highest_role(&sign_ins.config.groups, &person.groups);
        let grants = self.replica.with_state(|state| team_grants(state, &person.groups, role));
        let has_role = role.is_some() || !grants.teams.is_empty();
        let new = NewToken {
            user: user.clone(),
            role,
            grants,
            hash,
            expires_at: Some(self.now().plus(sign_ins.config.token_lifetime.into())),
            description: description.to_owned(),
            sign_in: Some(TokenHash(attempt.id())),
        };
        let origin = Origin {
            user: user.clone(),
            token: None,
            remote: context.remote.to_string(),
            request_id: context.request_id.clone(),
        };
        let command = Command::CreateToken(Box::new(new));
        if !has_role {
            tracing::info!(%user, groups = ?person.groups, notes = ?person.notes, "no group of this user has a role");
            if sign_ins.count_refusal(self.now()) {
                // The state machine refuses a token without a role, which leaves the audit record.
                self.replica.propose_for(&origin, command).await.ok();
            }
            let advice = "`stint sso check` shows the claims that arrived".to_owned();
            let lines = [&[no_role(&user)], person.notes.as_slice(), &[advice]].concat();
            return Err(ApiError::NotAuthorized(lines.join("\n")));
        }
        if !person.notes.is_empty() {
            tracing::info!(%user, notes = ?person.notes, "a sign-in has incomplete claims");
        }
        match self.replica.propose_for(&origin, command).await? {
            Err(Refusal::TokenTaken(_)) => Err(ApiError::NotAuthorized(
                "this sign-in was already used; start a new one".to_owned(),
            )),
            answer => expect_done(&answer?).map(|()| user),
        }
    }

    /// Revokes the caller's token if a sign-in created it. Other tokens may be in use elsewhere.
    pub(crate) async fn sign_out(&self, caller: &Caller) -> Result<(), ApiError> {
        if let Auth::User(token) = &caller.auth
            && token.sign_in.is_some()
        {
            self.execute(caller, Command::RevokeToken { id: token.id }).await?;
        }
        Ok(())
    }
}

fn no_role(user: &str) -> String {
    format!(
        "{user} has no role in this cluster; ask an administrator to give one to your group or your verified \
         address"
    )
}

/// Replaces the characters that a user name must not have.
fn user_name(name: &str) -> Result<String, ApiError> {
    if name.is_empty() || name.len() > NAME_BYTES_MAX {
        return Err(ApiError::NotAuthorized(format!(
            "the identity provider sent a user name of {} bytes, and 1 to {NAME_BYTES_MAX} are allowed; \
             check oidc.user_claim",
            name.len()
        )));
    }
    Ok(name.replace(|c: char| c == ':' || c.is_control(), "_"))
}

/// Returns the roles in teams that exceed the role in the whole cluster. A token can name only so many teams.
fn team_grants(state: &State, groups: &BTreeSet<String>, in_cluster: Option<Role>) -> Grants {
    let teams = state.teams().filter_map(|(name, team)| {
        let role = highest_role(&team.groups, groups).filter(|role| Some(*role) > in_cluster)?;
        Some((name.clone(), role))
    });
    Grants { teams: teams.collect(), ..Grants::default() }
}

fn highest_role(roles: &BTreeMap<String, Role>, groups: &BTreeSet<String>) -> Option<Role> {
    roles.iter().filter(|(group, _)| is_member(groups, group)).map(|(_, role)| *role).max()
}

/// Returns whether `groups` has the group of a rule. Addresses are in lower case there, but need not be in rules.
fn is_member(groups: &BTreeSet<String>, group: &str) -> bool {
    groups.contains(group)
        || group.starts_with(stint_oidc::EMAIL_PREFIX)
            && groups.contains(&group.to_ascii_lowercase())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_highest_role_of_any_group_applies() {
        let roles =
            [("eng", Role::Viewer), ("Ops", Role::Admin), ("email:Ann@a.org", Role::Operator)];
        let roles = BTreeMap::from(roles.map(|(group, role)| (group.to_owned(), role)));
        for (groups, expected) in [
            (&["eng", "Ops"][..], Some(Role::Admin)),
            (&["eng", "email:ann@a.org"], Some(Role::Operator)),
            (&["ops", "ann@a.org"], None),
        ] {
            let groups = groups.iter().map(|&group| group.to_owned()).collect();
            assert_eq!(highest_role(&roles, &groups), expected, "{groups:?}");
        }
    }

    #[test]
    fn a_person_cannot_be_named_like_a_job() {
        assert_eq!(user_name("job:1\n").unwrap(), "job_1_");
        assert!(user_name(&"a".repeat(NAME_BYTES_MAX + 1)).is_err());
    }
}
