//! Stores the running or most recent backfill of each cron, and records the periods that its jobs cover.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::record::{
    Backfill, Cron, CronKey, CronPeriod, Job, OldRule, PeriodOutcome, TickPeriod, Timestamp, limits,
};
use crate::state::State;

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Backfills {
    by_cron: BTreeMap<CronKey, Arc<Backfill>>,
    /// The crons whose backfill is running. Finished backfills cost an entry no time.
    running: BTreeSet<CronKey>,
}

impl Backfills {
    pub(crate) fn is_empty(&self) -> bool {
        self.by_cron.is_empty()
    }

    pub(crate) fn values(&self) -> impl Iterator<Item = &Arc<Backfill>> {
        self.by_cron.values()
    }

    /// Inserts a backfill in place of the cron's previous one.
    pub(crate) fn put(&mut self, backfill: Arc<Backfill>) {
        let cron = backfill.request.cron.clone();
        self.remove(&cron);
        self.running.extend(backfill.is_running().then(|| cron.clone()));
        self.by_cron.insert(cron, backfill);
    }

    pub(crate) fn remove(&mut self, cron: &CronKey) {
        self.by_cron.remove(cron);
        self.running.remove(cron);
    }

    /// Updates the cron's backfill, if it has one.
    pub(crate) fn change(&mut self, cron: &CronKey, change: impl FnOnce(&mut Backfill)) {
        let Some(backfill) = self.by_cron.get_mut(cron) else { return };
        change(Arc::make_mut(backfill));
        if !backfill.is_running() {
            self.running.remove(cron);
        }
    }
}

impl State {
    /// Returns the running or most recent backfill of a cron.
    pub fn backfill(&self, cron: &CronKey) -> Option<&Arc<Backfill>> {
        self.backfills.by_cron.get(cron)
    }

    /// Returns the running backfills, at most [`limits::BACKFILLS_MAX`].
    pub fn running_backfills(&self) -> impl Iterator<Item = &Arc<Backfill>> {
        self.backfills.running.iter().filter_map(|cron| self.backfill(cron))
    }

    /// Returns the unfinished jobs of a cron, including retries and manual runs.
    pub fn unfinished_jobs_of(&self, cron: &Cron) -> impl Iterator<Item = &Arc<Job>> + use<'_> {
        self.index
            .of_cron(&cron.spec.action, cron.id)
            .into_iter()
            .flatten()
            .filter_map(|id| self.jobs.get(id))
    }

    /// Returns the cron that created a job, if it still exists.
    pub(crate) fn cron_of(&self, job: &Job) -> Option<&Arc<Cron>> {
        self.crons.get(&self.crons.key_of(&job.spec.action, job.extra().cron?.id)?)
    }

    /// Returns the period that a job covers, if its cron still exists.
    pub fn period_of(&self, job: &Job) -> Option<CronPeriod> {
        let (time, outcome) = (job.period()?, PeriodOutcome::of(job));
        let period = TickPeriod {
            after: time.previous?,
            until: time.at,
            day: time.day,
            outcome,
            has_failed: job.counts_as_failure(self.level),
            repeats_success: false,
        };
        Some(CronPeriod { cron: self.cron_of(job)?.key(), period })
    }

    /// Returns the start of the first period of this schedule's ticks whose job is unresolved.
    pub(crate) fn unresolved_since(&self, cron: &Cron) -> Option<Timestamp> {
        let failed =
            cron.history.periods.all.iter().filter(|it| it.outcome == PeriodOutcome::Failed);
        let mut own = failed.filter(|it| it.until > cron.anchor);
        own.find(|it| self.failures.has_tick(&cron.key(), it.until)).map(|it| it.after)
    }

    /// Checks whether other jobs of its schedule stand for the work of a finished job.
    pub fn is_period_taken(&self, job: &Job) -> bool {
        self.cron_of(job)
            .zip(job.period())
            .is_some_and(|(cron, time)| cron.history.periods.is_taken(time))
    }

    /// Records the period of a job that is new, or that has finished and has no retry.
    pub(crate) fn record_period(&mut self, job: &Job) {
        let Some(CronPeriod { cron: key, period }) = self.period_of(job) else { return };
        let backfill = self.backfill(&key).filter(|backfill| backfill.is_running());
        let needed = backfill.map(|backfill| backfill.request.after..=backfill.request.until);
        let has_holes = !self.level.replays(OldRule::NoHoles);
        let has_started = job.started_at().is_some() || job.retries_left < job.retries_total;
        self.crons.change(&key, |cron| {
            if has_holes {
                cron.history.periods.put_with_holes(period, has_started, needed.as_ref());
            } else {
                cron.history.periods.put(period, needed.as_ref());
            }
        });
    }

    /// Checks whether the leader should propose more ticks for a backfill. It waits for the jobs in its range that are
    /// being canceled, because their ticks would be skipped as unfinished.
    pub fn wants_ticks(&self, backfill: &Backfill) -> bool {
        let is_stopping = |job: &Arc<Job>| {
            let time = job.scheduled_time();
            job.extra().cancel_requested
                && backfill.cursor < time.at
                && time.previous.unwrap_or(time.at) < backfill.request.until
        };
        let cron = self.crons.get(&backfill.request.cron).filter(|_| backfill.needs_ticks());
        cron.is_some_and(|cron| !self.unfinished_jobs_of(cron).any(is_stopping))
    }

    /// Checks that each backfill has a cron, is within its limits, and lists only live jobs of backfills.
    pub(crate) fn backfills_are_valid(&self) -> bool {
        let is_valid = |backfill: &Arc<Backfill>| {
            let is_own = |id| self.jobs.get(id).map(Arc::as_ref).is_some_and(Job::is_backfill);
            self.crons.get(&backfill.request.cron).is_some()
                && backfill.jobs.iter().all(is_own)
                && backfill.pending.len() <= 2 * limits::BACKFILL_TICKS_PER_ENTRY_MAX
                && backfill.is_running() == backfill.ended_at.is_none()
                && (backfill.is_running() || backfill.pending.is_empty())
        };
        self.backfills.running.len() <= limits::BACKFILLS_MAX
            && self.backfills.values().all(is_valid)
    }
}
