//! The report that a replica sends to `stint sso check`.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The claims of a sign-in, and the roles that they give.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct SignInReport {
    /// The reason why the sign-in would be refused.
    pub error: Option<String>,
    /// The name that the person's token would have.
    pub user: String,
    /// The person's groups.
    pub groups: BTreeSet<String>,
    /// The rules that give these groups a role.
    pub rules: Vec<MatchedRule>,
    /// Remarks on how the claims were read.
    pub notes: Vec<String>,
    /// The claims as the provider sent them.
    pub claims: ReportedClaims,
}

/// An entry of `groups`, under `[oidc]` or in a team.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct MatchedRule {
    /// The entry's key.
    pub group: String,
    /// The role that it gives.
    pub role: String,
    /// The team in which the role applies, or `None` for the whole cluster.
    pub team: Option<String>,
}

/// The claims by source. A source that was not read is null.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ReportedClaims {
    /// The claims of the ID token.
    pub id_token: Value,
    /// The response of the user info endpoint.
    pub user_info: Value,
    /// The claims of the access token.
    pub access_token: Value,
}

impl SignInReport {
    /// Returns the report of a sign-in that ended before the person was known.
    pub fn failed(reason: String) -> Self {
        Self { error: Some(reason), ..Self::default() }
    }

    /// Formats the report as lines without control characters.
    pub fn text(&self) -> String {
        let mut lines = vec![match &self.error {
            Some(reason) => format!("refused: {reason}"),
            None => format!("accepted: {}", self.user),
        }];
        lines.extend(self.rules.iter().map(|MatchedRule { group, role, team }| {
            let table =
                team.as_ref().map_or_else(|| "oidc".to_owned(), |team| format!("teams.{team}"));
            format!("matched: {group:?} = {role:?} in [{table}]")
        }));
        lines.extend(self.notes.iter().map(|note| format!("note: {note}")));
        lines.extend(self.groups.iter().map(|group| format!("group: {group}")));
        let ReportedClaims { id_token, user_info, access_token } = &self.claims;
        for (source, claims) in
            [("ID token", id_token), ("UserInfo", user_info), ("access token", access_token)]
        {
            let claims = claims.as_object().into_iter().flatten();
            lines.extend(claims.map(|(name, value)| format!("{source}: {name} = {value}")));
        }
        lines.iter().map(|line| stint_text::plain(line)).collect::<Vec<_>>().join("\n")
    }
}
