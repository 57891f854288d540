//! The queueing options of a job: priority, uniqueness, expiry and placement.

use std::sync::Arc;

use crate::record::{Job, Placement, Span, Status, Timestamp, WorkerId, limits};

/// The queueing options of a job. Its retries inherit them.
#[derive(Debug, Clone, PartialEq, Eq, Default, GetSize)]
pub struct Policy {
    pub priority: Priority,
    /// At most one live job of the action may hold this key.
    pub unique_key: Option<String>,
    pub unique_until: UniqueUntil,
    /// No attempt starts at or after this time. A job that is still queued then is canceled.
    pub expires_at: Option<Timestamp>,
    /// Placement constraints in addition to those of the action.
    pub placement: Option<Arc<Placement>>,
}

impl Policy {
    /// Returns the only worker that may run the job, if it is pinned.
    pub fn pinned_to(&self) -> Option<WorkerId> {
        self.placement.as_ref()?.worker
    }
}

/// The moment at which a job releases its unique key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, GetSize)]
pub enum UniqueUntil {
    /// The end of its last retry.
    #[default]
    Finished,
    /// Its first start. A job that waits again, or its retry, does not take the key back: another job may hold it.
    Started,
}

impl Job {
    /// Returns the unique key of a live job, unless the job has released it or is held.
    pub(crate) fn held_key(&self) -> Option<&String> {
        self.wanted_key().filter(|_| self.hold().is_none())
    }

    /// Returns the unique key that a live job has while it is not held.
    pub(crate) fn wanted_key(&self) -> Option<&String> {
        self.policy.unique_key.as_ref().filter(|_| match self.policy.unique_until {
            UniqueUntil::Finished => true,
            UniqueUntil::Started => {
                self.status == Status::Waiting
                    && self.extra().attempt_count == 0
                    && self.retry_from == self.id
            }
        })
    }
}

/// A queue priority. Higher ones start first, but the oldest jobs get a share of the starts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, GetSize)]
pub struct Priority(u8);

impl Priority {
    pub const MIN: Self = Self(0);
    pub const MAX: Self = Self(100);

    /// Returns `None` if `level` is above [`Self::MAX`].
    pub fn new(level: u64) -> Option<Self> {
        u8::try_from(level).ok().map(Self).filter(|priority| *priority <= Self::MAX)
    }

    /// Returns the level, from 0 (lowest) to 100.
    pub const fn level(self) -> u8 {
        self.0
    }

    /// Returns the position of a job that is due at `at`, without [`crate::Feature::StoredWaits`]. Lower values run first.
    pub(crate) fn place(self, at: Timestamp) -> Timestamp {
        let levels = u64::from(Self::MAX.0 - self.0);
        at.plus(Span::from_ms(levels * limits::PRIORITY_STEP.as_ms()))
    }
}

impl Default for Priority {
    fn default() -> Self {
        Self(50)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn priority_gives_a_head_start() {
        let (low, high) =
            (Priority::new(10).expect("a level"), Priority::new(12).expect("a level"));
        let at = Timestamp::from_ms(1_000_000);
        let later = at.plus(Span::from_ms(2 * limits::PRIORITY_STEP.as_ms()));
        assert_eq!(low.place(at), high.place(later));
        assert!(high.place(at) < low.place(at));
        assert_eq!(Priority::MAX.place(at), at);
        let lowest = Priority::new(0).expect("a level");
        assert_eq!(lowest.place(at), at.plus(Span::from_ms(3_600_000)));
        assert_eq!(Priority::default().level(), 50);
        assert_eq!(Priority::new(101), None);
        assert_eq!(Priority::new(256), None);
    }

    #[test]
    fn the_maximum_time_does_not_overflow() {
        let end = Timestamp::from_ms(u64::MAX);
        assert_eq!(Priority::default().place(end), end);
    }
}
