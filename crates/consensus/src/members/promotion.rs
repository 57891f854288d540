//! Decides when a learner has caught up, in rounds as in section 4.2.1 of Ongaro's dissertation on Raft.
//!
//! A round ends when the learner has the entry that was the last when the round began. A short round shows that
//! the learner keeps up. A small lag alone does not: in a short log, a learner that is stuck has one too.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

use crate::limits::{MEMBERSHIP_CHECK_INTERVAL, PROMOTION_LAG_MAX};
use crate::raft::node::Node;

/// The current round of each learner of this leader.
#[derive(Default)]
pub(super) struct Rounds(BTreeMap<u64, Round>);

struct Round {
    /// The index of the leader's last entry at `began`.
    goal: u64,
    began: Instant,
}

impl Rounds {
    /// Ends the rounds that are complete, and returns the learners that have caught up.
    pub(super) fn caught_up(&mut self, node: &Node) -> Vec<u64> {
        let metrics = node.metrics();
        let last = metrics.last_log_index.unwrap_or(0);
        let learners: Vec<_> =
            metrics.membership_config.membership().non_write_voter_ids().collect();
        self.0.retain(|id, _| learners.contains(id));
        let duration_max = MEMBERSHIP_CHECK_INTERVAL + 2 * node.timing.election_max;
        let has_caught_up = |id: &u64| {
            let round = self.0.entry(*id).or_insert_with(|| Round::until(last));
            let matched = metrics.replication.as_ref().and_then(|all| all.get(id)?.as_ref());
            matched.is_some_and(|at| round.advance(at.index, last, duration_max))
        };
        learners.into_iter().filter(has_caught_up).collect()
    }
}

impl Round {
    fn until(goal: u64) -> Self {
        Self { goal, began: Instant::now() }
    }

    /// Begins the next round if this one is complete, and returns whether the learner has caught up.
    fn advance(&mut self, matched: u64, last: u64, duration_max: Duration) -> bool {
        if matched < self.goal {
            return false;
        }
        let was_short = self.began.elapsed() <= duration_max;
        *self = Self::until(last);
        matched >= last || (was_short && matched + PROMOTION_LAG_MAX >= last)
    }
}
