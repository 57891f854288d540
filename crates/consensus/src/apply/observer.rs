//! A hook that observes each applied entry. The simulation's checker uses it; production replicas have none.

use std::fmt::Debug;

use stint_core::{Budget, Event, State};

/// An entry that was just applied, with its results.
#[derive(Debug, Clone, Copy)]
pub struct AppliedEntry<'a> {
    /// The log index of the entry.
    pub index: u64,
    /// The term of the leader that appended it.
    pub term: u64,
    /// The encoded command as stored in the log, or `None` for blank and membership entries.
    pub command: Option<&'a [u8]>,
    /// The events that the entry produced.
    pub events: &'a [Event],
    /// The state after the entry.
    pub state: &'a State,
}

/// Observes each entry as it is applied, before any reader can see it.
pub trait ApplyObserver: Debug + Send + Sync {
    /// Called for each applied entry. The replica is blocked during the call, so do not call back into it.
    fn applied(&self, entry: AppliedEntry<'_>);

    /// Called when a snapshot that ends at `index` has replaced the state.
    fn installed(&self, index: u64, state: &State);

    /// Returns the budget of each entry, which must be the same on all replicas.
    fn budget(&self) -> Budget {
        Budget::DEFAULT
    }
}
