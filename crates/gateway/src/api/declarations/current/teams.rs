//! The owners of declarations, as a snapshot has them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stint_core::{
    ActionName, DeclaredAction, RetainedRule, Rule, RuleKey, SENDER_PREFIX, SET_DEFAULT, State,
    Team, TeamName,
};
use stint_declare::{File, Subject};

use super::{CurrentDeclarations, exported, is_from_settings};
use crate::api::{ApiError, View};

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

    /// Returns a warning for each action that a token loses because the file gives it another owner.
    pub(in super::super) fn lost_grants(&self, file: &File) -> Vec<String> {
        let owner = file.rules.get(&RuleKey::Owner(file.set.clone()));
        let team = if let Some(Rule::Owner(_, team)) = owner { Some(team) } else { None };
        let stays_in_set = team.is_some() || file.is_given_to_cluster();
        let mut warnings = Vec::new();
        for token in &self.tokens {
            for action in &token.grants.actions {
                let is_in_set = file.actions.contains_key(action)
                    || stays_in_set && self.action(action).is_some_and(|it| it.set == file.set);
                if is_in_set && self.team_of_action(action) != team {
                    warnings.push(format!(
                        "action {action} changes its owner, so the token {} of {} loses it; create a new token",
                        token.id, token.user
                    ));
                }
            }
        }
        warnings
    }

    /// Exports all sets, or only their declarations about one action.
    pub(in super::super) fn whole_file(&self, action: Option<&str>) -> Result<File, ApiError> {
        let (sets, mut files) = (self.sets(), BTreeMap::new());
        for set in &sets {
            let file = self.file(set, action)?;
            if file != (File { set: file.set.clone(), ..File::default() }) {
                files.insert(*set, file);
            }
        }
        let is_wanted = |name: &str| action.is_none_or(|action| action == self.table_of(name));
        // Schedules and action configs without a set join one that has the owner of their action.
        let set_of = |action: &str| {
            let of_team = || {
                let team = self.removed_from(action)?;
                sets.iter().copied().find(|set| self.team_of_set(set) == Some(team))
            };
            let only = || {
                sets.first()
                    .copied()
                    .filter(|set| sets.len() == 1 && self.team_of_set(set).is_none())
            };
            let own = self.action(action).map(|it| it.set.as_str());
            own.or_else(of_team).or_else(only).unwrap_or(SET_DEFAULT)
        };
        let empty = |set: &&str| File { set: (*set).into(), ..File::default() };
        let manual = self.crons.iter().filter(|cron| cron.set.is_none() && !is_from_settings(cron));
        for cron in manual.filter(|cron| is_wanted(&cron.spec.action)) {
            files
                .entry(set_of(&cron.spec.action))
                .or_insert_with_key(empty)
                .manual
                .push(exported(cron));
        }
        for config in self.configs.iter().filter(|config| is_wanted(&config.action)) {
            let configs =
                &mut files.entry(set_of(&config.action)).or_insert_with_key(empty).action_configs;
            configs.insert(config.action.clone(), config.parameters.clone().unwrap_or_default());
        }
        let mut files = files.into_values();
        let first = files.next().unwrap_or_default();
        Ok(File { sets: files.collect(), ..first })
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
            actions,
            crons: own.iter().flat_map(|name| state.crons_of(name)).cloned().collect(),
            configs: own.iter().filter_map(|name| state.action_config(name)).cloned().collect(),
            calendars: calendars.cloned().collect(),
            rules: view.rules(state).cloned().collect(),
            senders,
            workers: Vec::new(),
            replaced: BTreeMap::new(),
            unfinished: BTreeMap::new(),
            removed: Removed::default(),
            tokens: Vec::new(),
            past_renames: BTreeMap::new(),
            identities: stint_core::Identities::default(),
            paused_queues: BTreeSet::new(),
            revised_sets: BTreeSet::new(),
        }
    }
}
