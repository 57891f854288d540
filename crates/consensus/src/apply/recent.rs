//! The in-memory ring buffers of recent events that subscribers read.

use std::collections::{VecDeque, vec_deque};
use std::sync::Arc;

use stint_core::{Event, TeamName, Timestamp, Topic};

use crate::limits::{
    APPLY_BATCH_MAX, EVENTS_BATCH_BYTES_MAX, EVENTS_BYTES, EVENTS_BYTES_MAX, EVENTS_RETAINED_MIN,
};

mod teams;

use teams::TeamIndex;
pub(crate) use teams::TeamPart;

/// The events of one log entry. Events are a function of the log, so every replica has the same events at the
/// same index.
#[derive(Debug, Clone)]
pub struct EntryEvents {
    /// The index of the entry.
    pub index: u64,
    /// The timestamp of the entry.
    pub at: Timestamp,
    /// The events in order; never empty. Output events carry no lines, so read those from the replica.
    pub events: Arc<[Event]>,
    /// The number of each event, if those of other teams are missing.
    numbers: Option<Arc<[u32]>>,
}

impl EntryEvents {
    /// Returns the events that clients can watch, each with its number among all such events of the entry.
    pub fn numbered(&self) -> impl Iterator<Item = (&Event, u32)> {
        let numbers = self.numbers.iter().flat_map(|all| all.iter().copied());
        public(&self.events).zip(numbers.chain(0..))
    }
}

fn public(events: &[Event]) -> impl Iterator<Item = &Event> {
    events.iter().filter(|it| !matches!(it.describe().1, Topic::Output(_) | Topic::Internal))
}

/// The index and timestamp of a log entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Position {
    pub(crate) index: u64,
    pub(crate) at: Timestamp,
}

/// The requested range starts before the oldest retained entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct TooOld {
    /// The first index from which all events are retained.
    pub(crate) oldest: u64,
}

/// The events of the most recently applied entries.
#[derive(Debug)]
pub(crate) struct Recent {
    changes: Ring,
    /// Output events have their own ring, so that a noisy job cannot evict all other events.
    output: Ring,
    teams: TeamIndex,
    /// The index of the next entry to apply.
    next: u64,
    /// The timestamp of the last applied entry.
    at: Timestamp,
}

impl Recent {
    /// Creates an empty buffer that starts after the given entry, or at the start of the log.
    pub(crate) fn after(position: Option<Position>) -> Self {
        let (next, at) = position
            .map_or((0, Timestamp::default()), |position| (position.index + 1, position.at));
        let teams = TeamIndex::starting_at(next);
        Self { changes: Ring::from(next), output: Ring::from(next), teams, next, at }
    }

    /// Returns the index of the next entry to apply.
    pub(crate) fn next(&self) -> u64 {
        self.next
    }

    /// Returns the timestamp of the last applied entry.
    pub(crate) fn at(&self) -> Timestamp {
        self.at
    }

    /// Returns the index after the last entry with a state change, and after the last entry with output.
    pub(crate) fn ends(&self) -> (u64, u64) {
        (self.changes.end(), self.output.end())
    }

    /// Appends the events of the next applied entry.
    pub(crate) fn add(&mut self, Position { index, at }: Position, mut events: Vec<Event>) {
        assert!(index >= self.next, "got entry {index}, expected {} or later", self.next);
        (self.next, self.at) = (index + 1, at);
        let mut is_output = true;
        for event in &mut events {
            if let Event::LinesAppended { lines, .. } = event {
                *lines = Vec::new().into();
            } else {
                is_output = false;
            }
        }
        if !events.is_empty() {
            let ring = if is_output { &mut self.output } else { &mut self.changes };
            ring.push(EntryEvents { index, at, events: events.into(), numbers: None });
        }
    }

