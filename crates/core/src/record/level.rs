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
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Feature {
    /// Workers of a team that run other jobs only if the action names them.
    DedicatedWorkers,
    /// The record of revoked tokens and replaced secrets, which are never accepted again.
    RetiredCredentials,
    /// Alerts about the cluster that go to the default failure notifiers.
    DefaultClusterAlerts,
    /// The record of whether a schedule was paused by its file.
    DeclaredPauses,
    /// The marker of a set that is not exclusive.
    SharedSets,
    /// The numbering of a retried parent's children.
    NumberedChildren,
    /// The identities under which history knows actions, schedules and teams.
    Identities,
    /// The kinds of schedules, and one decision for every start of a schedule's work.
    CronKinds,
    /// Capacity and limits that are kept free for the job that is first in line.
    Reservations,
    /// Delays that follow a reset of log time.
    RelativeDelays,
    /// A limit of a tick's parameters that counts their copies.
    CountedCopies,
    /// Cursors that name the filter which they belong to.
    ScopedCursors,
    /// The encodings of parameters and results, and the correction of a queued job.
    Encodings,
    /// The `starts`, `ends` and `every` of a schedule.
    CronDates,
    /// Series that a worker asks for, and run tokens that are registered after their job has started.
    QuickCalls,
}

impl Feature {
    /// Returns the level that added the feature. A released level never gains or loses features.
    pub const fn level(self) -> Level {
        match self {
            Self::DedicatedWorkers
            | Self::RetiredCredentials
            | Self::DefaultClusterAlerts
            | Self::DeclaredPauses
            | Self::SharedSets
            | Self::NumberedChildren
            | Self::Identities
            | Self::CronKinds
            | Self::Reservations
            | Self::RelativeDelays
            | Self::CountedCopies
            | Self::ScopedCursors
            | Self::Encodings
            | Self::CronDates
            | Self::QuickCalls => Level(9),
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
    pub const FLOOR: Self = Self(8);

    /// The newest level that this version supports. It can gain features only until a release has it.
    pub const NEWEST: Self = Self(9);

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
