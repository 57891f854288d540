//! Applies committed entries to the state, persists history and output, and publishes events.

pub(crate) mod consequences;
pub(crate) mod event_size;
pub(crate) mod events;
pub(crate) mod missing;
pub(crate) mod recent;
pub(crate) mod restored;
pub(crate) mod state_machine;
pub(crate) mod witness;
