//! Checks that do not depend on the differences: memory to parse a text, and the refusals of a dry run.

use stint_core::{Command, Declare, Refusal, State};

use crate::api::{Api, ApiError, Caller};

impl Api {
    /// Returns the refusal that proposing this declaration would get, and proposes nothing.
    pub(super) async fn dry_run(
        &self,
        caller: &Caller,
        new: Declare,
    ) -> Result<Result<(), Refusal>, ApiError> {
        let command = Command::Declare(Box::new(new));
        if let Err(refusal) = self.replica.check_proposal(&caller.origin(), &command).await? {
            return Ok(Err(refusal));
        }
        let Command::Declare(new) = command else { unreachable!("it was made above") };
        let replica = self.replica.clone();
        self.work(caller, move || Ok(replica.with_state(State::dry_run)(*new))).await
    }
}
