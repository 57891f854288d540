//! What clients see of a cron: what was put, and how its last run stands.

use std::borrow::Cow;
use std::sync::Arc;

use stint_core::limits::WINDOW_DEFAULT;
use stint_core::{
    Cron, CronId, CronPolicy, Fate, Health, JobId, JobSpec, NewCron, State, Status, Subject,
    TickCounts, TickRecord, Timestamp,
};

use crate::api::{Api, ApiError};

/// A cron, and how the jobs of its ticks stand. Retries of a job count for it.
#[derive(Debug, Clone)]
pub(crate) struct CronRuns {
    pub(crate) cron: Arc<Cron>,
    next_run: Option<Timestamp>,
    /// That of the last tick that became a job; `None` if nothing is known of it.
    last: Option<Status>,
    health: Option<Arc<Health>>,
    /// Those of all ticks in its history, the newest first, where they were asked for.
    pub(crate) ticks: Vec<Option<Status>>,
}

/// What a client has put.
pub(crate) enum CronPut {
    /// As it is.
    Here(CronRuns),
    /// As it was put, where somebody has deleted it since.
    Gone(Box<NewCron>),
}

impl CronPut {
    pub(crate) fn view(&self) -> CronView<'_> {
        match self {
            Self::Here(runs) => runs.into(),
            Self::Gone(new) => (&**new).into(),
        }
    }
}

/// A cron as clients see it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct CronView<'a> {
    pub(crate) id: CronId,
    /// `None` for the cron of its action that clients of v0 know.
    pub(crate) name: Option<&'a str>,
    /// The set of declarations that says what it is.
    pub(crate) set: Option<&'a str>,
    pub(crate) spec: &'a JobSpec,
    pub(crate) retries: Option<u32>,
    pub(crate) schedule: &'a str,
    /// `None` is UTC.
    pub(crate) time_zone: Option<&'a str>,
    /// `None` while it is paused, and once the schedule has ended.
    pub(crate) next_run: Option<Timestamp>,
    pub(crate) policy: &'a CronPolicy,
    pub(crate) is_paused: bool,
    /// `None` before the first.
    pub(crate) last_tick: Option<Timestamp>,
    /// `None` as long as there are none.
    pub(crate) counts: Option<&'a TickCounts>,
    /// What its last tick that became a job has become.
    pub(crate) last_job: Option<(JobId, Option<Status>)>,
    /// How its runs have ended.
    pub(crate) health: Option<&'a Health>,
}

/// How late a tick may be before it is missed; the default is said as well.
pub(crate) fn missed_window(policy: &CronPolicy) -> Cow<'_, str> {
    match &policy.window {
        Some(window) => Cow::Borrowed(window.text()),
        None => Cow::Owned(format!("{}s", WINDOW_DEFAULT.as_ms() / 1_000)),
    }
}

impl<'a> CronView<'a> {
    /// A cron of whose last run nothing is known.
    pub(crate) fn of(cron: &'a Cron, next_run: Option<Timestamp>) -> Self {
        Self {
            id: cron.id,
            name: cron.name.as_deref(),
            set: cron.set.as_deref(),
            spec: &cron.spec,
            retries: cron.retries,
            schedule: &cron.schedule,
            time_zone: cron.time_zone.as_deref(),
            next_run,
            policy: &cron.policy,
            is_paused: cron.is_paused(),
            last_tick: cron.last_tick,
            counts: Some(&cron.history.counts),
            last_job: last_job(cron).map(|job| (job, None)),
            health: None,
        }
    }
}

impl<'a> From<&'a CronRuns> for CronView<'a> {
    fn from(runs: &'a CronRuns) -> Self {
        let last_job = last_job(&runs.cron).map(|job| (job, runs.last));
        Self { last_job, health: runs.health.as_deref(), ..Self::of(&runs.cron, runs.next_run) }
    }
}

impl<'a> From<&'a NewCron> for CronView<'a> {
    fn from(new: &'a NewCron) -> Self {
        let is_paused = new.paused == Some(true);
        Self {
            id: new.id,
            name: new.name.as_deref(),
            set: new.set.as_deref(),
            spec: &new.spec,
            retries: new.retries,
            schedule: &new.schedule,
            time_zone: new.time_zone.as_deref(),
            // It is gone, and nobody asks its calendars any more.
            next_run: (!is_paused && !new.policy.has_calendars())
                .then(|| new.policy.put_off(&new.spec.action, new.name.as_deref(), new.next_run)),
            policy: &new.policy,
            is_paused,
            last_tick: None,
            counts: None,
            last_job: None,
            health: None,
        }
    }
}

/// The job of the last tick that became one, as far as the history goes back.
fn last_job(cron: &Cron) -> Option<JobId> {
    cron.history.records.iter().rev().find_map(job_of)
}

/// The job that a tick became.
fn job_of(record: &TickRecord) -> Option<JobId> {
    if let Fate::Fired(job) = record.fate { Some(job) } else { None }
}

fn health(state: &State, cron: &Cron) -> Option<Arc<Health>> {
    state.health(&Subject::Schedule(cron.key())).cloned()
}

impl Api {
    /// The crons with how the last run of each stands, as this replica knows it.
    pub(super) async fn with_last_runs(
        &self,
        crons: Vec<Arc<Cron>>,
    ) -> Result<Vec<CronRuns>, ApiError> {
        let last = crons.iter().map(|cron| last_job(cron)).collect();
        let last = self.replica.standings(last).await.map_err(ApiError::of_read)?;
        let next = self.next_runs(&crons).await?;
        let healths: Vec<_> =
            self.replica.with_state(|state| crons.iter().map(|cron| health(state, cron)).collect());
        let runs = crons.into_iter().zip(last).zip(next).zip(healths);
        let runs = runs.map(|(((cron, last), next_run), health)| {
            let ticks = Vec::new();
            CronRuns { cron, next_run, last, health, ticks }
        });
        Ok(runs.collect())
    }

    /// The cron with how the jobs of all ticks in its history stand.
    pub(super) async fn with_runs(&self, cron: Arc<Cron>) -> Result<CronRuns, ApiError> {
        let jobs: Vec<_> = cron.history.records.iter().rev().map(job_of).collect();
        let newest = jobs.iter().position(Option::is_some);
        let ticks = self.replica.standings(jobs).await.map_err(ApiError::of_read)?;
        let last = newest.and_then(|newest| ticks.get(newest).copied().flatten());
        let next_run = self.next_run(&cron);
        let health = self.replica.with_state(|state| health(state, &cron));
        Ok(CronRuns { cron, next_run, last, health, ticks })
    }
}
