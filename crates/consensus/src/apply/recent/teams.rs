//! Indexes the recent entries by team, so that a team's watch neither visits the entries of other teams nor fails when they
//! are evicted.

use std::collections::{BTreeMap, VecDeque};

use stint_core::{TEAMS_MAX, TeamName};

#[derive(Debug)]
pub(super) struct TeamIndex {
    /// The indexes of each team's entries, in log order. They include the last one that was evicted, so that a reader that
    /// needs it gets an error.
    entries: BTreeMap<TeamName, VecDeque<u64>>,
    /// Nothing is known about entries before this index.
    start: u64,
}

impl TeamIndex {
    pub(super) const fn starting_at(start: u64) -> Self {
        Self { entries: BTreeMap::new(), start }
    }

    /// Adds an entry of a team. Entries before `oldest` have been evicted.
    pub(super) fn add(&mut self, team: TeamName, index: u64, oldest: u64) {
        // Removed teams would otherwise accumulate.
        if self.entries.len() >= 2 * TEAMS_MAX && !self.entries.contains_key(&team) {
            self.entries.retain(|_, own| own.back().is_some_and(|last| *last >= oldest));
            self.start = oldest;
        }
        let own = self.entries.entry(team).or_default();
        own.push_back(index);
        own.drain(..own.partition_point(|index| *index < oldest).saturating_sub(1));
    }

    pub(super) const fn covers(&self, from: u64) -> bool {
        from >= self.start
    }

    /// Returns the first index from `from` on that concerns one of these teams. Its entry may have been evicted.
    pub(super) fn first_from(&self, from: u64, teams: &[TeamName]) -> Option<u64> {
        let all = teams.iter().filter_map(|team| self.entries.get(team));
        all.filter_map(|own| own.get(own.partition_point(|index| *index < from))).min().copied()
    }
}
