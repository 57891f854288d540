//! The caller's rights in a form that the web page can evaluate, so that it offers no button that would be refused.

use std::collections::BTreeMap;

use serde::Serialize;
use stint_core::{Role, State};

use super::{Api, Caller, View};
use crate::operation::Operation;

/// The details of a caller's rights, beyond the list of operations that it may use.
#[derive(Debug, Serialize)]
struct PageRights {
    /// The role in the whole cluster.
    role: Option<&'static str>,
    /// The role in each team.
    teams: BTreeMap<String, &'static str>,
    /// A Unix user for the example of a new action, for each team that is limited to some.
    users: BTreeMap<String, String>,
    /// Empty unless the caller can read more than it can change.
    scopes: Vec<Scope>,
}

/// Operations that the caller may apply to only some of the actions and sets that it can read.
#[derive(Debug, Serialize)]
struct Scope {
    operations: Vec<&'static str>,
    actions: Vec<String>,
    sets: Vec<String>,
}

impl Api {
    /// Returns the caller's [`PageRights`] as JSON.
    pub(crate) fn page_rights(&self, caller: &Caller) -> String {
        let info = caller.info();
        let teams = &info.grants.teams;
        let rights = self.replica.with_state(|state| PageRights {
            role: info.role.map(Role::name),
            teams: teams.iter().map(|(team, role)| (team.to_string(), role.name())).collect(),
            users: teams
                .keys()
                .filter_map(|team| {
                    Some((team.to_string(), state.team(team)?.users.first()?.clone()))
                })
                .collect(),
            scopes: scopes(state, caller),
        });
        serde_json::to_string(&rights).expect("maps with string keys are valid JSON")
    }
}

/// Groups the operations whose view is narrower than what the caller can read.
fn scopes(state: &State, caller: &Caller) -> Vec<Scope> {
    let readable = View::of(&caller.auth, Operation::GetJob);
    let mut groups: Vec<(View, Scope)> = Vec::new();
    for operation in Operation::ALL {
        let view = View::of(&caller.auth, operation);
        if view == readable || view.is_empty() {
            continue;
        }
        let name = operation.grpc().1;
        if let Some((_, scope)) = groups.iter_mut().find(|(other, _)| *other == view) {
            scope.operations.push(name);
        } else {
            let scope = Scope::new(state, &view, name);
            groups.push((view, scope));
        }
    }
    groups.into_iter().map(|(_, scope)| scope).collect()
}

impl Scope {
    fn new(state: &State, view: &View, operation: &'static str) -> Self {
        let actions = view.actions(state).unwrap_or_default();
        let sets = view.teams().into_iter().flatten().flat_map(|team| state.sets_of_team(team));
        Self {
            operations: vec![operation],
            actions: actions.iter().map(ToString::to_string).collect(),
            sets: sets.map(ToString::to_string).collect(),
        }
    }
}
