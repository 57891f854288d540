//! The feature level: what all replicas of the cluster have agreed to understand.
//!
//! Replicas of different versions live together while a cluster is upgraded, and have to make the same
//! state of the same log. So what an older version does not know, or would understand otherwise, must
//! not be in the log before every replica knows it. A cluster has a level, which is a part of its
//! state; a version knows all levels up to its newest ([`Level::NEWEST`]). The level rises by an entry
//! ([`crate::Command::RaiseLevel`]), which the leader proposes once all members know the next one, and
//! it never falls.
//!
//! A new level is needed for a new command, for a new field of what stands in the log or in a
//! checkpoint, and where a command is to do something else than before. Whoever adds one
//!
//! 1. adds a line to [`LEVELS`], and with that raises [`Level::NEWEST`];
//! 2. names it in [`crate::Command::needs_level`], or asks [`crate::State::level`] where the state behaves otherwise.

use std::fmt;

/// What each level has brought, from level 1 on. A line that was released is never changed.
pub const LEVELS: &[&str] = &[
    "all that the first release has",
    "what jobs and crons say of retries, parameters that no process can be told, crons that stay what they \
     are when they are put again, and what a replica's disk has confirmed",
    "several crons of one action, each with a name, and actions and calendars that are declared in the cluster",
    "notifiers, alarms, checks and limits of the cluster, and how the last run of each schedule ended",
    "workers without a vote, labels and placement, results of jobs, and batches",
    "saturated workers, runs that outlive a disconnect, rules that outlive a prune, and alerts about the cluster",
    #[cfg(feature = "next-level")]
    "a counter that nobody needs, by which tests see a cluster rise to another level",
];

/// A feature level.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Level(u32);

impl Level {
    /// The level of a cluster that has just been founded by the first release.
    pub const FIRST: Self = Self(1);

    /// What the second release has brought.
    pub const SECOND: Self = Self(2);

    /// Named crons, declared actions and calendars.
    pub const THIRD: Self = Self(3);

    /// Rules, and the health of actions, schedules and checks.
    pub const FOURTH: Self = Self(4);

    /// Machines, placement, results and batches.
    pub const FIFTH: Self = Self(5);

    /// Worker saturation, `disconnect_timeout`, and rules that last as long as their jobs.
    pub const SIXTH: Self = Self(6);

    /// The newest level that this version knows.
    pub const NEWEST: Self = Self(if cfg!(feature = "next-level") { 7 } else { 6 });

    /// The level of this number; there is none below the first.
    pub const fn new(number: u32) -> Self {
        if number < Self::FIRST.0 { Self::FIRST } else { Self(number) }
    }

    /// Its number.
    pub const fn get(self) -> u32 {
        self.0
    }
}

impl Default for Level {
    fn default() -> Self {
        Self::FIRST
    }
}

impl fmt::Display for Level {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.0, f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_level_is_the_last_of_the_table() {
        assert_eq!(usize::try_from(Level::NEWEST.get()), Ok(LEVELS.len()));
    }
}
