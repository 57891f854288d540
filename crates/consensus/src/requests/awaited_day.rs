//! Finds out whether an action has succeeded for a scheduled date or period.
//!
//! The records of its schedules decide that. Only an action that has no such record is judged by its latest job.
//! Where one job is a whole date's work, a success by hand with the schedule's parameters can stand in for the tick.
//! A step has to succeed for every tick of its workflow.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stint_core::{
    ActionId, ActionName, AllowedDays, AwaitedDay, Cron, Day, Job, JobId, PeriodOutcome, Status,
    TimeRange, Timestamp,
};
use stint_schedule::Timeline;
use stint_storage::{Filter, Key, StateStore};

use crate::error::Error;
use crate::limits::WAIT_JOBS_MAX;
use crate::requests::handle::Requests;
use crate::requests::past_ticks::CronJobs;
use crate::requests::read::decoded;

const DAY_MS: u64 = 24 * 60 * 60 * 1_000;

/// The data for one check.
struct DayCheck {
    awaited: AwaitedDay,
    /// The schedules whose ticks count, with the days of their calendars.
    crons: Vec<(Arc<Cron>, Option<AllowedDays>)>,
    /// The identities under which history has the jobs of the action.
    actions: BTreeSet<ActionId>,
    /// The action's jobs that are not in history yet.
    recent: Vec<Arc<Job>>,
    store: StateStore,
    /// One of the action's schedules with `everywhere`.
    everywhere: Option<Arc<Cron>>,
    /// The action's default parameters.
    defaults: BTreeMap<String, String>,
}

/// The ticks of one schedule that a date or period needs.
struct DayTicks {
    cron: Arc<Cron>,
    timeline: Timeline,
    after: Timestamp,
    until: Timestamp,
}

impl Requests {
    /// Checks whether the steps that wait for this day can succeed. This reads local data.
    pub(crate) async fn has_succeeded(&self, awaited: AwaitedDay) -> Result<bool, Error> {
        let workflow =
            self.node.applied.read().state.owner_of_step(&awaited.action).map(ActionName::from);
        let of_workflow =
            workflow.map(|action| self.day_check(AwaitedDay { action, ..awaited.clone() }));
        let own = self.day_check(awaited);
        let decide = move || {
            if let Some(runs) = of_workflow {
                let ticks = runs.ticks()?;
                if count_ticks(&ticks) > 1 {
                    let done = own.succeeded_times()?;
                    return ticks
                        .iter()
                        .try_fold(true, |all, it| Ok(all && runs.have_succeeded(it, &done)?));
                }
            }
            own.has_succeeded(own.ticks()?)
        };
        self.node.blocking(move || Ok(decide())).await?
    }

    fn day_check(&self, awaited: AwaitedDay) -> DayCheck {
        let actions = self.ids_in_history(&awaited.action);
        let (crons, recent, everywhere, defaults) = {
            let (view, action) = (self.node.applied.read(), &awaited.action);
            let crons = || view.state.crons_of(action).filter(|cron| !cron.policy.everywhere);
            let are_paused = crons().all(|cron| cron.is_paused());
            let crons = crons().filter(|cron| are_paused || !cron.is_paused());
            let crons: Vec<_> = crons
                .map(|cron| (Arc::clone(cron), view.state.allowed_days(&cron.policy)))
                .collect();
            let filter = stint_core::Filter { action: Some(action.clone()), ..Default::default() };
            let mut recent = view.state.list(&filter, None, WAIT_JOBS_MAX);
            let leaving = view.leaving.values().filter(|job| actions.contains(job.action()));
            recent.extend(leaving.map(|job| view.state.job_from_history(job.clone())));
            let everywhere = view.state.crons_of(action).find(|cron| cron.policy.everywhere);
            (crons, recent, everywhere.cloned(), view.state.default_parameters(action))
        };
        let store = self.node.applied.store().state.clone();
        DayCheck { awaited, crons, actions, recent, store, everywhere, defaults }
    }
}

