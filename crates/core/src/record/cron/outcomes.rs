//! Gives the periods of a cron their outcomes, in whatever order their jobs start and end.
//!
//! A new job takes its period over. A success is final. Any other end changes only what the job still holds, and a skip
//! only what has no outcome. Neighbours are summarized only if that loses nothing: successes, skipped ticks, and unfinished
//! jobs, which carry their own periods.

use std::cmp::Reverse;

use super::PeriodOutcome::{Canceled, Failed, Skipped, Succeeded, Unfinished};
use crate::record::{
    CronKind, Day, PeriodOutcome, Periods, Rerun, ScheduledTime, TickPeriod, TimeRange, Timestamp,
    limits,
};

const DAY_MS: u64 = 24 * 60 * 60 * 1_000;

/// The start or end of a period. Its `place` is the date if that identifies the period, and otherwise the time.
#[derive(Clone, Copy)]
struct Edge {
    place: i128,
    at: Timestamp,
    day: Day,
}

impl Periods {
    /// Returns the period of a job. Its dates are the days since its previous tick, unless the record knows better.
    pub(crate) fn period(&self, time: ScheduledTime, outcome: PeriodOutcome) -> Option<TickPeriod> {
        let range = TimeRange { after: time.previous?, until: time.at };
        let mut new = TickPeriod::new(range, time.day, outcome);
        new.is_hole = outcome == Canceled;
        if self.is_by_date {
            new.days = whole_days(range).max(1);
            if let Some(near) = self.all.iter().rfind(|it| it.day_before() < time.day) {
                let is_own = near.has_day(time.day);
                let most = time.day.0.abs_diff(if is_own { near.day_before() } else { near.day }.0);
                let starts_alike = is_own && near.after == new.after && near.outcome != Skipped;
                new.days = if starts_alike { most } else { new.days.min(most) };
            }
        }
        (!new.is_empty()).then_some(new)
    }

    /// Gives a period to a new job. Returns the times of the failures that no retry can repair any more, and that the end
    /// of this job would not settle.
    pub(crate) fn take(&mut self, mut new: TickPeriod) -> Vec<TimeRange> {
        let is_settled = |it: &TickPeriod| {
            if self.is_by_date {
                it.day != new.day || it.until == new.until
            } else {
                new.contains(it)
            }
        };
        let failed = self.all.iter().filter(|it| it.has_failed && it.overlaps(&new));
        let displaced = failed.filter(|it| it.outcome != Unfinished && !is_settled(it));
        let displaced = displaced.map(|it| self.ticks_of(it)).collect();
        new.repeats_success = self.is_done(&new);
        self.record(new, &[]);
        displaced
    }

    /// Frees the dates on which the schedule has got a tick since the previous job. The new job for `time` has taken them
    /// over, but is told only its own. `own` is the same tick in the current schedule.
    pub(crate) fn free_earlier_dates(&mut self, time: ScheduledTime, own: ScheduledTime) {
        let Some(after) = own.previous.filter(|at| Some(*at) > time.previous) else { return };
        let days = whole_days(TimeRange { after, until: own.at }).max(1);
        if let Some(taken) = self.period(time, Unfinished).filter(|it| days < it.days)
            && self.all.iter().any(|it| it.outcome == Unfinished && it.contains(&taken))
        {
            self.clear(&taken, |_| true);
            self.record(TickPeriod { days, ..taken }, &[]);
        }
    }

    /// Records the end of a job. `others` are the periods of the cron's unfinished jobs.
    pub(crate) fn end(&mut self, mut new: TickPeriod, has_started: bool, others: &[ScheduledTime]) {
        // The days between two ticks are rounded, but no job stands for the date of another.
        let earlier = others.iter().map(|it| it.day).filter(|day| *day < new.day).max();
        new.days = earlier.map_or(new.days, |day| new.days.min(new.day.0.abs_diff(day.0)));
        if new.outcome == Succeeded {
            return self.record(new, &[]);
        }
        if new.outcome == Canceled && !has_started && self.is_done(&new) {
            (new.outcome, new.is_hole, new.has_failed) = (Succeeded, false, false);
        }
        let decided = self.with_jobs().filter(|it| it.outcome != Unfinished).copied();
        let held = others.iter().filter_map(|time| self.period(*time, Unfinished));
        let held = held.map(|it| TickPeriod { days: it.days.min(1), ..it });
        let kept: Vec<_> = decided.chain(held).collect();
        self.record(new, &kept);
        // The success of a job that still has this period ends the failure.
        for other in self.all.iter_mut().filter(|it| it.outcome == Unfinished && it.overlaps(&new))
        {
            other.has_failed |= new.has_failed;
        }
    }

    /// Records a hole for whatever has no outcome between the tick `before` and this one.
    pub(crate) fn pass(&mut self, tick: ScheduledTime, before: Option<Timestamp>) {
        let previous = before.filter(|at| *at < tick.at && !self.is_by_date).or(tick.previous);
        let Some(range) = previous.map(|after| TimeRange { after, until: tick.at }) else { return };
        let days = if self.is_by_date { whole_days(range).max(1) } else { 0 };
        let hole = TickPeriod { days, is_hole: true, ..TickPeriod::new(range, tick.day, Skipped) };
        self.record(hole, &self.all.clone());
    }

