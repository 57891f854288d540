//! A counter that requires the next feature level. Only builds for upgrade tests have it.

use stint_core::{Command, State};

use super::{Api, ApiError};

impl Api {
    /// Increments the counter and returns its new value.
    pub(crate) async fn notch(&self) -> Result<u64, ApiError> {
        self.replica.propose(Command::Notch).await??;
        self.notches().await
    }

    /// Returns the counter's value.
    pub(crate) async fn notches(&self) -> Result<u64, ApiError> {
        self.replica.barrier().await?;
        Ok(self.replica.with_state(State::notches))
    }
}
