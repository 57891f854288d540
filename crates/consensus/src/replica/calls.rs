//! The shortcuts by which a short job needs only two commits.

use stint_core::{Command, Refusal, Reply, WorkerId};
use tokio::sync::Notify;

use crate::error::Error;
use crate::replica::Replica;

impl Replica {
    /// Keeps a worker's claim until `ended` completes, and proposes it in one commit with the next job for whose action
    /// `is_next` holds. Returns `None` if the claim has not entered the log.
    pub async fn propose_standing(
        &self,
        worker: WorkerId,
        claim: &Command,
        is_next: impl Fn(&str) -> bool + Send + 'static,
        ended: impl Future<Output = ()>,
    ) -> Result<Option<Result<Reply, Refusal>>, Error> {
        self.requests().propose_standing(worker, claim, Box::new(is_next), ended).await
    }

    /// Returns the signal by which this replica's gateway asks its worker to register the tokens of its runs.
    pub fn token_requests(&self) -> &Notify {
        &self.requests().wants_token
    }
}
