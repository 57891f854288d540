//! Detects that contact with the leader was lost.
//!
//! Raft keeps reporting the last known leader, possibly this replica, however stale that is. With pre-vote, a
//! replica in a minority partition never starts a new term that would clear it. After a timeout, this module
//! therefore reports that there is no leader.

use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use openraft::{Instant as _, RaftMetrics};
use stint_core::WorkerId;
use tokio::time::Instant;

use crate::config::Timing;
use crate::limits::OUTAGE_TIMEOUT_FACTOR;
use crate::raft_types::Types;

/// When this replica last received a leader's message, or became the leader.
pub(crate) struct LeaderContact {
    started: Instant,
    /// Milliseconds since `started`. Startup counts as contact, to allow time for an election.
    last_ms: AtomicU64,
}

impl Default for LeaderContact {
    fn default() -> Self {
        Self { started: Instant::now(), last_ms: AtomicU64::new(0) }
    }
}

impl LeaderContact {
    /// Records contact with a leader.
    pub(crate) fn record(&self) {
        let now_ms = u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX);
        self.last_ms.fetch_max(now_ms, Ordering::Relaxed);
    }

    /// Returns the time since the last contact, or `None` if there was none since startup.
    pub(crate) fn elapsed(&self) -> Option<Duration> {
        (self.last_ms.load(Ordering::Relaxed) > 0).then(|| self.age())
    }

    /// Returns the current leader outage of replica `us`, if any, according to the Raft metrics.
    pub(crate) fn outage(
        &self,
        us: u64,
        timing: &Timing,
        metrics: &RaftMetrics<Types>,
    ) -> Option<LeaderOutage> {
        let is_own = metrics.state.is_leader();
        let mut duration = self.age();
        if is_own {
            if metrics.membership_config.membership().voter_ids().all(|voter| voter == us) {
                return None;
            }
            let ack_age = metrics.last_quorum_acked.as_ref().map(|at| at.elapsed());
            duration = ack_age.map_or(duration, |ack_age| ack_age.min(duration));
        }
        let last = metrics.current_leader.and_then(WorkerId::new);
        (duration >= limit(timing)).then_some(LeaderOutage { last, is_own, duration })
    }

    fn age(&self) -> Duration {
        let last = Duration::from_millis(self.last_ms.load(Ordering::Relaxed));
        self.started.elapsed().saturating_sub(last)
    }
}

/// A period without leader contact that is longer than an election takes, as seen by one replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LeaderOutage {
    /// The last known leader.
    pub last: Option<WorkerId>,
    /// Whether this replica was the leader and has lost its quorum.
    pub is_own: bool,
    /// The time since the last contact.
    pub duration: Duration,
}

impl fmt::Display for LeaderOutage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seconds = self.duration.as_secs();
        if self.is_own {
            return write!(
                f,
                "this replica was the leader, but has had no contact with a majority for {seconds} s"
            );
        }
        write!(f, "no contact with a leader for {seconds} s")?;
        match self.last {
            Some(last) => write!(f, "; the last leader was replica {last}"),
            None => Ok(()),
        }
    }
}

/// Returns how long a replica goes without leader contact before it reports no leader.
fn limit(timing: &Timing) -> Duration {
    timing.election_max * OUTAGE_TIMEOUT_FACTOR
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_message_names_the_last_leader_and_the_duration() {
        let outage = LeaderOutage {
            last: WorkerId::new(7),
            is_own: false,
            duration: Duration::from_millis(12_700),
        };
        assert_eq!(
            outage.to_string(),
            "no contact with a leader for 12 s; the last leader was replica 000000000007"
        );
        let own = LeaderOutage { is_own: true, ..outage };
        assert_eq!(
            own.to_string(),
            "this replica was the leader, but has had no contact with a majority for 12 s"
        );
    }
}
