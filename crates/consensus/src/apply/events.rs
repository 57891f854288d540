//! Subscriptions to the events that this replica applies. All subscribers read one shared buffer, each at its
//! own pace. A subscriber that falls behind the buffer gets an error and must read the state again.

use std::sync::Arc;

use parking_lot::Mutex;
use stint_core::{Event, TeamName, Timestamp};
use tokio::sync::watch;

use crate::apply::recent::{EntryEvents, Position, Recent, TeamPart};
use crate::error::Error;

/// The buffer of recent events, shared by the applier and all subscribers.
#[derive(Debug)]
pub(crate) struct Feed {
    recent: Mutex<Recent>,
    /// The index after the last entry with an event other than output. Most entries in an idle cluster are
    /// heartbeats, which have no events and wake no subscriber.
    changes: watch::Sender<u64>,
    /// The index after the last entry with any event, including output.
    all: watch::Sender<u64>,
}

impl Feed {
    /// Creates an empty feed that starts after the given entry.
    pub(crate) fn after(position: Option<Position>) -> Self {
        let recent = Recent::after(position);
        let updates = || watch::Sender::new(recent.next());
        Self { changes: updates(), all: updates(), recent: Mutex::new(recent) }
    }

    /// Appends the events of applied entries, in log order. `of_teams` has each team's part of them.
    pub(crate) fn add(
        &self,
        entries: impl Iterator<Item = (Position, Vec<Event>)>,
        of_teams: Vec<(TeamName, TeamPart)>,
    ) {
        self.change(|recent| {
            entries.for_each(|(position, events)| recent.add(position, events));
            for (team, part) in of_teams {
                recent.add_for_team(team, part);
            }
        });
    }

    /// Clears the feed after a snapshot install, which skips the events up to the given entry.
    pub(crate) fn reset(&self, position: Option<Position>) {
        self.change(|recent| *recent = Recent::after(position));
    }

    pub(crate) fn bytes_of(&self, team: &str) -> [usize; 2] {
        self.recent.lock().bytes_of(team)
    }

    fn change(&self, change: impl FnOnce(&mut Recent)) {
        let (changes, output) = {
            let mut recent = self.recent.lock();
            change(&mut recent);
            recent.ends()
        };
        for (updates, end) in [(&self.changes, changes), (&self.all, changes.max(output))] {
            updates.send_if_modified(|last| std::mem::replace(last, end) != end);
        }
    }
}

/// A cursor over the events that this replica applies. It buffers nothing itself.
#[derive(Debug)]
pub struct Events {
    feed: Arc<Feed>,
    updates: watch::Receiver<u64>,
    stopping: watch::Receiver<bool>,
    next: u64,
    has_output: bool,
    /// `None` selects all entries.
    teams: Option<Vec<TeamName>>,
}

impl Events {
    /// Creates a cursor at index `from`, which may be in the future. `None` starts at the next entry.
    pub(crate) fn new(feed: Arc<Feed>, from: Option<u64>, stopping: watch::Receiver<bool>) -> Self {
        let updates = feed.changes.subscribe();
        let next = from.unwrap_or_else(|| feed.recent.lock().next());
        Self { feed, updates, stopping, next, has_output: false, teams: None }
    }

    /// Includes [`Event::LinesAppended`] events, which can be very frequent.
    #[must_use]
    pub fn with_output(self) -> Self {
        Self { updates: self.feed.all.subscribe(), has_output: true, ..self }
    }

    /// Selects only the entries with a change that concerns one of these teams. The cursor does not visit other entries,
    /// and does not fail when they are evicted.
    #[must_use]
    pub fn of_teams(self, teams: Vec<TeamName>) -> Self {
        Self { teams: Some(teams), ..self }
    }

    /// Returns the index of the next entry to read. All earlier events have been returned.
    pub fn next_index(&self) -> u64 {
        self.next
    }

    /// Returns the timestamp of the last entry that this replica applied.
    pub fn time(&self) -> Timestamp {
        self.feed.recent.lock().at()
    }

    /// Returns the next batch of events in log order, without waiting. A batch is limited in bytes, and is
    /// empty if the cursor has caught up.
    ///
    /// # Errors
    /// [`Error::Compacted`] if the next events were evicted. The cursor moves to the oldest retained entry.
    pub fn take(&mut self) -> Result<Vec<EntryEvents>, Error> {
        let found = match &self.teams {
            Some(teams) => self.feed.recent.lock().of_teams(self.next, teams),
            None => self.feed.recent.lock().from(self.next, self.has_output),
        };
        let wanted = self.next;
        let (batch, next) = found.map_err(|old| {
            self.next = old.oldest;
            Error::Compacted { wanted, oldest: old.oldest }
        })?;
        self.next = next;
        Ok(batch)
    }

    /// Waits for the next non-empty batch of events. This method is cancel safe.
    ///
    /// # Errors
    /// The errors of [`Self::take`], and [`Error::ShuttingDown`] once the replica has stopped.
    pub async fn next(&mut self) -> Result<Vec<EntryEvents>, Error> {
        loop {
            self.updates.mark_unchanged();
            let batch = self.take()?;
            if !batch.is_empty() {
                return Ok(batch);
            }
            tokio::select! {
                Ok(()) = self.updates.changed() => {}
                _ = self.stopping.wait_for(|stopping| *stopping) => return Err(Error::ShuttingDown),
            }
        }
    }
}
