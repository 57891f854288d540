//! Decides whether callers should be sent to this replica.
//!
//! A replica that is not ready still tries to serve, so being wrong costs nothing where no other replica is ready. Load
//! alone never makes the leader unready, so that a load balancer keeps at least one replica.

use futures_util::future::BoxFuture;

use crate::limits::{CATCH_UP_TIMEOUT, READINESS_STEPS};
use crate::replica::Replica;

impl Replica {
    /// Fails with the reason why this replica is not ready. A follower confirms with its leader that it is up to date.
    pub fn check_ready(&self) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async {
            let mut barrier = self.barrier();
            for _ in 0..READINESS_STEPS {
                self.check_ready_now()?;
                if self.has_committed_as_leader() {
                    return Ok(());
                }
                let step = tokio::time::timeout(CATCH_UP_TIMEOUT / READINESS_STEPS, &mut barrier);
                if let Ok(outcome) = step.await {
                    return outcome.map_err(|error| error.to_string());
                }
            }
            Err(behind())
        })
    }

    /// Like [`Self::check_ready`], with only what this replica knows already. It is cheap enough for every connection.
    pub fn check_ready_now(&self) -> Result<(), String> {
        let node = self.node();
        let failure = node.failure.current_error().map(|error| error.to_string());
        let reason = failure
            .or_else(|| self.0.group.no_vote_reason())
            .or_else(|| node.leader_outage().map(|outage| outage.to_string()));
        reason.map_or(Ok(()), Err)?;
        // Raft replaces a leader within this time, so a shorter silence may be due to load.
        if node.quiet_for() >= 2 * node.timing.election_max {
            return Err("heartbeats are overdue".to_owned());
        }
        if node.leader_contact.is_isolated(node.quiet_for()) {
            return Err("a majority of the voters is out of reach".to_owned());
        }
        if !node.is_leader() {
            if node.leader_contact.elapsed().is_none() {
                return Err("no leader is known".to_owned());
            }
            // If the leader is the cause, the followers replace it within this time.
            if node.leader_contact.link.broken_for() >= Some(node.timing.election_min) {
                return Err("the link to the leader is blocked or slow".to_owned());
            }
            self.requests().check_space_to_follow().map_err(|error| error.to_string())?;
        }
        self.requests().check_floor()?;
        node.behind_for().map_or(Ok(()), |_| Err(behind()))
    }

    /// Returns whether this replica leads, and has applied all entries of earlier terms.
    fn has_committed_as_leader(&self) -> bool {
        let metrics = self.node().metrics();
        metrics.state.is_leader()
            && metrics.last_applied.is_some_and(|id| id.leader_id.term == metrics.current_term)
    }
}

fn behind() -> String {
    format!("this replica did not catch up with its leader within {} s", CATCH_UP_TIMEOUT.as_secs())
}
