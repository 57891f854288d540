//! The owners of declarations, as a snapshot has them.

use std::collections::BTreeMap;
use std::sync::Arc;

use stint_core::{
    ActionName, DeclaredAction, RetainedRule, Rule, RuleKey, SENDER_PREFIX, State, Team, TeamName,
};
use stint_declare::Subject;

use super::CurrentDeclarations;
use crate::api::View;

/// The declarations that were removed and still have an owner or jobs. Empty if there are no teams.
#[derive(Default)]
pub(super) struct Removed {
    actions: BTreeMap<ActionName, TeamName>,
    rules: Vec<Arc<RetainedRule>>,
}

impl Removed {
    pub(super) fn from_state(state: &State) -> Self {
        let mut removed = Self::default();
        for (team, _) in state.teams() {
            let names = state.actions_of_team(team).into_iter().flatten();
            let names = names.filter(|name| state.declared_action(name).is_none());
            removed.actions.extend(names.map(|name| (name.clone(), team.clone())));
        }
        if state.teams().next().is_some() {
            removed.rules = state.retained_rules().cloned().collect();
        }
        removed
    }
}

impl CurrentDeclarations {
    pub(in super::super) fn has_teams(&self) -> bool {
        self.rules.iter().any(|declared| matches!(declared.rule, Rule::Team(..)))
    }

    pub(in super::super) fn team(&self, name: &str) -> Option<&Team> {
        let rule = &self.rule(&RuleKey::Team(name.into()))?.rule;
        if let Rule::Team(_, team) = rule { Some(team) } else { None }
    }

    pub(in super::super) fn team_of_set(&self, set: &str) -> Option<&TeamName> {
        let rule = &self.rule(&RuleKey::Owner(set.into()))?.rule;
        if let Rule::Owner(_, team) = rule { Some(team) } else { None }
    }

    /// Returns the team of a declared or removed action.
    pub(in super::super) fn team_of_action(&self, name: &str) -> Option<&TeamName> {
        let sender = || self.sender(name.strip_prefix(SENDER_PREFIX)?);
        match self.action(name).or_else(sender) {
            Some(declared) => declared.team.as_ref(),
            None => self.removed_from(name),
        }
    }

    /// Returns whether the workflow is declared with an approval whose jobs have the action name `name`.
    pub(in super::super) fn has_approval(&self, workflow: &str, name: &str) -> bool {
        let workflow = self.action(workflow).and_then(|action| action.offer.workflow.as_ref());
        workflow.is_some_and(|workflow| workflow.approval_actions().any(|one| one == name))
    }

    /// Returns the team that owns a name which is not a declared action: a removed action, or an approval.
    pub(in super::super) fn removed_from(&self, name: &str) -> Option<&TeamName> {
        self.removed.actions.get(name)
    }

    /// Returns whether an action that is not declared still has a schedule, a config or unfinished jobs.
    pub(in super::super) fn has_leftovers_of(&self, name: &str) -> bool {
        let first = self.crons.partition_point(|cron| cron.spec.action.as_str() < name);
        let is_declared = self.action(name).is_some()
            || name.strip_prefix(SENDER_PREFIX).is_some_and(|it| self.sender(it).is_some());
        !is_declared
            && (self.crons.get(first).is_some_and(|cron| cron.spec.action == name)
                || self.config(name).is_some()
                || self.unfinished(name, None) > 0)
    }

    /// Returns the removed notifiers and shared limits that unfinished jobs outside `team` still use.
    pub(in super::super) fn needed_by_removed(
        &self,
        team: Option<&TeamName>,
    ) -> impl Iterator<Item = RuleKey> {
        let foreign = self.removed.rules.iter().filter(move |retained| {
            let subject = Subject::from(&retained.rule.key());
            team.is_some() && subject.action().is_some_and(|it| self.team_of_action(it) != team)
        });
        foreign.flat_map(|retained| retained.rule.needs()).filter(|key| self.rule(key).is_none())
    }

    /// Returns whether the set has any declaration.
    pub(in super::super) fn has_set(&self, set: &str) -> bool {
        self.actions.iter().any(|one| one.set == set)
            || self.rules.iter().any(|one| one.set == set)
            || self.calendars.iter().any(|one| one.set == set)
            || self.crons.iter().any(|one| one.set.as_deref() == Some(set))
    }

    pub(in super::super) fn actions(&self) -> impl Iterator<Item = &Arc<DeclaredAction>> {
        self.actions.iter()
    }

    /// Takes a snapshot of the declarations in a caller's view, for an export. It leaves out what only a plan needs.
    pub(in super::super) fn in_view(state: &State, view: &View) -> Self {
        let Some(own) = view.actions(state) else { return Self::from_state(state) };
        let declared = view.declared_actions(state).into_iter();
        let (senders, actions) = declared.partition(|one| one.name.starts_with(SENDER_PREFIX));
        let calendars = state.calendars().filter(|one| view.has_set(state, &one.set));
        Self {
            revision: state.revision(),
            now: state.now(),
            level: state.level(),
            actions,
            crons: own.iter().flat_map(|name| state.crons_of(name)).cloned().collect(),
            configs: own.iter().filter_map(|name| state.action_config(name)).cloned().collect(),
            calendars: calendars.cloned().collect(),
            rules: view.rules(state).cloned().collect(),
            senders,
            workers: Vec::new(),
            unfinished: BTreeMap::new(),
            removed: Removed::default(),
        }
    }
}
