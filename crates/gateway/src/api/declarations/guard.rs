//! Checks that do not depend on the differences: memory to parse a text, and the refusals of a dry run.

use stint_consensus::MemoryUsage;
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
        self.run_blocking(caller, move || Ok(replica.with_state(State::without_jobs).dry_run(*new)))
            .await
    }
}

/// Refuses a text that would take this replica past its memory limit while it is parsed.
pub(super) fn check_memory(text: &str, memory: MemoryUsage) -> Result<(), ApiError> {
    let needed = stint_declare::memory_to_read(text)
        .map_err(|reason| ApiError::invalid_value("text", reason))?;
    if needed <= memory.limit_bytes.saturating_sub(memory.used_bytes) {
        return Ok(());
    }
    let message = format!(
        "reading these declarations needs about {} MiB, and this replica uses {memory}: split them into \
         several sets, or give the replicas more memory",
        needed.div_ceil(1 << 20)
    );
    Err(if needed > memory.limit_bytes {
        ApiError::InvalidParameters(message)
    } else {
        ApiError::TooManyRequests(message)
    })
}
