//! Decides where a new schedule starts, so that it loses no date and no interval of the one that it replaces.

use std::sync::Arc;

use stint_core::{
    AllowedDays, Cron, CronKind, CronKinds, Firing, ScheduledTime, Span, State, Timestamp,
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
}

impl Replaced {
    pub fn new(state: &State, kinds: &CronKinds<'_>, cron: &Arc<Cron>) -> Self {
        let kind = cron.history.periods.kind.or_else(|| kinds.of(cron));
        Self { cron: Arc::clone(cron), days: state.allowed_days(&cron.policy), kind }
    }
}

impl Schedule {
    /// Returns the anchor for a cron that gets this schedule at `now`, and adds the times of the ticks that the change loses
    /// to `undecided`. The anchor is earlier than `now` to keep the phase of `@every`, or if a tick that is alone on its
    /// date moves to an hour that has passed.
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
        let owed = old.zip(undecided).and_then(|((it, old), undecided)| {
            let timeline = Timeline::new(old.clone(), it.cron.anchor, it.days.clone());
            (undecided.times, undecided.kind) = (lost_times(&timeline, undecided), it.kind);
            let is_by_date = it.kind == Some(CronKind::Dates) && old.is_at_most_daily(&it.cron);
            let last = undecided.passed.map(|passed| passed.last).or(it.cron.last_tick);
            let owed = is_by_date.then(|| self.owed_ticks(&timeline, undecided, now))?;
            // Ticks stay in order, so one from before the last becomes a hole.
            let (early, late): (Vec<_>, Vec<_>) =
                owed.into_iter().partition(|it| Some(it.at) <= last);
            undecided.times.extend(early);
            late.first().map(|first| just_before(first.at))
        });
        let Ticks::Every(every) = self.ticks else { return owed.unwrap_or(now) };
        let origin = continued.or_else(|| Some(self.start()?.plus(Span::from_ms(1))));
        origin.and_then(|origin| latest_multiple(origin, every, now)).unwrap_or(now)
    }

    /// Checks whether the cron's next or last tick is alone on its date, whatever its calendars allow.
    pub(crate) fn is_at_most_daily(&self, cron: &Cron) -> bool {
        let timeline = Timeline::new(self.clone(), cron.anchor, None);
        let tick = cron.next_run.or_else(|| timeline.latest(self.end()?));
        !matches!(self.ticks, Ticks::Every(every) if every < DAY)
            && tick.is_none_or(|tick| timeline.is_alone_on_its_date(tick))
    }

    /// Returns the ticks that this schedule has had by `now` on dates for which the `old` one is not due yet.
    fn owed_ticks(&self, old: &Timeline, undecided: &Firing, now: Timestamp) -> Vec<ScheduledTime> {
        let Some(next) = undecided.ticks.first().filter(|_| !matches!(self.ticks, Ticks::Every(_)))
        else {
            return Vec::new();
        };
        let new = Timeline::new(self.clone(), now, None);
        let upcoming = old.ticks(just_before(*next), Timestamp::from_ms(u64::MAX));
        let owed = upcoming.take(OWED_DATES_MAX).filter_map(|tick| {
            let day = old.day(tick);
            let own = new.next_after(new.before(day)?)?;
            (own <= now && new.day(own) == day && new.is_alone_on_its_date(own))
                .then(|| new.time_of(own, None))
        });
        owed.collect()
    }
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
