//! Holds requests back while the cluster is below the floor, and rejects commands that need a higher level than it has.

use stint_core::{Command, Feature, Level, MembersChange};

use crate::error::Error;
use crate::requests::handle::Requests;

impl Requests {
    /// Returns the locally applied feature level.
    pub(crate) fn level(&self) -> Level {
        self.node.applied.read().state.level()
    }

    /// Rejects a command that needs a higher feature level than the cluster has. This replica may not have
    /// applied a recent raise, so it runs a read barrier before rejecting. The barrier also waits for the floor.
    pub(crate) async fn require_level(&self, command: &Command) -> Result<(), Error> {
        if self.check_level_for(command).is_ok() {
            return Ok(());
        }
        Box::pin(self.barrier()).await?;
        self.check_level_for(command)
    }

    /// Checks a command against the locally applied feature level. A stale rejection is safe to retry, and an
    /// acceptance stays valid because the level never falls.
    pub(crate) fn check_level_for(&self, command: &Command) -> Result<(), Error> {
        let has = self.level();
        let needs = command.newer_feature().map_or(Level::FLOOR, Feature::level);
        let is_for_raise = matches!(command, Command::RaiseLevel { .. })
            || matches!(command, Command::Members(it) if matches!(**it, MembersChange::Join { .. }));
        if needs <= has || is_for_raise {
            return Ok(());
        }
        let is_held = has >= Level::FLOOR && self.node.peer_table.is_level_held();
        Err(Error::LevelTooLow { needs, has, is_held })
    }

    /// Fails with the reason while this replica has not applied the floor.
    pub(crate) fn check_floor(&self) -> Result<(), String> {
        if self.level() >= Level::FLOOR {
            return Ok(());
        }
        Err(match self.node.leader() {
            Some(_) => format!("the cluster has not reached feature level {} yet", Level::FLOOR),
            None => "none is known".to_owned(),
        })
    }
}
