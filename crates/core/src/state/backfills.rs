//! Stores the running or most recent backfill of each cron.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::record::{Backfill, Cron, CronKey, Job, limits};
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
