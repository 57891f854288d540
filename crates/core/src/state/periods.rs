//! Records the start and the end of a cron's jobs in its periods.

use std::sync::Arc;

use crate::record::{
    Cron, CronKey, CronKind, CronPeriod, FailureKey, Feature, Job, OldRule, PeriodOutcome,
    ScheduledTime, Span, TickPeriod, TimeRange, Timestamp,
};
use crate::state::State;

impl State {
    /// Returns the time that a job covers, if its cron still exists.
    pub fn period_of(&self, job: &Job) -> Option<CronPeriod> {
        let time = job.period()?;
        let range = TimeRange { after: time.previous?, until: time.at };
        let period = TickPeriod {
            has_failed: job.counts_as_failure(self.level),
            ..TickPeriod::new(range, time.day, PeriodOutcome::of(job))
        };
        Some(CronPeriod { cron: self.cron_of(job)?.key(), period })
    }

    /// Returns the start of the first period whose failure a later success leaves unresolved.
    pub(crate) fn unresolved_since(&self, cron: &Cron) -> Option<Timestamp> {
        let mut failed =
            cron.history.periods.all.iter().filter(|it| it.outcome == PeriodOutcome::Failed);
        let first = failed.find(|it| {
            self.level.supports(Feature::PeriodOutcomes)
                || it.until > cron.anchor && self.failures.has_tick(&cron.key(), it.until)
        });
        first.map(|it| it.after)
    }

    /// Returns the first scheduled time whose failures the end of a job settles. Another date may have its tick in the
    /// job's time, if the schedule has moved.
    pub(crate) fn settles_from(&self, job: &Job) -> Timestamp {
        let time = job.scheduled_time();
        let Some(previous) = job.period().and_then(|it| it.previous) else { return time.at };
        let all = self.cron_of(job).into_iter().flat_map(|cron| &cron.history.periods.all);
        let others = all.filter(|it| it.days > 0 && it.day != time.day);
        let others = others.filter(|it| it.until < time.at || it.until == time.at && it.has_failed);
        others.map(|it| it.until).fold(previous, Timestamp::max).plus(Span::from_ms(1))
    }

    /// Checks whether other jobs of its schedule stand for the work of a finished job.
    pub fn is_period_taken(&self, job: &Job) -> bool {
        self.cron_of(job)
            .zip(job.period())
            .is_some_and(|(cron, time)| cron.history.periods.is_taken(time))
    }

    /// Records the period of a job that is new, or that has finished and has no retry.
    pub(crate) fn record_period(&mut self, job: &Job) {
        let Some(CronPeriod { cron: key, period: old }) = self.period_of(job) else { return };
        let has_started = job.started_at().is_some() || job.retries_left < job.retries_total;
        if !self.level.supports(Feature::PeriodOutcomes) {
            return self.replay_period(&key, old, has_started);
        }
        let Some(cron) = self.crons.get(&key) else { return };
        let Some(new) = cron.history.periods.period(job.scheduled_time(), old.outcome) else {
            return;
        };
        let new = TickPeriod { has_failed: old.has_failed, ..new };
        if new.outcome == PeriodOutcome::Unfinished {
            return self.take_period(&key, new);
        }
        let is_undone = new.outcome != PeriodOutcome::Succeeded;
        let others = (is_undone || new.days > 1).then(|| self.line_of(cron, None));
        let others = others.into_iter().flatten();
        let others: Vec<_> = others.filter_map(|other| other.period()).collect();
        self.crons.change(&key, |cron| cron.history.periods.end(new, has_started, &others));
        if is_undone {
            self.leave_to_next_job(&key, new.until);
        }
    }

    fn take_period(&mut self, key: &CronKey, new: TickPeriod) {
        let mut displaced = Vec::new();
        self.crons.change(key, |cron| displaced = cron.history.periods.take(new));
        for TimeRange { after, until } in displaced {
            for is_backfill in [false, true] {
                let (action, schedule) = (key.action.clone(), key.name.clone());
                let like = FailureKey {
                    action,
                    is_scheduled: true,
                    schedule,
                    is_backfill,
                    ..FailureKey::default()
                };
                self.failures.settle(&like, &(after.plus(Span::from_ms(1))..=until));
            }
        }
    }

    /// Adds the undone time up to `at` to the job of the next tick, if that has not started and the cron needs only the
    /// latest. The steps of a run already have their period.
    fn leave_to_next_job(&mut self, key: &CronKey, at: Timestamp) {
        let is_latest = |cron: &&Arc<Cron>| cron.history.periods.kind == Some(CronKind::Latest);
        let Some(cron) = self.crons.get(key).filter(is_latest) else { return };
        let periods = &cron.history.periods;
        let is_next = |job: &Job| {
            job.is_unstarted_tick()
                && job.has_process()
                && job.scheduled_time().previous == Some(at)
        };
        let Some(next) = self.line_of(cron, None).find(|job| is_next(job)) else { return };
        let previous = Some(periods.undone_before(at, &[]));
        let (id, time) = (next.id, ScheduledTime { previous, ..next.scheduled_time() });
        if let Some(next) = self.change(id, |job| job.extra_mut().scheduled = Some(time)) {
            self.record_period(&next);
        }
    }

    fn replay_period(&mut self, key: &CronKey, period: TickPeriod, has_started: bool) {
        let backfill = self.backfill(key).filter(|backfill| backfill.is_running());
        let needed = backfill.map(|backfill| backfill.request.after..=backfill.request.until);
        let has_holes = !self.level.replays(OldRule::NoHoles);
        self.crons.change(key, |cron| {
            if has_holes {
                cron.history.periods.put_with_holes(period, has_started, needed.as_ref());
            } else {
                cron.history.periods.put(period, needed.as_ref());
            }
        });
    }

    /// Moves the holes of all crons into their periods, when the feature level rises.
    pub(crate) fn adopt_holes(&mut self) {
        let with_holes = self.crons().filter(|cron| !cron.history.periods.holes.all.is_empty());
        for key in with_holes.map(|cron| cron.key()).collect::<Vec<_>>() {
            self.crons.change(&key, |cron| cron.history.periods.adopt_holes());
        }
    }
}
