//! Applies committed entries to the state, persists history and output, and publishes events.

pub(crate) mod applied;
pub(crate) mod audit_lines;
pub(crate) mod caller_team;
pub(crate) mod disk_growth;
pub(crate) mod events;
pub(crate) mod failed_entry;
pub(crate) mod missing_output;
pub(crate) mod observer;
pub(crate) mod output;
pub(crate) mod persist;
pub(crate) mod recent;
mod replay_work;
pub(crate) mod restored;
mod revisions;
pub(crate) mod run_stats;
pub(crate) mod state_machine;
