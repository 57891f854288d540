//! Finds out which past ticks of a cron already have a job.
//!
//! The cron's periods answer that. A tick for which they have no job is also looked up in history, because the job may be
//! older than the record.
//!
//! History has no index by tick. It has one by action and `scheduled_at`, and the first job of a tick is scheduled
//! at the tick, with or without jitter. The cost depends on the number of ticks and not on the size of history.
//! If dates identify the periods, it also looks at the ticks that the cron remembers from earlier schedules.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stint_core::{
    ActionId, ActionName, Cron, Day, Job, JobId, PeriodOutcome, Rerun, ScheduledTime, Status,
    Timestamp,
};
use stint_storage::{Error as StorageError, Filter, Key, StateStore};

use crate::error::Error;
use crate::limits::BACKFILL_KEYS_STEP;
use crate::requests::handle::Requests;
use crate::requests::read::decoded;

/// How far apart the ticks of two schedules can be on one date.
const SAME_DATE_MS: u64 = 50 * 60 * 60 * 1_000;

type TickKey = (Option<Timestamp>, Option<Day>);

/// The jobs of one cron, by scheduled time.
pub(super) struct CronJobs {
    cron: Arc<Cron>,
    /// The sequence number and outcome of each tick's latest job. An unfinished job counts as the latest.
    by_tick: BTreeMap<TickKey, (u64, PeriodOutcome)>,
}

impl Requests {
    /// Returns those of the ticks that a backfill has to run. This reads local data.
    pub(crate) async fn ticks_to_run(
        &self,
        cron: Arc<Cron>,
        mut ticks: Vec<ScheduledTime>,
        rerun: Rerun,
    ) -> Result<Vec<ScheduledTime>, Error> {
        let mut jobs = CronJobs { cron: Arc::clone(&cron), by_tick: BTreeMap::new() };
        {
            // Jobs only move from here to history, so this order misses none.
            let view = self.node.applied.read();
            let unfinished = view.state.unfinished_jobs_of(&cron).map(Arc::as_ref);
            for job in unfinished.chain(view.leaving.values().map(|job| &**job)) {
                jobs.add(job);
            }
        }
        let actions = self.ids_in_history(&cron.spec.action);
        let store = self.node.applied.store().state.clone();
        let select = move || {
            let unknown =
                ticks.iter().filter(|tick| rerun != Rerun::All && !is_recorded(&cron, **tick));
            let added = jobs.add_history(
                &store,
                &actions,
                &unknown.map(|tick| tick.at).collect::<Vec<_>>(),
            )?;
            ticks.retain(|tick| jobs.needs_job(*tick, rerun));
            Ok(added.map(|()| ticks))
        };
        self.node.blocking(select).await?
    }

    /// Returns the identities under which history has the jobs of an action.
    pub(super) fn ids_in_history(&self, action: &ActionName) -> BTreeSet<ActionId> {
        self.node.applied.read().state.actions_stored_as([action])
    }

    /// Returns the time before which retention has removed finished jobs, or `None` if it has removed none.
    pub(crate) async fn history_start(&self) -> Result<Option<Timestamp>, Error> {
        let (now, finished) = {
            let view = self.node.applied.read();
            let live = u64::try_from(view.state.live_count()).unwrap_or(u64::MAX);
            (view.state.now(), view.state.last_job().saturating_sub(live))
        };
        self.node.flush_history().await?;
        let store = self.node.applied.store().state.clone();
        let read = move || Ok((store.oldest(1)?, store.oldest_tombstones(1)?.count));
        let (oldest, tombstones) = self.node.blocking(read).await?;
        let start = oldest.first.first().map_or(now, |ended| Timestamp::from_ms(ended.at));
        Ok((oldest.count + tombstones < finished).then_some(start))
    }
}

impl CronJobs {
    /// Returns the outcomes of these ticks, with `None` for one that is not covered. `recent` has the jobs that are not in
    /// history yet.
    pub(super) fn outcomes(
        cron: &Arc<Cron>,
        recent: &[Arc<Job>],
        store: &StateStore,
        actions: &BTreeSet<ActionId>,
        ticks: &[ScheduledTime],
    ) -> Result<Vec<Option<PeriodOutcome>>, Error> {
        let mut jobs = Self { cron: Arc::clone(cron), by_tick: BTreeMap::new() };
        for job in recent {
            jobs.add(job);
        }
        let unknown = ticks.iter().filter(|tick| !is_recorded(cron, **tick));
        jobs.add_history(store, actions, &unknown.map(|tick| tick.at).collect::<Vec<_>>())??;
        let periods = &cron.history.periods;
        let outcome = |tick: &ScheduledTime| {
            if !is_recorded(cron, *tick) {
                return jobs.outcome(*tick);
            }
            let other = periods
                .within(*tick)
                .map(|it| it.outcome)
                .find(|it| *it != PeriodOutcome::Succeeded);
            other.or_else(|| periods.covers(*tick).then_some(PeriodOutcome::Succeeded))
        };
        Ok(ticks.iter().map(outcome).collect())
    }

