//! A cron's policies for missed ticks, overlapping jobs, jitter and calendars.

use std::collections::BTreeSet;

use crate::record::{Span, Timeout, Timestamp, limits};

/// The time that a cron's jobs have to cover. The leader derives it from the declarations, and states it with each firing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, GetSize)]
pub enum CronKind {
    /// One job stands for all time that is not covered yet.
    Latest,
    /// Each tick needs its own job.
    Periods,
    /// Like `Periods`, with one tick on a date. The date identifies the work, even if the tick moves.
    Dates,
}

named_enum! {
    /// The policy for missed ticks. A tick is missed if it could not be processed within its window, or if the
    /// cron was paused. Ticks within the window always fire.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, GetSize)]
    pub enum Missed {
        /// Skip all missed ticks.
        Skip = "skip",
        /// Fire the last missed tick, unless a tick within the window fires.
        One = "one",
        /// Fire every missed tick, up to the latest [`limits::TICKS_CAUGHT_UP_MAX`].
        All = "all",
        /// Follow the [`CronKind`].
        #[default]
        Auto = "auto",
    }
}

named_enum! {
    /// The policy for a tick while an earlier job of the cron is unfinished.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, GetSize)]
    pub enum Overlap {
        /// Create the job anyway.
        Allow = "allow",
        /// Skip the tick.
        Skip = "skip",
        /// Cancel the earlier jobs and create the new one.
        Replace = "replace",
        /// Create a job that waits for the earlier ones, unless one of those is waiting.
        Wait = "wait",
        /// Like `Allow`, except that jobs which have not started are merged or ordered, as the [`CronKind`] needs.
        #[default]
        Auto = "auto",
    }
}

named_enum! {
    /// The direction in which a tick moves if the calendars exclude its day.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, GetSize)]
    pub enum Shift {
        Next = "next",
        Previous = "previous",
    }
}

/// The options of a cron, other than its job and schedule.
#[derive(Debug, Clone, PartialEq, Eq, Default, GetSize)]
pub struct CronPolicy {
    pub missed: Missed,
    /// How late a tick may be before it is missed. `None` means [`limits::WINDOW_DEFAULT`].
    pub window: Option<Timeout>,
    pub overlap: Overlap,
    /// The longest delay added to ticks, to spread out crons with the same schedule. `None` means no delay.
    pub jitter: Option<Timeout>,
    /// Ticks on days in these calendars are skipped.
    pub except: BTreeSet<String>,
    /// If not empty, only ticks on days in these calendars fire.
    pub only: BTreeSet<String>,
    /// `None` skips the ticks of excluded days. The leader computes the moved ticks.
    pub shift: Option<Shift>,
    /// The time within which the job of a due tick has to start for the first time.
    pub expires: Option<Timeout>,
    /// Whether each tick creates one job per eligible worker. `overlap` then applies to each worker
    /// separately.
    pub everywhere: bool,
    /// The first date with ticks. Like `ends` and `every`, it is part of the schedule, which this crate does not parse.
    pub starts: Option<String>,
    /// The last date with ticks.
    pub ends: Option<String>,
    /// The interval of the days, weeks or months with ticks, counted from `starts`.
    pub every: Option<String>,
}

impl CronPolicy {
    /// Returns the policy for missed ticks that applies to a cron of this kind. `replace` would cancel all but the last.
    pub fn missed_for(&self, kind: Option<CronKind>) -> Missed {
        match (self.missed, kind) {
            (Missed::Auto, Some(CronKind::Periods | CronKind::Dates))
                if self.overlap != Overlap::Replace =>
            {
                Missed::All
            }
            (Missed::Auto, _) => Missed::One,
            (missed, _) => missed,
        }
    }

    /// Checks whether the cron promises that its jobs never run side by side.
    pub(crate) const fn is_exclusive(&self) -> bool {
        matches!(self.overlap, Overlap::Skip | Overlap::Wait)
    }

    /// Returns the names of all calendars that the policy refers to.
    pub fn calendars(&self) -> impl Iterator<Item = &String> {
        self.except.iter().chain(&self.only)
    }

    /// Returns `starts`, `ends` and `every`.
    pub fn dates(&self) -> [Option<&str>; 3] {
        [&self.starts, &self.ends, &self.every].map(Option::as_deref)
    }

    pub fn has_dates(&self) -> bool {
        self.dates().iter().any(Option::is_some)
    }

    pub fn has_calendars(&self) -> bool {
        self.calendars().next().is_some()
    }

    /// Returns how late a tick may be before it is missed.
    pub fn window(&self) -> Span {
        self.window.as_ref().map_or(limits::WINDOW_DEFAULT, Timeout::span)
    }

    /// Adds the cron's jitter to a tick. The offset is fixed for each cron, so the intervals
    /// between ticks still match the schedule.
    pub fn with_jitter(&self, hash: impl FnOnce() -> u64, tick: Timestamp) -> Timestamp {
        match self.jitter.as_ref().map_or(0, |jitter| jitter.span().as_ms()) {
            0 => tick,
            jitter_ms => {
                let spread = hash() % jitter_ms.saturating_add(1);
                tick.plus(Span::from_ms(spread))
            }
        }
    }
}