    /// Removes the selected periods from some time, or from these days if dates identify them.
    pub(crate) fn remove(
        &mut self,
        range: TimeRange,
        [from, to]: [Day; 2],
        is_selected: impl Fn(&TickPeriod) -> bool,
    ) {
        let days = if self.is_by_date { from.0.abs_diff(to.0).saturating_add(1) } else { 0 };
        self.clear(&TickPeriod { days, ..TickPeriod::new(range, to, Skipped) }, is_selected);
        self.summarize();
    }

    /// Returns the times in which the failures of a period are listed.
    fn ticks_of(&self, period: &TickPeriod) -> TimeRange {
        let instant = Timestamp::from_ms(period.until.as_ms().saturating_sub(1));
        TimeRange { after: if self.is_by_date { instant } else { period.after }, ..period.range() }
    }

    /// Adopts the kind that the leader states. `known` has the dates of the times in the record.
    pub(crate) fn set_kind(&mut self, kind: Option<CronKind>, known: &[ScheduledTime]) {
        let is_by_date = kind == Some(CronKind::Dates);
        // Several ticks of one date may need their jobs.
        if is_by_date && self.kind == Some(CronKind::Periods) && self.open_holes().next().is_some()
        {
            return;
        }
        self.kind = kind;
        if is_by_date == self.is_by_date {
            return;
        }
        let mut all = if is_by_date { self.dated(known) } else { self.all.clone() };
        (self.all, self.is_by_date) = (Vec::new(), is_by_date);
        all.sort_by_key(|it| Reverse((it.outcome == Succeeded, it.outcome)));
        for period in all {
            let days = if is_by_date { period.days } else { 0 };
            self.record(TickPeriod { days, ..period }, &self.all.clone());
        }
    }

    /// Returns the periods with the dates of their ticks. A job knows its own, whatever the time zone was then.
    fn dated(&self, known: &[ScheduledTime]) -> Vec<TickPeriod> {
        let day_at = |at: Timestamp| {
            let found = known.binary_search_by_key(&at, |time| time.at).ok();
            found.and_then(|index| known.get(index)).map_or_else(|| Day::utc(at), |time| time.day)
        };
        let mut all: Vec<TickPeriod> = Vec::new();
        for period in &self.all {
            // The first part of a divided summary may have kept the date of the whole. A job for less than a date has its own.
            let is_part = day_at(period.after) < day_at(period.until)
                && self.with_jobs().any(|it| it.until > period.until && it.day <= period.day);
            let day = if period.outcome == Skipped || is_part {
                day_at(period.until)
            } else {
                period.day
            };
            let previous = all.last().filter(|it| it.until == period.after);
            let before = previous.map_or_else(|| day_at(period.after), |it| it.day);
            let days = if before < day { day.0.abs_diff(before.0) } else { 1 };
            all.push(TickPeriod { day, days, ..*period });
        }
        all
    }

    /// Moves the separate holes into the periods. A cron that needs only the latest keeps those that its next tick covers.
    pub(crate) fn adopt_holes(&mut self) {
        let done = self.all.iter().rfind(|it| !Rerun::Failed.repeats(it.outcome));
        let since = done.filter(|_| self.kind == Some(CronKind::Latest)).map(|it| it.until);
        let holes: Vec<_> = self.open_holes().filter(|it| Some(it.until) > since).collect();
        self.holes.all.clear();
        for hole in holes {
            for period in &mut self.all {
                period.is_hole |= period.outcome == Canceled && period.overlaps(&hole);
            }
            self.record(TickPeriod { is_hole: true, ..hole }, &self.all.clone());
        }
    }

    /// Checks that the periods are in order and within their limit.
    pub(crate) fn is_valid(&self) -> bool {
        self.all.len() <= limits::OUTCOMES_MAX
            && self.holes.is_valid()
            && self.all.iter().all(|it| (it.days > 0) == self.is_by_date)
            && self.all.is_sorted_by(|previous, next| previous.end().place <= next.start().place)
    }

    fn is_done(&self, period: &TickPeriod) -> bool {
        let mut done = self.all.iter().filter(|it| it.outcome == Succeeded || it.repeats_success);
        done.any(|it| it.contains(period))
    }

    /// Records a period in place of what it overlaps, except in the ranges that are `kept`.
    fn record(&mut self, mut new: TickPeriod, kept: &[TickPeriod]) {
        new.has_failed |= !matches!(new.outcome, Succeeded | Skipped)
            && self.all.iter().any(|it| it.has_failed && it.overlaps(&new));
        let mut parts = Vec::from_iter((!new.is_empty()).then_some(new));
        for other in kept.iter().filter(|it| it.overlaps(&new)) {
            parts = parts.iter().flat_map(|part| part.without(other)).collect();
        }
        for part in parts {
            self.clear(&part, |_| true);
            let index = self.all.partition_point(|it| it.end().place <= part.start().place);
            self.all.insert(index, part);
        }
        self.summarize();
    }

