//! Plans a reset of log time: evaluates the schedules, and looks up the ticks that fired while log time was ahead.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stint_core::{ActionId, Cron, CronId, CronReset, Job, TickRange, TimeReset, Timestamp};
use stint_schedule::Schedule;
use stint_storage::{Error as StorageError, Filter, Key, StateStore};

use crate::error::Error;
use crate::limits::{BACKFILL_KEYS_STEP, STANDSTILL_REPORT_MIN};
use crate::requests::handle::Requests;
use crate::requests::read::decoded;

/// The ticks after `after` that have a job, by cron.
struct EarlyTicks {
    after: Timestamp,
    by_cron: BTreeMap<CronId, Vec<TickRange>>,
}

impl Requests {
    /// Returns the command that moves log time back to cluster time, or `None` if log time is not ahead.
    pub(crate) async fn plan_time_reset(&self) -> Result<Option<TimeReset>, Error> {
        self.barrier().await?;
        let unknown = "cluster time is unknown until a majority of replicas responds";
        let to =
            self.node.failure.interrupt(self.node.clock.wait(self.node.timing.request)).await?;
        let to = to.ok_or_else(|| Error::Unavailable(unknown.to_owned()))?;
        let mut early = EarlyTicks { after: to, by_cron: BTreeMap::new() };
        let (from, crons) = {
            let view = self.node.applied.read();
            if view.state.now().since(to) < STANDSTILL_REPORT_MIN.into() {
                return Ok(None);
            }
            let crons = view.state.crons().filter(|cron| cron.is_ahead_of(to));
            let crons: Vec<_> = crons.map(Arc::clone).collect();
            // Jobs only move from here to history, so this order misses none.
            let unfinished = crons.iter().flat_map(|cron| view.state.unfinished_jobs_of(cron));
            unfinished.for_each(|job| early.add(job));
            view.leaving.values().for_each(|job| early.add(job));
            (view.state.now(), crons)
        };
        let store = self.node.applied.store().state.clone();
        let actions: BTreeSet<_> =
            crons.iter().flat_map(|cron| self.ids_in_history(&cron.spec.action)).collect();
        let plan = move || {
            for action in &actions {
                early.add_history(&store, action)?;
            }
            Ok(crons.iter().map(|cron| early.plan(cron)).collect::<Result<Vec<_>, Error>>())
        };
        Ok(Some(TimeReset { from, to, crons: self.node.blocking(plan).await?? }))
    }
}

impl EarlyTicks {
    fn add(&mut self, job: &Job) {
        let Some(link) = job.extra().cron else { return };
        if let Some(tick) = link.tick.filter(|tick| *tick > self.after) {
            self.by_cron.entry(link.id).or_default().push(TickRange { first: tick, last: tick });
        }
    }

    /// Adds the finished jobs of an action. A tick's job is never scheduled before the tick.
    fn add_history(&mut self, store: &StateStore, action: &ActionId) -> Result<(), StorageError> {
        let filter = Filter { action: Some(action.key().to_owned()), worker: None };
        let mut after = Some(Key { scheduled_at: self.after.as_ms(), id: [0xff; 16] });
        while after.is_some() {
            let keys = store.list_oldest_first(&filter, after, BACKFILL_KEYS_STEP)?;
            for key in &keys {
                // An undecodable record must not prevent the reset.
                if let Some(job) = store.get(&key.id)?.and_then(|body| decoded(&body).ok()) {
                    self.add(&job);
                }
            }
            after = keys.last().copied();
        }
        Ok(())
    }

    fn plan(&mut self, cron: &Cron) -> Result<CronReset, Error> {
        let schedule = Schedule::parse_stored(&cron.schedule, cron.time_zone.as_deref());
        let schedule = schedule.and_then(|it| it.within(&cron.policy)).map_err(|error| {
            let (action, key) = (&cron.spec.action, cron.key());
            Error::Unavailable(format!(
                "action \"{action}\": this replica cannot parse its {key}: {error}; ask another replica, or \
                 delete the schedule"
            ))
        })?;
        let (to, anchor) = (self.after, cron.anchor.min(self.after));
        let around = cron.record_around(to);
        Ok(CronReset {
            generation: cron.generation,
            fired: cron.history.counts.fired,
            next_run: schedule.next_after(to, anchor),
            skipped: around.and_then(|it| schedule.count_ticks(it.first, to, u64::MAX, anchor)),
            fired_early: cron.fired_after(to, &self.by_cron.remove(&cron.id).unwrap_or_default()),
        })
    }
}
