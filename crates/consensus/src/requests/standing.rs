//! Standing claims: the leader keeps an idle worker's claim for a moment, and appends it right behind a submission.
//!
//! Both entries then share one commit. The log decides as always, so the worst outcome is a claim that gets nothing.

use stint_core::{Command, Refusal, Reply, WorkerId};
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout_at};

use crate::error::Error;
use crate::requests::handle::{Forward, IsNext, Proposed, Requests};

impl Requests {
    /// Proposes `claim` with the next job for whose action `is_next` holds. Returns `None` if `ended` completes first.
    pub(crate) async fn propose_standing(
        &self,
        worker: WorkerId,
        claim: &Command,
        is_next: IsNext,
        ended: impl Future<Output = ()>,
    ) -> Result<Option<Result<Reply, Refusal>>, Error> {
        let Ok(command) = self.prepare(claim, None).await? else { return Ok(None) };
        let (answer, mut answered) = oneshot::channel();
        self.standing.lock().insert(worker, (Forward { command, answer }, is_next));
        let early = tokio::select! {
            outcome = &mut answered => Some(outcome),
            () = ended => None,
        };
        let end = Instant::now() + self.node.timing.request;
        let outcome = match early {
            Some(outcome) => outcome.ok(),
            None if self.standing.lock().remove(&worker).is_some() => return Ok(None),
            None => timeout_at(end, answered).await.ok().and_then(Result::ok),
        };
        match outcome {
            Some(Proposed::Answered(index, answer)) => {
                self.node.wait_applied(index, end).await.map(|()| Some(answer))
            }
            Some(Proposed::NotLeader | Proposed::Refused(_)) => Ok(None),
            Some(Proposed::Unknown(reason)) => Err(Error::Unknown(reason)),
            None => Err(Error::Unknown("the claim got no answer".to_owned())),
        }
    }

    /// Removes the standing claim that is to follow `command`, if there is one.
    pub(super) fn take_standing(&self, command: &Command) -> Option<Forward> {
        let Command::Submit(new) = command else { return None };
        let mut standing = self.standing.lock();
        standing.retain(|_, (claim, _)| !claim.answer.is_closed());
        if standing.is_empty() || !self.node.is_leader() {
            return None;
        }
        let worker = *standing.iter().find(|(_, (_, is_next))| is_next(&new.spec.action))?.0;
        standing.remove(&worker).map(|(claim, _)| claim)
    }
}
