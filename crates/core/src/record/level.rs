//! The feature level: the set of features that all replicas of a cluster support.
//!
//! During a rolling upgrade, replicas of different versions must build the same state from the same log. So
//! an entry that an older version would reject or apply differently must stay out of the log until every
//! replica supports it. The cluster's level is part of its state, and each version supports all levels up to
//! its [`Level::NEWEST`]. The leader proposes [`crate::Command::RaiseLevel`] once all members support a
//! higher level. The level never decreases.
//!
//! A cluster serves from [`Level::FLOOR`] on. Below that, it only applies its log, by the rules in `replay.rs`.
//!
//! A new level is needed for a new command, for a new field in the log or in a checkpoint, and for any change
//! to what a command does. Add a [`Feature`] at an unreleased level. Then require it in
//! [`crate::Command::newer_feature`], or check [`Level::supports`] where behaviour differs.

use derive_more::Display;

/// A capability that a level above [`Level::FLOOR`] added. Outside tests, code names a feature and never its level.
///
/// When the floor reaches a feature's level, delete the feature. Each check of it in this crate becomes an
/// [`crate::OldRule`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Feature {
    /// A job that waits for another gives way to it, and a reservation is stored.
    StoredWaits,

    /// Keys take turns, can span actions, and have rates, holds and an order.
    KeyTurns,

    /// A job that maintenance holds is outside the queue.
    HeldJobs,

    /// Each id of a piece of work reaches its latest job.
    LastingWork,

    /// Each period of a schedule has its own outcome.
    PeriodOutcomes,

    /// Every job records its encoding, and applications have larger parameters and results.
    LargeValues,

    /// The state has the role of each replica, and a worker keeps its runs through a restore or repair.
    Takeovers,

    /// A process runs several jobs at once, and one entry has a worker's results and its next claim.
    SharedProcesses,

    /// A submission can replace the waiting job that has its unique key.
    Debouncing,

    /// Webhooks start jobs, and an approval can have a result and precede its step.
    OutsideEvents,
}

impl Feature {
    /// Returns the level that added the feature. A released level never gains or loses features.
    pub const fn level(self) -> Level {
        match self {
            Self::StoredWaits
            | Self::KeyTurns
            | Self::HeldJobs
            | Self::LastingWork
            | Self::PeriodOutcomes
            | Self::Takeovers
            | Self::SharedProcesses
            | Self::Debouncing
            | Self::OutsideEvents
            | Self::LargeValues => Level(10),
        }
    }
}

/// A feature level.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Display, GetSize)]
pub struct Level(u32);

impl Level {
    /// The level of an empty log.
    pub const FIRST: Self = Self(1);

    /// The lowest level at which a cluster serves. Replicas and workers that do not support it are refused.
    pub const FLOOR: Self = Self(9);

    /// The newest level that this version supports. It can gain features only until a release has it.
    pub const NEWEST: Self = Self(10);

    /// What users gain when a cluster rises to [`Self::NEWEST`].
    pub const NEWEST_GAINS: &str = "the new rules for retries, waiting jobs, priorities, periods and takeovers, large \
                                    values, `concurrency`, turns and rates of keys, debouncing and triggers";

    pub const fn supports(self, feature: Feature) -> bool {
        self.0 >= feature.level().0
    }

    /// Returns the level with this number. Zero maps to the first level.
    pub const fn new(number: u32) -> Self {
        if number < Self::FIRST.0 { Self::FIRST } else { Self(number) }
    }

    pub const fn get(self) -> u32 {
        self.0
    }
}

impl Default for Level {
    fn default() -> Self {
        Self::FIRST
    }
}
