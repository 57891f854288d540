//! Rejects commands that need a higher feature level than the cluster has.

use stint_core::{Command, Level};

use crate::error::Error;
use crate::requests::handle::Requests;

impl Requests {
    /// Rejects a command that needs a higher feature level than the cluster has. This replica may not have
    /// applied a recent raise, so it runs a read barrier before rejecting.
    pub(crate) async fn require_level(&self, command: &Command) -> Result<(), Error> {
        // The barrier also waits for the first level of a new cluster.
        let must_wait = self.is_bootstrapping() && !matches!(command, Command::RaiseLevel { .. });
        if !must_wait && self.check_level_for(command).is_ok() {
            return Ok(());
        }
        Box::pin(self.barrier()).await?;
        self.check_level_for(command)
    }

    /// Checks a command against the locally applied feature level. A stale rejection is safe to retry, and an
    /// acceptance stays valid because the level never falls.
    pub(crate) fn check_level_for(&self, command: &Command) -> Result<(), Error> {
        let needs = command.needs_level();
        if needs == Level::FIRST {
            return Ok(());
        }
        let has = self.level();
        if needs <= has { Ok(()) } else { Err(Error::LevelTooLow { needs, has }) }
    }
}