    fn clear(&mut self, range: &TickPeriod, is_selected: impl Fn(&TickPeriod) -> bool) {
        let is_hit = |it: &mut TickPeriod| it.overlaps(range) && is_selected(it);
        let hit: Vec<_> = self.all.extract_if(.., is_hit).collect();
        self.all.extend(hit.iter().flat_map(|it| it.without(range)));
        self.all.sort_by_key(|it| it.end().place);
    }

    /// Joins what can be joined. A full record loses its oldest period that is not a hole, or joins its oldest holes.
    fn summarize(&mut self) {
        self.all.retain(|it| it.is_hole || it.outcome != Skipped);
        self.all.dedup_by(|next, previous| previous.join(next));
        while self.all.len() > limits::OUTCOMES_MAX
            && let [oldest, next, ..] = self.all.as_mut_slice()
        {
            if oldest.is_hole && next.is_hole {
                let both = TickPeriod { outcome: Skipped, has_failed: false, ..*oldest };
                *oldest = both.between(oldest.start(), next.end());
            }
            let index = usize::from(oldest.is_hole);
            self.all.remove(index);
        }
    }
}

impl TickPeriod {
    fn start(&self) -> Edge {
        let days = if self.days > 0 { self.days } else { whole_days(self.range()) };
        self.edge(self.after, Day(self.day.0.saturating_sub_unsigned(days)))
    }

    fn end(&self) -> Edge {
        self.edge(self.until, self.day)
    }

    fn edge(&self, at: Timestamp, day: Day) -> Edge {
        Edge { place: if self.days > 0 { day.0.into() } else { at.as_ms().into() }, at, day }
    }

    fn is_empty(&self) -> bool {
        self.end().place <= self.start().place
    }

    fn overlaps(&self, other: &Self) -> bool {
        self.start().place.max(other.start().place) < self.end().place.min(other.end().place)
    }

    fn contains(&self, other: &Self) -> bool {
        self.start().place <= other.start().place && other.end().place <= self.end().place
    }

    fn between(&self, start: Edge, end: Edge) -> Self {
        let days = if self.days > 0 { end.day.0.abs_diff(start.day.0) } else { 0 };
        Self { after: start.at, until: end.at, day: end.day, days, ..*self }
    }

    /// Returns the parts before and after a range that it may overlap. No retry stands for a part of a failed job's time,
    /// so that becomes a hole. Of a job's dates, only its own needs another job.
    fn without(&self, other: &Self) -> Vec<Self> {
        if !self.overlaps(other) {
            return vec![*self];
        }
        let [from, to] = [other.start(), other.end()].map(|edge| self.inner_edge(edge));
        let parts = [(self.start(), from), (to, self.end())].into_iter();
        let parts = parts.filter(|(start, end)| start.place < end.place);
        let parts = parts.map(|(start, end)| match self.between(start, end) {
            part if !matches!(self.outcome, Failed | Canceled) => part,
            part if self.days == 0 => {
                Self { outcome: Canceled, is_hole: self.is_hole || self.outcome == Failed, ..part }
            }
            part if part.day == self.day => part,
            part => Self { outcome: Skipped, is_hole: false, ..part },
        });
        parts.collect()
    }

    /// Gives the edge of some dates a time within this period. Its own may be from another schedule.
    fn inner_edge(&self, edge: Edge) -> Edge {
        if self.days == 0 || (self.after..=self.until).contains(&edge.at) {
            return edge;
        }
        let earlier_ms = u64::from(self.day.0.abs_diff(edge.day.0)) * DAY_MS;
        Edge { at: Timestamp::from_ms(self.until.as_ms().saturating_sub(earlier_ms)), ..edge }
    }

    /// Extends the period by the next one, unless that would lose the times or the date of a job.
    fn join(&mut self, next: &Self) -> bool {
        // A job finds its dates again from its time only if that is whole days, give or take a clock change.
        let length = next.until.since(next.after).as_ms();
        let is_whole = length.abs_diff(u64::from(next.days) * DAY_MS) <= DAY_MS / 24;
        let is_regular = next.days == 0 || next.after == self.until && is_whole;
        let fits = self.end().place == next.start().place
            && (self.outcome, self.has_failed) == (next.outcome, next.has_failed)
            && self.repeats_success == next.repeats_success
            && (matches!(self.outcome, Succeeded | Skipped)
                || self.outcome == Unfinished && is_regular);
        if fits {
            *self = self.between(self.start(), next.end());
        }
        fits
    }
}

/// Rounds a range to days, which a clock change does not affect.
fn whole_days(range: TimeRange) -> u32 {
    let ms = range.until.since(range.after).as_ms().saturating_add(DAY_MS / 2);
    u32::try_from(ms / DAY_MS).unwrap_or(u32::MAX)
}
