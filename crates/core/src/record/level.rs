//! The feature level: the set of features that all replicas of a cluster support.
//!
//! During a rolling upgrade, replicas of different versions must build the same state from the same log. So
//! an entry that an older version would reject or apply differently must stay out of the log until every
//! replica supports it. The cluster's level is part of its state, and each version supports all levels up to
//! its [`Level::NEWEST`]. The leader proposes [`crate::Command::RaiseLevel`] once all members support a
//! higher level. The level never decreases.
//!
//! A new level is needed for a new command, for a new field in the log or in a checkpoint, and for any change
//! to what a command does. To add one:
//!
//! 1. Add a line to [`LEVELS`] and raise [`Level::NEWEST`].
//! 2. Return it from [`crate::Command::needs_level`], or check [`crate::State::level`] where behaviour
//!    differs.

use derive_more::Display;

/// The features that each level added, from level 1 on. A released level never gains or loses features.
pub const LEVELS: &[&str] = &[
    "everything in the first release",
    "retry settings on jobs and crons, checks of process parameters, crons that keep their state when \
     put again, and disk confirmations of replicas",
    "several crons of one action, each with a name, and actions and calendars that are declared in the cluster",
    "notifiers, alarms, checks and limits of the cluster, and how the last run of each schedule ended",
    "workers without a vote, labels and placement, results of jobs, and batches",
    "saturated workers, runs that outlive a disconnect, rules that outlive a prune, workflows, \
     scheduled times and backfills, and alerts about the cluster",
    "a budget for the work of one entry, limits on what workflows hold, resetting log time, claims \
     of busy workers, ticks that wait, jobs that leave background processes, the periods of schedules, \
     follow-up jobs, retry control, delays, `unique_until`, trace contexts, `prefetch`, \
     quotas of teams, tags, workspaces, `wait_for`, runs of one step, preloading, scheduled backups, \
     repairs of resumed runs, `none_failed`, and offsets and formats of scheduled times",
];

/// A feature level.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Display)]
pub struct Level(u32);

impl Level {
    /// The level of a cluster created by the first release.
    pub const FIRST: Self = Self(1);

    /// Retry chains, environment validation, in-place cron updates and disk confirmations.
    pub const SECOND: Self = Self(2);

    /// Named crons, declared actions and calendars.
    pub const THIRD: Self = Self(3);

    /// Rules, and the health of actions, schedules and checks.
    pub const FOURTH: Self = Self(4);

    /// Remote workers, placement, results and batches.
    pub const FIFTH: Self = Self(5);

    /// Worker saturation, `disconnect_timeout`, and rules that last as long as their jobs.
    pub const SIXTH: Self = Self(6);

    /// A budget for each entry, with the remaining work kept in the state, and resetting log time.
    pub const SEVENTH: Self = Self(7);

    /// The newest level that this version supports.
    pub const NEWEST: Self = Self::SEVENTH;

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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_level_is_last_in_the_table() {
        assert_eq!(usize::try_from(Level::NEWEST.get()), Ok(LEVELS.len()));
    }
}
