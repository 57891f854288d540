//! Dry runs of declarations. They run the code of the real command on a copy, so both refuse the same.

use crate::record::{Declare, Events, Refusal};
use crate::state::State;

impl State {
    /// Returns a function that checks a declaration against this state, and changes nothing. The function owns a copy
    /// of the parts that declarations read, so it can run without a lock on the state.
    pub fn dry_run(&self) -> impl FnOnce(Declare) -> Result<(), Refusal> + Send + use<> {
        let mut copy = Self {
            now: self.now,
            level: self.level,
            revision: self.revision,
            last_generation: self.last_generation,
            index: self.index.clone(),
            workers: self.workers.clone(),
            roster: self.roster.clone(),
            crons: self.crons.clone(),
            action_configs: self.action_configs.clone(),
            declared: self.declared.clone(),
            calendars: self.calendars.clone(),
            rules: self.rules.clone(),
            retained: self.retained.clone(),
            teams: self.teams.clone(),
            secrets: self.secrets.clone(),
            ..Self::default()
        };
        move |new| {
            copy.try_renames(&new)?;
            super::apply_all(&mut copy, &mut Events::new(), new).map(drop)
        }
    }

    /// Applies only the renames of a declaration to a copy of the state, against which a proposer can plan the other
    /// changes. The copy is unusable after a refusal.
    pub fn try_renames(&mut self, new: &Declare) -> Result<(), Refusal> {
        super::rename::apply(self, &mut Events::new(), new)
    }
}