    /// Returns a batch of entries starting at `from`, and the index to continue from. The batch has at least
    /// one entry if any is available.
    pub(crate) fn from(
        &self,
        from: u64,
        has_output: bool,
    ) -> Result<(Vec<EntryEvents>, u64), TooOld> {
        let mut changes = self.changes.since(from)?.peekable();
        let output = if has_output { self.output.since(from)? } else { vec_deque::Iter::default() };
        let mut output = output.peekable();
        let available = changes.len() + output.len();
        let (mut batch, mut bytes) = (Vec::with_capacity(available.min(APPLY_BATCH_MAX)), 0);
        while bytes < EVENTS_BATCH_BYTES_MAX {
            let is_output_next = match (changes.peek(), output.peek()) {
                (Some((change, _)), Some((output, _))) => output.index < change.index,
                (change, _) => change.is_none(),
            };
            let next = if is_output_next { output.next() } else { changes.next() };
            let Some((entry, size)) = next else { return Ok((batch, from.max(self.next))) };
            bytes += size;
            batch.push(entry.clone());
        }
        let next = batch.last().map_or(from, |last| last.index + 1);
        Ok((batch, next))
    }

    /// Records that an added entry has a change that concerns a team. Call it in log order for each team.
    pub(crate) fn add_for_team(&mut self, team: TeamName, part: TeamPart) {
        self.teams.add(team, part, self.changes.oldest);
    }

    /// Returns the size of a team's reserved events, and the most that it can keep now.
    pub(crate) fn bytes_of(&self, team: &str) -> [usize; 2] {
        self.teams.bytes_of(team)
    }

    /// Like [`Self::from`], but returns only the entries that concern these teams.
    pub(crate) fn of_teams(
        &self,
        mut from: u64,
        teams: &[TeamName],
    ) -> Result<(Vec<EntryEvents>, u64), TooOld> {
        if !self.teams.covers(from) {
            return Err(TooOld { oldest: self.changes.oldest });
        }
        let (mut batch, mut bytes) = (Vec::new(), 0);
        while bytes < EVENTS_BATCH_BYTES_MAX {
            let Some(index) = self.teams.first_from(from, teams) else {
                return Ok((batch, from.max(self.next)));
            };
            let found = match self.changes.since(index) {
                Ok(mut rest) => rest.next().cloned(),
                Err(too_old) => Some(self.teams.reserved(index, teams).ok_or(too_old)?),
            };
            if let Some((entry, size)) = found {
                bytes += size;
                batch.push(entry);
            }
            from = index + 1;
        }
        Ok((batch, from))
    }
}

/// A size-limited queue of entries and their sizes, oldest first.
#[derive(Debug)]
struct Ring {
    entries: VecDeque<(EntryEvents, usize)>,
    bytes: usize,
    /// The first index from which all events are retained.
    oldest: u64,
}

impl Ring {
    fn from(oldest: u64) -> Self {
        Self { entries: VecDeque::new(), bytes: 0, oldest }
    }

    fn end(&self) -> u64 {
        self.entries.back().map_or(self.oldest, |(last, _)| last.index + 1)
    }

    fn push(&mut self, entry: EntryEvents) {
        let own = size_of::<(EntryEvents, usize)>();
        let bytes = own + Event::memory_bytes(&entry.events);
        self.bytes += bytes;
        self.entries.push_back((entry, bytes));
        // Always keep the newest entry, or subscribers could never receive a very large batch.
        while (self.bytes > EVENTS_BYTES_MAX && self.entries.len() > 1)
            || (self.bytes > EVENTS_BYTES && self.entries.len() > EVENTS_RETAINED_MIN)
        {
            let Some((first, bytes)) = self.entries.pop_front() else { return };
            self.bytes -= bytes;
            self.oldest = first.index + 1;
        }
    }

    fn since(&self, from: u64) -> Result<vec_deque::Iter<'_, (EntryEvents, usize)>, TooOld> {
        if from < self.oldest {
            return Err(TooOld { oldest: self.oldest });
        }
        Ok(self.entries.range(self.entries.partition_point(|(kept, _)| kept.index < from)..))
    }
}

#[cfg(test)]
mod tests;
