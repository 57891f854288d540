//! The declared rules, with the indexes that list a team's rules without visiting those of others.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Deref;
use std::sync::Arc;

use crate::record::{DeclaredRule, Rule, RuleKey, SetName, TeamName};
use crate::state::maps::remove_member;

/// The rules by key. It dereferences to that map for reading.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct RuleTable {
    by_key: BTreeMap<RuleKey, Arc<DeclaredRule>>,
    /// The rules of each set.
    by_set: BTreeMap<SetName, BTreeSet<RuleKey>>,
    /// The sets that each team owns.
    sets: BTreeMap<TeamName, BTreeSet<SetName>>,
}

impl RuleTable {
    /// Adds a rule, or replaces the one with its key.
    pub(crate) fn insert(&mut self, declared: Arc<DeclaredRule>) {
        let key = declared.rule.key();
        self.remove(&key);
        if let Rule::Owner(set, team) = &declared.rule {
            self.sets.entry(team.clone()).or_default().insert(set.clone());
        }
        self.by_set.entry(declared.set.clone()).or_default().insert(key.clone());
        self.by_key.insert(key, declared);
    }

    /// Removes a rule, and returns whether it existed.
    pub(crate) fn remove(&mut self, key: &RuleKey) -> bool {
        let Some(declared) = self.by_key.remove(key) else { return false };
        if let Rule::Owner(set, team) = &declared.rule {
            remove_member(&mut self.sets, team, set);
        }
        remove_member(&mut self.by_set, &declared.set, key);
        true
    }

    pub(crate) fn sets_of(&self, team: &str) -> impl Iterator<Item = &SetName> {
        self.sets.get(team).into_iter().flatten()
    }

    pub(crate) fn keys_of_set(&self, set: &str) -> impl Iterator<Item = &RuleKey> {
        self.by_set.get(set).into_iter().flatten()
    }
}

impl Deref for RuleTable {
    type Target = BTreeMap<RuleKey, Arc<DeclaredRule>>;

    fn deref(&self) -> &Self::Target {
        &self.by_key
    }
}

impl FromIterator<Arc<DeclaredRule>> for RuleTable {
    fn from_iter<I: IntoIterator<Item = Arc<DeclaredRule>>>(rules: I) -> Self {
        let mut table = Self::default();
        for rule in rules {
            table.insert(rule);
        }
        table
    }
}
