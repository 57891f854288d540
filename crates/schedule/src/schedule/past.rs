//! Maps the holes of a cron to days, and days to the ticks of a backfill.
//!
//! A hole is filled by the current ticks in it. If the schedule has changed, its end may be none of them, and then counts as
//! one more tick. So every hole can be filled at once.

use stint_core::{
    Cron, Day, PeriodOutcome, Periods, ScheduledTime, TickPeriod, TimeRange, Timestamp,
};

use super::Timeline;
use super::timeline::just_before;

const DAY_MS: u64 = 24 * 60 * 60 * 1_000;

/// The holes on the same or consecutive days.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Hole {
    pub from: Day,
    pub to: Day,
    pub range: TimeRange,
}

/// The days and the time that a backfill runs. The time ends before the cron's next tick.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PastRange {
    pub from: Day,
    pub to: Day,
    pub after: Timestamp,
    pub until: Timestamp,
}

impl Timeline {
    /// Returns the holes, joined by day.
    pub fn holes(&self, periods: &Periods) -> Vec<Hole> {
        let mut all: Vec<_> = periods.open_holes().map(|hole| self.hole(&hole)).collect();
        all.dedup_by(|next, previous| {
            let touches = next.from.0 <= previous.to.0.saturating_add(1);
            if touches {
                (previous.to, previous.range.until) = (next.to, next.range.until);
            }
            touches
        });
        all
    }

    /// Returns the time that belongs to these days. A moment belongs to the day of the tick that would cover it.
    pub fn time_of_days(&self, periods: &Periods, from: Day, to: Day) -> TimeRange {
        let [after, until] = self.bounds(from, to).map(|at| self.latest_end(periods, at));
        TimeRange { after, until }
    }

    /// Returns the range of a backfill of these days. With `only_holes` it starts at their first hole and ends with their
    /// last, and is `None` if they have no hole.
    pub fn past_range(
        &self,
        cron: &Cron,
        [from, to]: [Day; 2],
        only_holes: bool,
        now: Timestamp,
    ) -> Option<PastRange> {
        let periods = &cron.history.periods;
        let decided = cron.next_run.map_or(now, |next| just_before(next).min(now));
        let holes = periods.open_holes().map(|hole| self.hole(&hole));
        let holes: Vec<_> = holes.filter(|it| it.from <= to && from <= it.to).collect();
        let ends = holes.first().zip(holes.last()).filter(|_| only_holes);
        if only_holes && ends.is_none() {
            return None;
        }
        let (from, to) =
            ends.map_or((from, to), |(first, last)| (from.max(first.from), to.min(last.to)));
        let [start, end] = self.bounds(from, to);
        if periods.is_by_date {
            // The holes may be from another time zone.
            let times = holes.iter().map(|it| it.range.until);
            let firsts = holes.iter().map(|it| days_before(it.range.until, it.from, it.to));
            let after = firsts.map(just_before).fold(start, Timestamp::min);
            // No tick stands for the part of a hole before `starts`, so the backfill closes it.
            let first = periods
                .open_holes()
                .find(|it| it.day >= from)
                .filter(|_| self.latest(start).is_none());
            let from = first.map_or(from, |it| from.min(Day(it.day_before().0.saturating_add(1))));
            return Some(PastRange {
                from,
                to,
                after,
                until: times.fold(end, Timestamp::max).min(decided),
            });
        }
        let [after, until] = [start, end.min(decided)].map(|at| self.latest_end(periods, at));
        let (after, until) = ends.map_or((after, until), |(first, last)| {
            (after.max(first.range.after), until.min(last.range.until))
        });
        Some(PastRange { from, to, after, until })
    }

    /// Returns the ticks of a backfill, oldest first.
    pub fn past_ticks(
        &self,
        periods: &Periods,
        range: PastRange,
    ) -> impl Iterator<Item = ScheduledTime> {
        let PastRange { from, to, after, until } = range;
        let holes = periods.open_holes().filter(|it| after < it.until && it.until <= until);
        let mut ends: Vec<_> = holes.flat_map(|hole| self.extra_ticks(&hole, until)).collect();
        ends.retain(|end| after < end.at);
        ends.sort_by_key(|end| std::cmp::Reverse(end.at));
        let mut ticks = self.times(after, until).peekable();
        // The first tick after `starts` also stands for the part of a hole before it.
        if let Some(first) = ticks.peek_mut()
            && let Some(start) = first.previous.filter(|at| self.latest(*at).is_none())
            && let Some(hole) = periods.open_holes().find(|it| it.days == 0 && start < it.until)
        {
            first.previous = Some(start.min(hole.after.max(after)));
        }
        let all = std::iter::from_fn(move || {
            ends.pop_if(|end| ticks.peek().is_none_or(|tick| end.at < tick.at))
                .or_else(|| ticks.next())
        });
        all.filter(move |tick| (from..=to).contains(&tick.day))
    }

