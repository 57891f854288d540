//! Lets the operator keep the cluster at its feature level. `members/level.rs` raises it otherwise.

use crate::replica::Replica;

impl Replica {
    /// Changes whether this replica keeps the cluster at its feature level.
    pub fn hold_level(&self, holds: bool) {
        self.0.group.hold_level(holds);
    }
}
