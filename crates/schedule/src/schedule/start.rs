//! Decides where a new schedule starts, so that it loses no date and no interval of the one that it replaces.

use std::sync::Arc;

use stint_core::{
    AllowedDays, Cron, CronKind, CronKinds, Day, Firing, ScheduledTime, Span, State, Timestamp,
};

use super::timeline::just_before;
use super::{Schedule, Ticks, Timeline};

/// The most dates of one schedule that another can have passed already. Time zones are up to 26 hours apart.
const OWED_DATES_MAX: usize = 3;

const DAY: Span = Span::from_ms(24 * 60 * 60 * 1_000);

/// A cron that is about to get another schedule.
#[derive(Debug, Clone)]
pub struct Replaced {
    pub cron: Arc<Cron>,
    /// The days that its calendars allow, if it has any.
    pub days: Option<AllowedDays>,
    pub kind: Option<CronKind>,
    /// Whether its jobs divide their work by date, however many ticks a date has.
    pub needs_dates: bool,
}

impl Replaced {
    pub fn new(state: &State, kinds: &CronKinds<'_>, cron: &Arc<Cron>) -> Self {
        let kind = cron.history.periods.kind.or_else(|| kinds.of(cron));
        let needs_dates = [kind, kinds.of(cron)].contains(&Some(CronKind::Dates));
        Self { cron: Arc::clone(cron), days: state.allowed_days(&cron.policy), kind, needs_dates }
    }
}

impl Schedule {
    /// Returns the anchor for a cron that gets this schedule at `now`, and adds the times of the ticks that the change loses
    /// to `undecided`. The anchor is earlier than `now` to keep the phase of `@every`, or if a date that still needs
    /// its job has its ticks moved to hours that have passed.
    pub fn anchor_after(
        &self,
        previous: Option<&Replaced>,
        undecided: Option<&mut Firing>,
        now: Timestamp,
    ) -> Timestamp {
        let old =
            previous.and_then(|it| Some((it, Self::of_cron(&it.cron, it.days.as_ref()).ok()?.0)));
        let is_continued = |old: &Self| {
            old.start() == self.start()
                && matches!(old.ticks, Ticks::Every(_))
                && old.ticks == self.ticks
        };
        let continued =
            old.as_ref().filter(|(_, old)| is_continued(old)).map(|(it, _)| it.cron.anchor);
        let every = if let Ticks::Every(every) = self.ticks { Some(every) } else { None };
        let origin = continued.or_else(|| Some(self.start()?.plus(Span::from_ms(1))));
        let anchor = origin.zip(every).and_then(|(at, every)| latest_multiple(at, every, now));
        let anchor = anchor.unwrap_or(now);
        let owed = old.zip(undecided).and_then(|((it, old), undecided)| {
            let timeline = Timeline::new(old, it.cron.anchor, it.days.clone());
            (undecided.times, undecided.kind) = (lost_times(&timeline, undecided), it.kind);
            let last = undecided.passed.map(|passed| passed.last).or(it.cron.last_tick);
            let next = *undecided.ticks.first().filter(|_| it.needs_dates)?;
            let owed = owed_ticks(&timeline, &Timeline::new(self.clone(), anchor, None), next, now);
            // Ticks stay in order, so one from before the last becomes a hole.
            let (early, late): (Vec<_>, Vec<_>) =
                owed.into_iter().partition(|it| Some(it.at) <= last);
            undecided.times.extend(early);
            late.first()?.at.as_ms().checked_sub(every.map_or(1, Span::as_ms))
        });
        owed.map_or(anchor, Timestamp::from_ms)
    }

    /// Checks whether the cron's next or last tick is alone on its date, whatever its calendars allow.
    pub(crate) fn is_at_most_daily(&self, cron: &Cron) -> bool {
        let timeline = Timeline::new(self.clone(), cron.anchor, None);
        let tick = cron.next_run.or_else(|| timeline.latest(self.end()?));
        !matches!(self.ticks, Ticks::Every(every) if every < DAY)
            && tick.is_none_or(|tick| timeline.is_alone_on_its_date(tick))
    }
}

/// Returns the last tick of each date that the `new` schedule has passed by `now`, and that the `old` one has not begun
/// before its `next` tick.
fn owed_ticks(
    old: &Timeline,
    new: &Timeline,
    next: Timestamp,
    now: Timestamp,
) -> Vec<ScheduledTime> {
    let end = |timeline: &Timeline, day: Day| timeline.before(Day(day.0.saturating_add(1)));
    let upcoming = std::iter::successors(old.next_after(just_before(next)), |tick| {
        old.next_after(end(old, old.day(*tick))?)
    });
    let owed = upcoming.take(OWED_DATES_MAX).filter_map(|tick| {
        let day = old.day(tick);
        let has_begun = old.latest(just_before(tick)).is_some_and(|it| old.day(it) == day);
        let own = new.latest(end(new, day)?)?;
        (!has_begun && own <= now && new.day(own) == day).then(|| new.time_of(own, None))
    });
    owed.collect()
}

/// Returns the times of the undecided ticks on allowed days. One stands for all that are due already.
fn lost_times(old: &Timeline, undecided: &Firing) -> Vec<ScheduledTime> {
    let start = just_before(undecided.cursor);
    let due = undecided.passed.and_then(|passed| {
        let first = old.times(start, passed.last).next()?;
        Some(ScheduledTime {
            previous: first.previous,
            ..old.time_of(old.latest(passed.last)?, None)
        })
    });
    let after = undecided.passed.map_or(start, |passed| passed.last);
    let ahead = old.times(after, undecided.ticks.last().copied().unwrap_or(after));
    due.into_iter().chain(ahead).collect()
}

/// Returns the last time up to `now` that is a whole number of intervals before or after `origin`.
fn latest_multiple(origin: Timestamp, every: Span, now: Timestamp) -> Option<Timestamp> {
    let every = every.as_ms();
    let since = (now.as_ms().checked_rem(every)? + every - origin.as_ms() % every) % every;
    now.as_ms().checked_sub(since).map(Timestamp::from_ms)
}