/// Counts the ticks up to two.
fn count_ticks(all: &[DayTicks]) -> usize {
    all.iter().flat_map(|it| it.timeline.ticks(it.after, it.until)).take(2).count()
}

impl DayCheck {
    fn ticks(&self) -> Result<Vec<DayTicks>, Error> {
        let of_cron = |(cron, days): &(Arc<Cron>, Option<AllowedDays>)| {
            let timeline = Timeline::of(cron, days.clone()).map_err(Error::failed)?;
            let cron = Arc::clone(cron);
            Ok(match self.awaited.period {
                Some(TimeRange { after, until }) => DayTicks { cron, timeline, after, until },
                None => DayTicks::new(cron, timeline, self.awaited.day),
            })
        };
        self.crons.iter().map(of_cron).collect()
    }

    /// Returns the scheduled times for which a job of the action has succeeded.
    fn succeeded_times(&self) -> Result<BTreeSet<Timestamp>, Error> {
        let mut times = BTreeSet::new();
        self.visit_jobs(|job| {
            times.extend(
                (job.status == Status::Done && self.counts(job, None))
                    .then(|| job.scheduled_time().at),
            );
            job.extra().retried_by
        })?;
        Ok(times)
    }

    fn has_succeeded(&self, mut all: Vec<DayTicks>) -> Result<bool, Error> {
        if all.is_empty() {
            return self.latest_job(self.everywhere.as_deref());
        }
        let count = count_ticks(&all);
        if count == 0 {
            all = all.into_iter().filter_map(|it| it.previous(&self.awaited)).collect();
            let latest = all.iter().map(|it| it.until).max();
            all.retain(|it| Some(it.until) == latest);
        }
        for ticks in &all {
            if !self.have_succeeded(ticks, &BTreeSet::new())? {
                let is_whole_date = count < 2 && self.awaited.period.is_none();
                return Ok(is_whole_date && self.latest_job(Some(&ticks.cron))?);
            }
        }
        Ok(!all.is_empty())
    }

    fn counts(&self, job: &Job, cron: Option<&Cron>) -> bool {
        let time = job.scheduled_time();
        let period = self.awaited.period.filter(|it| it.after < it.until);
        period.map_or(time.day == self.awaited.day, |it| it.after < time.at && time.at <= it.until)
            && !job.is_trial()
            && job.status != Status::Deleted
            && job.only_step().is_none()
            && job.step().is_none_or(|link| link.item.is_none())
            && cron.is_none_or(|cron| {
                job.extra().cron.is_some() && (time.is_period || cron.policy.everywhere)
                    || self.stands_in(job, cron)
            })
    }

    /// Checks whether a job outside the record has succeeded with the parameters that the schedule would give it.
    fn stands_in(&self, job: &Job, cron: &Cron) -> bool {
        let time = job.scheduled_time();
        if job.status != Status::Done || time.is_period && job.extra().cron.is_some() {
            return false;
        }
        let defaults = self.defaults.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        let declared: BTreeMap<_, _> =
            defaults.chain(cron.spec.parameters.iter().flatten()).collect();
        let given =
            job.spec.parameters.iter().flatten().map(|(name, value)| (name, Cow::Borrowed(value)));
        given.eq(declared.into_iter().map(|(name, value)| (name, time.expand(value))))
    }

