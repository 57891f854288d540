//! Detects that contact with the leader was lost.
//!
//! Raft keeps reporting the last known leader, possibly this replica, however stale that is. With pre-vote, a
//! replica in a minority partition never starts a new term that would clear it. After a timeout, this module
//! therefore reports that there is no leader. It does so sooner if this replica is found to be cut off (`raft/reach.rs`).

use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use openraft::{Instant as _, RaftMetrics};
use stint_core::WorkerId;
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::config::Timing;
use crate::limits::OUTAGE_TIMEOUT_FACTOR;
use crate::raft::lag::Lag;
use crate::raft::leader_link::LeaderLink;
use crate::raft_types::Types;

/// When this replica last received a leader's message, or became the leader.
pub(crate) struct LeaderContact {
    started: Instant,
    /// Milliseconds since `started`. Startup counts as contact, to allow time for an election.
    last_ms: AtomicU64,
    /// When this replica was last found to be cut off, in the same unit. 0 means never.
    cut_off_ms: AtomicU64,
    /// When it last reached no majority, which may be a brief outage of the network.
    isolated_ms: AtomicU64,
    cut_off: Notify,
    pub(crate) link: LeaderLink,
    pub(super) lag: Lag,
}

impl Default for LeaderContact {
    fn default() -> Self {
        Self {
            started: Instant::now(),
            last_ms: AtomicU64::new(0),
            cut_off_ms: AtomicU64::new(0),
            isolated_ms: AtomicU64::new(0),
            cut_off: Notify::new(),
            link: LeaderLink::default(),
            lag: Lag::default(),
        }
    }
}

impl LeaderContact {
    /// Records contact with a leader.
    pub(crate) fn record(&self) {
        self.last_ms.fetch_max(self.now_ms(), Ordering::Relaxed);
    }

    /// Reports an outage until the next contact, and interrupts the waiting requests.
    pub(super) fn record_cut_off(&self) {
        self.cut_off_ms.store(self.now_ms(), Ordering::Relaxed);
        self.cut_off.notify_waiters();
    }

    /// Returns whether this replica was found to be cut off within its time without contact.
    pub(super) fn is_cut_off(&self, quiet: Duration) -> bool {
        self.is_within(&self.cut_off_ms, quiet)
    }

    /// Makes this replica unready until the next contact. Its requests keep waiting.
    pub(super) fn record_isolated(&self) {
        self.isolated_ms.store(self.now_ms(), Ordering::Relaxed);
    }

    /// Returns whether this replica has missed a majority within its time without contact.
    pub(crate) fn is_isolated(&self, quiet: Duration) -> bool {
        self.is_within(&self.isolated_ms, quiet)
    }

    fn is_within(&self, at_ms: &AtomicU64, time: Duration) -> bool {
        let at_ms = at_ms.load(Ordering::Relaxed);
        at_ms > 0 && self.time_since(at_ms) < time
    }

    /// Awaits `work`, unless this replica is found to be cut off first.
    pub(crate) async fn unless_cut_off<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            done = work => Some(done),
            () = self.cut_off.notified() => None,
        }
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
        let (is_own, duration) = (metrics.state.is_leader(), self.quiet_for(us, metrics));
        let last = metrics.current_leader.and_then(WorkerId::new);
        let is_outage = duration >= limit(timing) || self.is_cut_off(duration);
        is_outage.then_some(LeaderOutage { last, is_own, duration })
    }

    /// Returns how long replica `us` has had no contact with a leader or, as the leader, with a majority.
    pub(super) fn quiet_for(&self, us: u64, metrics: &RaftMetrics<Types>) -> Duration {
        if !metrics.state.is_leader() {
            return self.age();
        }
        if metrics.membership_config.membership().voter_ids().all(|voter| voter == us) {
            return Duration::ZERO;
        }
        let ack_age = metrics.last_quorum_acked.as_ref().map(|at| at.elapsed());
        ack_age.unwrap_or(Duration::MAX).min(self.age())
    }

    fn age(&self) -> Duration {
        self.time_since(self.last_ms.load(Ordering::Relaxed))
    }

    fn time_since(&self, at_ms: u64) -> Duration {
        self.started.elapsed().saturating_sub(Duration::from_millis(at_ms))
    }

    fn now_ms(&self) -> u64 {
        u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX)
    }
}

/// A period without leader contact that an election will not end, as seen by one replica.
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
        let seconds = self.duration.as_secs().max(1);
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
