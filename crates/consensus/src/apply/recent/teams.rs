//! Indexes the recent entries by team, so that a team's watch does not visit the entries of other teams, and keeps each
//! team's events after the shared ring has evicted them.
//!
//! One entry can have thousands of events of a busy team and one of another, so a team keeps only its own part. When
//! the parts exceed [`TEAM_EVENTS_BYTES`], the team with the most loses its oldest.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use stint_core::{ActionName, Event, State, TEAMS_MAX, TeamName};

use super::{EntryEvents, Position, public};
use crate::limits::TEAM_EVENTS_BYTES;

/// An eviction frees one in this many of a team's bytes, so that few entries have to search for the largest team.
const EVICTION_DIVISOR: usize = 16;

#[derive(Debug)]
pub(super) struct TeamIndex {
    teams: BTreeMap<TeamName, TeamEntries>,
    /// The size of all parts.
    bytes: usize,
    /// Nothing is known about entries before this index.
    start: u64,
}

#[derive(Debug, Default)]
struct TeamEntries {
    /// The indexes of the team's entries, in log order. They include the last one that was lost, so that a reader that
    /// needs it gets an error.
    indexes: VecDeque<u64>,
    /// The team's parts of the newest of those entries.
    parts: VecDeque<TeamPart>,
    bytes: usize,
}

/// The events of one entry that a team may see.
#[derive(Debug)]
pub(crate) struct TeamPart {
    pub(super) position: Position,
    /// Each event after its number in the entry.
    pub(super) events: Vec<(u32, Event)>,
    pub(super) bytes: usize,
}

impl TeamPart {
    /// Divides an entry's events among the teams. `deleted` has the actions of the jobs that it deletes from history.
    pub(crate) fn split<'a>(
        state: &State,
        position: Position,
        events: &[Event],
        deleted: impl IntoIterator<Item = &'a ActionName>,
    ) -> BTreeMap<TeamName, Self> {
        let deleting: BTreeSet<_> =
            deleted.into_iter().filter_map(|it| state.team_of_action(it)).collect();
        let mut all = BTreeMap::new();
        for (number, event) in (0..).zip(public(events)) {
            let deleting = deleting.iter().copied().filter(|_| matches!(event, Event::Deleted(_)));
            let mut bytes = None;
            for team in state.teams_of_topic(event.describe().1).chain(deleting) {
                let empty = Self { position, events: Vec::new(), bytes: size_of::<Self>() };
                let part = all.entry(team.clone()).or_insert(empty);
                part.bytes +=
                    *bytes.get_or_insert_with(|| Event::memory_bytes(std::slice::from_ref(event)));
                part.events.push((number, event.clone()));
            }
        }
        all
    }
}

impl TeamIndex {
    pub(super) const fn starting_at(start: u64) -> Self {
        Self { teams: BTreeMap::new(), bytes: 0, start }
    }

    /// Adds an entry of a team. The shared ring has evicted the entries before `oldest`.
    pub(super) fn add(&mut self, team: TeamName, part: TeamPart, oldest: u64) {
        // Removed teams would otherwise accumulate.
        if self.teams.len() >= 2 * TEAMS_MAX && !self.teams.contains_key(&team) {
            self.teams.retain(|_, own| own.indexes.back().is_some_and(|last| *last >= oldest));
            self.bytes = self.teams.values().map(|own| own.bytes).sum();
            self.start = oldest;
        }
        let own = self.teams.entry(team).or_default();
        let kept = own.parts.front().unwrap_or(&part).position.index.min(oldest);
        own.indexes.drain(..own.indexes.partition_point(|index| *index < kept).saturating_sub(1));
        own.indexes.push_back(part.position.index);
        own.bytes += part.bytes;
        self.bytes += part.bytes;
        own.parts.push_back(part);
        while self.bytes > TEAM_EVENTS_BYTES
            && let Some(largest) = self.teams.values_mut().max_by_key(|own| own.bytes)
        {
            self.bytes -= largest.evict();
        }
    }

    pub(super) const fn covers(&self, from: u64) -> bool {
        from >= self.start
    }

    /// Returns the first index from `from` on that concerns one of these teams. Its entry may have been evicted.
    pub(super) fn first_from(&self, from: u64, teams: &[TeamName]) -> Option<u64> {
        let all = teams.iter().filter_map(|team| self.teams.get(team)).map(|own| &own.indexes);
        all.filter_map(|own| own.get(own.partition_point(|index| *index < from))).min().copied()
    }

    /// Joins these teams' parts of an entry, and adds their size. Returns `None` if a team has lost events from there on.
    pub(super) fn reserved(&self, index: u64, teams: &[TeamName]) -> Option<(EntryEvents, usize)> {
        let mut parts = Vec::new();
        for own in teams.iter().filter_map(|team| self.teams.get(team)) {
            let next = own.indexes.get(own.indexes.partition_point(|it| *it < index));
            let part = own.parts.get(own.parts.partition_point(|it| it.position.index < index));
            if next != part.map(|it| &it.position.index) {
                return None;
            }
            parts.extend(part.filter(|it| it.position.index == index));
        }
        let all: BTreeMap<_, _> = parts.iter().flat_map(|it| &it.events).cloned().collect();
        let (at, numbers) = (parts.first()?.position.at, Some(all.keys().copied().collect()));
        let entry = EntryEvents { index, at, events: all.into_values().collect(), numbers };
        Some((entry, parts.iter().map(|it| it.bytes).sum()))
    }

    pub(super) fn bytes_of(&self, team: &str) -> [usize; 2] {
        let used = self.teams.get(team).map_or(0, |own| own.bytes);
        let sharers = self.teams.len() + usize::from(!self.teams.contains_key(team));
        [used, (TEAM_EVENTS_BYTES - self.bytes + used).max(TEAM_EVENTS_BYTES / sharers)]
    }
}

impl TeamEntries {
    /// Removes the oldest parts, and returns their size.
    fn evict(&mut self) -> usize {
        let mut freed = 0;
        while freed <= self.bytes / EVICTION_DIVISOR
            && let Some(part) = self.parts.pop_front()
        {
            freed += part.bytes;
        }
        self.bytes -= freed;
        self.parts.shrink_to(2 * self.parts.len());
        freed
    }
}
