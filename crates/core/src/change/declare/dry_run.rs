//! Dry runs of declarations. They run the code of the real command on a copy, so both refuse the same.

use crate::record::{Declare, Events, Refusal};
use crate::state::{Outline, State};

impl Outline {
    /// Returns the refusal that the state would give a declaration.
    pub fn dry_run(self, new: Declare) -> Result<(), Refusal> {
        let mut state = self.into_state();
        state.try_renames(&new)?;
        super::apply_all(&mut state, &mut Events::new(), new).map(drop)
    }
}

impl State {
    /// Applies only the renames of a declaration to a copy of the state, against which a proposer can plan the other
    /// changes. The copy is unusable after a refusal.
    pub fn try_renames(&mut self, new: &Declare) -> Result<(), Refusal> {
        super::rename::apply(self, &mut Events::new(), new)
    }
}