    /// Records a job, and returns whether it belongs to the cron.
    fn add(&mut self, job: &Job) -> bool {
        let is_own =
            job.extra().cron.is_some_and(|link| link.id == self.cron.id) && !job.is_trial();
        if is_own && job.status != Status::Deleted {
            let own =
                (if job.is_finished() { job.sequence } else { u64::MAX }, PeriodOutcome::of(job));
            let time = job.scheduled_time();
            let has_date = time.is_period || job.extra().cron.is_some_and(|it| it.tick.is_some());
            let latest = self.by_tick.entry(key_of(&self.cron, time, has_date)).or_insert(own);
            *latest = own.max(*latest);
        }
        is_own
    }

    fn outcome(&self, tick: ScheduledTime) -> Option<PeriodOutcome> {
        let keys = [false, true].map(|has_date| key_of(&self.cron, tick, has_date));
        keys.iter().filter_map(|key| self.by_tick.get(key)).max().map(|(_, outcome)| *outcome)
    }

    fn needs_job(&self, tick: ScheduledTime, rerun: Rerun) -> bool {
        let periods = &self.cron.history.periods;
        match self.outcome(tick) {
            Some(outcome) if !is_recorded(&self.cron, tick) => rerun.repeats(outcome),
            Some(_) | None => periods.next_to_run(tick, rerun).is_some(),
        }
    }

    /// Adds the finished jobs of these ticks, with their retries. The inner error is an undecodable record.
    fn add_history(
        &mut self,
        store: &StateStore,
        actions: &BTreeSet<ActionId>,
        ticks: &[Timestamp],
    ) -> Result<Result<(), Error>, StorageError> {
        let cron = Arc::clone(&self.cron);
        let is_near = |at: &Timestamp| {
            cron.history.periods.is_by_date
                && ticks.iter().any(|tick| tick.as_ms().abs_diff(at.as_ms()) <= SAME_DATE_MS)
        };
        let times = ticks.iter().copied().chain(cron.history.known_ticks().filter(is_near));
        let times = times.flat_map(|tick| [tick.as_ms(), cron.with_jitter(tick).as_ms()]);
        let times: BTreeSet<_> = times.collect();
        let mut ids = BTreeSet::new();
        for action in actions {
            ids.extend(scheduled_at(store, action, &times)?);
        }
        // The jitter may have changed since a tick fired, but the id of its job does not depend on it.
        ids.extend(ticks.iter().filter(|tick| **tick > cron.anchor).map(|tick| cron.job_id(*tick)));
        while let Some(id) = ids.pop_first() {
            let Some(body) = store.get(&id.to_bytes())? else { continue };
            let job = match decoded(&body) {
                Ok(job) => job,
                Err(error) => return Ok(Err(error)),
            };
            if self.add(&job) {
                ids.extend(job.extra().retried_by);
            }
        }
        Ok(Ok(()))
    }
}

/// Identifies a tick, or with `has_date` all of its date if dates identify the periods. After a change of time zone, the
/// same time can belong to another date.
fn key_of(cron: &Cron, tick: ScheduledTime, has_date: bool) -> TickKey {
    let day = cron.history.periods.is_by_date.then_some(tick.day);
    ((day.is_none() || !has_date).then_some(tick.at), day)
}

fn is_recorded(cron: &Cron, tick: ScheduledTime) -> bool {
    cron.history.periods.within(tick).next().is_some()
}

/// Returns the action's finished jobs whose `scheduled_at` is one of `times`. It skips over the jobs in between.
fn scheduled_at(
    store: &StateStore,
    action: &ActionId,
    times: &BTreeSet<u64>,
) -> Result<BTreeSet<JobId>, StorageError> {
    let filter = Filter { action: Some(action.key().to_owned()), worker: None };
    let before =
        |ms: u64| ms.checked_sub(1).map(|scheduled_at| Key { scheduled_at, id: [0xff; 16] });
    let (mut ids, mut last) = (BTreeSet::new(), None::<Key>);
    while let Some(next) = times.range(last.map_or(0, |key| key.scheduled_at)..).next() {
        let keys = store.list_oldest_first(&filter, before(*next).max(last), BACKFILL_KEYS_STEP)?;
        let found = keys.iter().filter(|key| times.contains(&key.scheduled_at));
        ids.extend(found.map(|key| JobId::from_bytes(key.id)));
        if keys.len() < BACKFILL_KEYS_STEP {
            break;
        }
        last = keys.last().copied();
    }
    Ok(ids)
}