    /// Counts the ticks of a backfill, up to `max`. Finding the date of each of a million ticks would take too long.
    pub fn count_past_ticks(&self, periods: &Periods, range: PastRange, max: usize) -> usize {
        if periods.is_by_date || periods.open_holes().next().is_some() {
            return self.past_ticks(periods, range).take(max).count();
        }
        let [start, end] = self.bounds(range.from, range.to);
        self.ticks(start.max(range.after), end.min(range.until)).take(max).count()
    }

    /// Returns the scheduled time of a manual run for `at`. It has a period only if that is a past tick.
    pub fn time_of_run(&self, at: Timestamp, now: Timestamp) -> ScheduledTime {
        let time = self.time_of(at, None);
        let is_tick = time.previous.and_then(|previous| self.next_after(previous)) == Some(at);
        ScheduledTime { is_period: is_tick && at < now, ..time }
    }

    /// Returns the last millisecond before the day `from`, and that of the day `to`.
    pub fn bounds(&self, from: Day, to: Day) -> [Timestamp; 2] {
        [from, Day(to.0.saturating_add(1))].map(|day| self.before(day).unwrap_or_default())
    }

    fn hole(&self, hole: &TickPeriod) -> Hole {
        let (start, to) = if hole.days == 0 {
            (Some(hole.after), self.day(hole.until))
        } else {
            let [_, start] = self.bounds(hole.day, hole.day_before());
            ((hole.outcome == PeriodOutcome::Skipped).then_some(start), hole.day)
        };
        let first = start.and_then(|start| self.next_after(start));
        Hole { from: first.map_or(to, |tick| self.day(tick).min(to)), to, range: hole.range() }
    }

    /// Returns the ticks that a hole needs beside the current ones up to `until`.
    fn extra_ticks(&self, hole: &TickPeriod, until: Timestamp) -> Vec<ScheduledTime> {
        if hole.days == 0 {
            let (at, next) = (hole.until, self.times(just_before(hole.until), until).next());
            let previous = self.latest(just_before(at)).max(Some(hole.after));
            let own = ScheduledTime { day: self.day(at), previous, ..ScheduledTime::utc(at) };
            return Vec::from_iter(next.is_none_or(|it| it.previous >= Some(at)).then_some(own));
        }
        let [start, end] = self.bounds(hole.day, hole.day);
        // In another time zone, the current ticks of the last dates may still be ahead.
        let ahead = self.ticks(until, start).map(|tick| self.day(tick));
        let ahead =
            ahead.filter(|day| hole.outcome == PeriodOutcome::Skipped && hole.day_before() < *day);
        let last = self.ticks(start, end.min(until)).next().is_none().then_some(hole.day);
        let on_day = |day: Day| {
            let earlier = self.latest(self.bounds(day, day)[0]).map(|tick| self.day(tick));
            let earlier = hole.day_before().max(earlier.unwrap_or(hole.day_before()));
            let [previous, at] = [earlier, day].map(|it| days_before(hole.until, it, hole.day));
            ScheduledTime { day, previous: Some(previous), ..ScheduledTime::utc(at) }
        };
        ahead.chain(last).map(on_day).collect()
    }

    /// Returns the last tick or end of a hole up to `at`.
    fn latest_end(&self, periods: &Periods, at: Timestamp) -> Timestamp {
        let ends = periods.open_holes().map(|it| it.until).filter(|end| *end <= at);
        ends.chain(self.latest(at)).max().unwrap_or_default()
    }
}

/// Moves `at` back by the days from `earlier` to `day`.
fn days_before(at: Timestamp, earlier: Day, day: Day) -> Timestamp {
    Timestamp::from_ms(at.as_ms().saturating_sub(u64::from(day.0.abs_diff(earlier.0)) * DAY_MS))
}