    /// Checks the ticks other than those in `done`.
    fn have_succeeded(
        &self,
        DayTicks { cron, timeline, after, until }: &DayTicks,
        done: &BTreeSet<Timestamp>,
    ) -> Result<bool, Error> {
        let start = cron.history.periods.with_jobs().next().map(|first| first.after);
        let precedes_first_run = |at| self.awaited.is_own && start.is_none_or(|start| at <= start);
        let mut ticks =
            timeline.times(*after, *until).filter(|it| !done.contains(&it.at)).peekable();
        while ticks.peek().is_some() {
            let some: Vec<_> = ticks.by_ref().take(WAIT_JOBS_MAX).collect();
            let outcomes =
                CronJobs::outcomes(cron, &self.recent, &self.store, &self.actions, &some)?;
            if !some.iter().zip(outcomes).all(|(tick, outcome)| {
                outcome.map_or_else(
                    || precedes_first_run(tick.at),
                    |it| it == PeriodOutcome::Succeeded,
                )
            }) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Returns whether the latest job for the date has succeeded, on every worker if its jobs run `everywhere`. If `cron`
    /// has a record, that job has to stand in for its tick.
    fn latest_job(&self, cron: Option<&Cron>) -> Result<bool, Error> {
        if self.recent.iter().any(|job| !job.is_finished() && self.counts(job, cron)) {
            return Ok(false);
        }
        let mut latest = BTreeMap::new();
        self.visit_jobs(|job| {
            if !self.counts(job, cron) {
                return job.extra().retried_by.filter(|_| self.counts(job, None));
            }
            let is_done = job.status == Status::Done
                && cron.is_none_or(|cron| cron.policy.everywhere || self.stands_in(job, cron));
            // A canceled job says nothing about the work of another.
            let own = ((job.status != Status::Cancel, job.sequence), is_done);
            let known = latest.entry(job.extra().cron.and(job.policy.pinned_to())).or_insert(own);
            *known = own.max(*known);
            job.extra().retried_by
        })?;
        Ok(latest.values().map(|(_, has_succeeded)| *has_succeeded).min() == Some(true))
    }

    /// Visits the jobs that may be for the date or period, and the retries that `add` returns.
    fn visit_jobs(&self, mut add: impl FnMut(&Job) -> Option<JobId>) -> Result<(), Error> {
        // A first job is listed at its scheduled time, which is within a day of the same date in UTC.
        let midnight = u64::try_from(self.awaited.day.0).unwrap_or(0) * DAY_MS;
        let mut ids = BTreeSet::new();
        let days = [midnight.saturating_sub(DAY_MS), midnight, midnight + DAY_MS]
            .map(|start| (start, start + DAY_MS));
        let period =
            self.awaited.period.map(|it| (it.after.as_ms(), it.until.as_ms().saturating_add(1)));
        for (start, end) in days.into_iter().chain(period) {
            let end = Key { scheduled_at: end, id: [0; 16] };
            let mut keys = Vec::new();
            for action in &self.actions {
                let filter = Filter { action: Some(action.key().to_owned()), worker: None };
                keys.extend(self.store.list(&filter, Some(end), WAIT_JOBS_MAX)?);
            }
            ids.extend(
                keys.iter()
                    .filter(|key| key.scheduled_at >= start)
                    .map(|key| JobId::from_bytes(key.id)),
            );
        }
        ids.extend(self.recent.iter().filter_map(|job| add(job)));
        while let Some(id) = ids.pop_first() {
            if let Some(body) = self.store.get(&id.to_bytes())? {
                ids.extend(add(&*decoded(&body)?));
            }
        }
        Ok(())
    }
}

impl DayTicks {
    fn new(cron: Arc<Cron>, timeline: Timeline, day: Day) -> Self {
        let [after, until] =
            [day, Day(day.0.saturating_add(1))].map(|day| timeline.before(day).unwrap_or_default());
        Self { cron, timeline, after, until }
    }

    /// Returns the last earlier date that has ticks, or the last earlier tick for a wait by period.
    fn previous(self, awaited: &AwaitedDay) -> Option<Self> {
        let until = self.timeline.latest(self.until)?;
        if awaited.period.is_some() {
            return Some(Self {
                after: Timestamp::from_ms(until.as_ms().saturating_sub(1)),
                until,
                ..self
            });
        }
        let day = self.timeline.day(until);
        Some(Self::new(self.cron, self.timeline, day))
    }
}
