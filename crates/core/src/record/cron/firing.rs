//! The leader's proposal of due ticks.

use crate::record::bounds::count;
use crate::record::{Cron, CronKey, CronKind, Day, Generation, ScheduledTime, Timestamp};

/// The due ticks of one cron, as computed by the leader.
///
/// A firing is valid only if it starts at the cron's next tick. So a duplicate is ignored, as is a firing for
/// a cron that has since been replaced or paused. A firing without ticks moves the next tick of a cron with `shift`,
/// or only states its kind.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Firing {
    pub cron: CronKey,
    pub generation: Generation,
    /// The first tick in this firing, which must equal the cron's next tick.
    pub cursor: Timestamp,
    /// The oldest ticks, if there are too many to catch up on.
    pub passed: Option<Passed>,
    /// The ticks after `passed`, oldest first.
    pub ticks: Vec<Timestamp>,
    /// Whether more ticks are due and will follow in a later entry.
    pub has_more: bool,
    /// The cron's new next tick, or `None` if the schedule has ended.
    pub next_run: Option<Timestamp>,
    /// The date of all these ticks in the cron's time zone. Set if the cron has calendars.
    pub day: Option<Day>,
    /// The scheduled times for `ticks` and for the ends of `passed`, oldest first. If dates are to identify the cron's
    /// periods from now on, it also has the times in its record.
    pub times: Vec<ScheduledTime>,
    /// `None` for a cron with `everywhere`.
    pub kind: Option<CronKind>,
}

/// Consecutive ticks that are counted but not listed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Passed {
    /// The last tick in the range.
    pub last: Timestamp,
    pub count: u64,
}

impl Firing {
    /// Returns the number of ticks, including those in `passed`.
    pub(crate) fn count(&self) -> u64 {
        self.passed.map_or(0, |passed| passed.count).saturating_add(count(self.ticks.len()))
    }

    /// Returns the scheduled time for one of the ticks.
    pub(crate) fn time_of(&self, tick: Timestamp) -> Option<ScheduledTime> {
        let index = self.times.binary_search_by_key(&tick, |time| time.at).ok()?;
        self.times.get(index).copied()
    }

    /// Returns the last tick in the firing.
    pub(crate) fn last(&self) -> Option<Timestamp> {
        self.ticks.last().copied().or_else(|| self.passed.map(|passed| passed.last))
    }

    /// Checks that the ticks are strictly increasing and start at the expected first tick.
    pub(crate) fn is_in_order(&self) -> bool {
        let (first, after) = match self.passed {
            Some(passed) => (Some(self.cursor), passed.last),
            None => (self.ticks.first().copied(), Timestamp::ZERO),
        };
        let passed_is_right = self.passed.is_none_or(|passed| {
            passed.last >= self.cursor
                && passed.count > 0
                && (passed.count == 1) == (passed.last == self.cursor)
        });
        first == Some(self.cursor)
            && passed_is_right
            && (self.passed.is_none() || self.ticks.first().is_none_or(|tick| *tick > after))
            && self.ticks.is_sorted_by(|previous, latter| previous < latter)
            && self.last().is_some_and(|last| self.next_run.is_none_or(|next| next > last))
    }

    /// Checks whether the firing validly moves the next tick of `cron`, as after a change of its calendars.
    pub(crate) fn moves(&self, cron: &Cron) -> bool {
        cron.policy.shift.is_some()
            && self.last().is_none()
            && self.next_run != cron.next_run
            && (cron.generation, cron.next_run) == (self.generation, Some(self.cursor))
            && self.next_run > cron.last_tick.max(Some(cron.anchor))
    }

    /// Checks whether the firing only states the kind of `cron`.
    pub(crate) fn states_kind(&self, cron: &Cron) -> bool {
        self.kind.is_some()
            && self.last().is_none()
            && (cron.generation, cron.next_run) == (self.generation, self.next_run)
    }

    /// Checks that the firing is still valid for `cron`, and that all its ticks are due.
    pub(crate) fn is_valid_for(&self, cron: &Cron, now: Timestamp) -> bool {
        cron.generation == self.generation
            && !cron.is_paused()
            && !cron.is_held()
            && cron.next_run == Some(self.cursor)
            && (self.day.is_some() || !cron.policy.has_calendars())
            && self.is_in_order()
            && self.last().is_some_and(|last| cron.with_jitter(last) <= now)
    }
}
