//! Reconciles a schedule with the ticks that its cron has stored under earlier time zone rules or calendars.
//!
//! A stored tick that the current rules do not have *stands in* for the one that they have instead. It carries that
//! tick's date, and that tick does not fire. So a change of rules neither repeats nor drops a day.

use stint_core::{AllowedDays, Cron, CronPolicy, Shift, Timestamp};

use super::{Schedule, Ticks};
use crate::error::ScheduleError;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct StandIn {
    pub(super) stored: Timestamp,
    pub(super) tick: Timestamp,
}

impl Schedule {
    /// Parses the schedule of a cron, and returns it with the cron's next tick. That differs from the stored one only
    /// if `shift` has to move it to another day. `days` are the days that the cron's calendars allow.
    pub fn of_cron(
        cron: &Cron,
        days: Option<&AllowedDays>,
    ) -> Result<(Self, Option<Timestamp>), ScheduleError> {
        let last = cron.last_tick.filter(|tick| *tick > cron.anchor);
        let mut schedule = Self::after_tick(cron, days, last)?;
        let Some(cursor) = cron.next_run else { return Ok((schedule, None)) };
        let is_shifted = cron.policy.shift.is_some() && days.is_some();
        if !is_shifted && schedule.is_tick(cursor) {
            return Ok((schedule, Some(cursor)));
        }
        let follows_tick = last.is_some_and(|last| schedule.is_tick(last));
        schedule.add_stand_ins(last);
        let expected = schedule.next_after(last.unwrap_or(cron.anchor), cron.anchor);
        if is_shifted && expected.is_some_and(|tick| schedule.day(tick) != schedule.day(cursor)) {
            return Ok((schedule, expected));
        }
        match expected.filter(|tick| follows_tick && *tick != cursor) {
            Some(tick) => schedule.stand_ins.push(StandIn { stored: cursor, tick }),
            None => schedule.add_stand_ins([cursor]),
        }
        Ok((schedule, Some(cursor)))
    }

    /// Like [`Self::of_cron`], for past ticks. These also agree with the ends of the cron's periods and holes.
    pub(super) fn of_record(
        cron: &Cron,
        days: Option<&AllowedDays>,
    ) -> Result<Self, ScheduleError> {
        let periods = &cron.history.periods;
        let mut schedule =
            Self::after_tick(cron, days, periods.end.filter(|end| *end > cron.anchor))?;
        if cron.time_zone.is_some() && cron.policy.shift.is_none() {
            let start = cron.anchor.max(schedule.start().unwrap_or_default());
            let starts = periods.all.iter().filter(|it| it.days == 0).map(|it| it.after);
            let covered = starts.chain(periods.all.iter().map(|it| it.until));
            let open = periods.holes.all.iter().flat_map(|it| [it.after, it.until]);
            schedule
                .add_stand_ins(covered.chain(open).chain(cron.next_run).filter(|at| *at > start));
        }
        Ok(schedule)
    }

    /// Moves the ticks of excluded days, for a schedule that has no cron.
    #[must_use]
    pub fn shifted(self, shift: Option<Shift>, days: Option<&AllowedDays>) -> Self {
        self.shifted_after(shift, days, None)
    }

    /// Describes why the `shift` of a policy cannot apply to this expression.
    pub fn shift_problem(text: &str, policy: &CronPolicy) -> Option<&'static str> {
        policy.shift?;
        if !policy.has_calendars() {
            return Some("it moves the ticks that a calendar excludes; add `except` or `only`");
        }
        matches!(Self::parse(text, None).ok()?.ticks, Ticks::Every(_))
            .then_some("@every has no time of day to move; use a cron expression")
    }

    fn after_tick(
        cron: &Cron,
        days: Option<&AllowedDays>,
        last: Option<Timestamp>,
    ) -> Result<Self, ScheduleError> {
        let schedule = Self::parse_stored(&cron.schedule, cron.time_zone.as_deref())?;
        Ok(schedule.within(&cron.policy)?.shifted_after(cron.policy.shift, days, last))
    }

    fn shifted_after(
        mut self,
        shift: Option<Shift>,
        days: Option<&AllowedDays>,
        last: Option<Timestamp>,
    ) -> Self {
        let Some((shift, days)) = shift.zip(days) else { return self };
        let last = last.map(|tick| self.day(tick));
        if let Ticks::Calendar(calendar) = &mut self.ticks {
            calendar.shift(shift, days.clone(), last);
        }
        self
    }

    /// Checks whether the current rules have this tick. No rules affect `@every`.
    fn is_tick(&self, at: Timestamp) -> bool {
        let before = Timestamp::from_ms(at.as_ms().saturating_sub(1));
        matches!(self.ticks, Ticks::Every(_)) || self.next_by_rules(before, before) == Some(at)
    }

    /// Lets each of these times that is no tick stand in for the nearest tick.
    fn add_stand_ins(&mut self, all: impl IntoIterator<Item = Timestamp>) {
        let mut stand_ins = std::mem::take(&mut self.stand_ins);
        for stored in all.into_iter().filter(|at| !self.is_tick(*at)) {
            let Some(next) = self.next_after(stored, stored) else { continue };
            let start =
                Timestamp::from_ms(stored.as_ms().saturating_sub(next.since(stored).as_ms()));
            let nearer = self
                .next_after(start, start)
                .and_then(|first| self.count_ticks(first, stored, u64::MAX, start));
            stand_ins.push(StandIn { stored, tick: nearer.map_or(next, |ticks| ticks.last) });
        }
        self.stand_ins = stand_ins;
    }
}
