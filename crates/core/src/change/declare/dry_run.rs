//! Dry runs of declarations. They run the code of the real command on a copy, so both refuse the same.

use crate::record::{Declare, Events, Refusal};
use crate::state::State;

impl State {
    /// Checks a declaration against this copy from [`Self::without_jobs`].
    pub fn dry_run(mut self, new: Declare) -> Result<(), Refusal> {
        self.try_renames(&new)?;
        super::apply_all(&mut self, &mut Events::new(), new).map(drop)
    }

    /// Returns a copy of the parts that declarations read.
    #[must_use]
    pub fn without_jobs(&self) -> Self {
        Self {
            now: self.now,
            level: self.level,
            revision: self.revision,
            last_generation: self.last_generation,
            index: self.index.outline(),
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
            tokens: self.tokens.clone(),
            failures: self.failures.counts_only(),
            paused: self.paused.clone(),
            last_revisions: self.last_revisions.clone(),
            former_names: self.former_names.clone(),
            identities: self.identities.clone(),
            ..Self::default()
        }
    }

    /// Applies only the renames of a declaration to a copy of the state, against which a proposer can plan the other
    /// changes. The copy is unusable after a refusal.
    pub fn try_renames(&mut self, new: &Declare) -> Result<(), Refusal> {
        super::rename::apply(self, &mut Events::new(), new)
    }
}
