//! Lets the caller schedule log writes in place of the writer thread.

use std::{
    fmt::{self, Debug, Formatter},
    sync::{Arc, Weak},
};

use super::writer::Shared;

/// Decides when queued changes are written. A simulation uses this, because the events between an append and
/// its sync must be deterministic.
pub trait Pace: Debug + Send + Sync {
    /// Called when changes are queued. They are not written until [`Turn::write`], unless a caller blocks on
    /// them. This is not called again before then.
    fn queued(&self, turn: Turn);
}

/// A one-time permit to write queued changes.
pub struct Turn(Weak<Shared>);

impl Turn {
    pub(super) fn new(shared: &Arc<Shared>) -> Self {
        Self(Arc::downgrade(shared))
    }

    /// Writes one group commit, and runs its completion callbacks.
    pub fn write(self) {
        if let Some(shared) = self.0.upgrade() {
            shared.take_turn();
        }
    }
}

impl Debug for Turn {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str("Turn")
    }
}
