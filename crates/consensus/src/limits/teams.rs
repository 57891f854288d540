//! The limits of what a replica keeps and measures for teams.

/// The size of the events that are kept for teams after the shared ring has evicted them.
pub(crate) const TEAM_EVENTS_BYTES: usize = 8 * 1024 * 1024;

/// The leader measures the storage of a team without unfinished jobs only once in this many rounds.
pub(crate) const IDLE_TEAM_SAMPLE_ROUNDS: u32 = 10;
