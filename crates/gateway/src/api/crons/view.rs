//! The client's view of a cron: its definition and the status of its recent jobs.

use std::borrow::Cow;
use std::sync::Arc;

use stint_core::limits::WINDOW_DEFAULT;
use stint_core::{
    Backfill, Cron, CronId, CronPolicy, Health, JobId, JobSpec, NewCron, State, Status, Subject,
    TickCounts, TickOutcome, TickRecord, Timestamp,
};

use crate::api::{Api, ApiError};

/// A cron with the status of its jobs. For a retried job, the latest retry counts.
#[derive(Debug, Clone)]
pub(crate) struct CronRuns {
    pub(crate) cron: Arc<Cron>,
    next_run: Option<Timestamp>,
    /// The status of the most recent job, if known.
    last: Option<Status>,
    health: Option<Arc<Health>>,
    backfill: Option<Arc<Backfill>>,
    /// The job status for each tick in the history, newest first. Empty in lists.
    pub(crate) ticks: Vec<Option<Status>>,
}

/// The result of creating or updating a cron.
pub(crate) enum CronPut {
    /// The cron's current state.
    Active(CronRuns),
    /// The cron as written, because another client has deleted it since.
    Finished(Box<NewCron>),
}

impl CronPut {
    pub(crate) fn view(&self) -> CronView<'_> {
        match self {
            Self::Active(runs) => runs.into(),
            Self::Finished(new) => (&**new).into(),
        }
    }
}

/// A cron as clients see it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct CronView<'a> {
    pub(crate) id: CronId,
    /// `None` for the action's unnamed cron, the only one that v0 clients see.
    pub(crate) name: Option<&'a str>,
    /// The declaration set that owns the cron.
    pub(crate) set: Option<&'a str>,
    pub(crate) spec: &'a JobSpec,
    pub(crate) retries: Option<u32>,
    pub(crate) schedule: &'a str,
    /// `None` means UTC.
    pub(crate) time_zone: Option<&'a str>,
    /// `None` while it is paused, and once the schedule has ended.
    pub(crate) next_run: Option<Timestamp>,
    pub(crate) policy: &'a CronPolicy,
    pub(crate) is_paused: bool,
    /// `None` before the first tick.
    pub(crate) last_tick: Option<Timestamp>,
    /// `None` if there have been no ticks.
    pub(crate) counts: Option<&'a TickCounts>,
    /// The most recent job and its status.
    pub(crate) last_job: Option<(JobId, Option<Status>)>,
    pub(crate) health: Option<&'a Health>,
    pub(crate) backfill: Option<&'a Backfill>,
}

/// Returns the policy's `missedWindow` as text, with the default filled in.
pub(crate) fn missed_window(policy: &CronPolicy) -> Cow<'_, str> {
    match &policy.window {
        Some(window) => Cow::Borrowed(window.text()),
        None => Cow::Owned(format!("{}s", WINDOW_DEFAULT.as_ms() / 1_000)),
    }
}

impl<'a> CronView<'a> {
    /// Creates a view without the last job's status or the cron's health.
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
            backfill: None,
        }
    }
}

impl<'a> From<&'a CronRuns> for CronView<'a> {
    fn from(runs: &'a CronRuns) -> Self {
        let last_job = last_job(&runs.cron).map(|job| (job, runs.last));
        Self {
            last_job,
            health: runs.health.as_deref(),
            backfill: runs.backfill.as_deref(),
            ..Self::of(&runs.cron, runs.next_run)
        }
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
            // The cron has been deleted, so it is not worth evaluating its calendars.
            next_run: (!is_paused && !new.policy.has_calendars()).then(|| {
                new.policy.with_jitter(&new.spec.action, new.name.as_deref(), new.next_run)
            }),
            policy: &new.policy,
            is_paused,
            last_tick: None,
            counts: None,
            last_job: None,
            health: None,
            backfill: None,
        }
    }
}

/// Returns the most recent job in the cron's tick history.
fn last_job(cron: &Cron) -> Option<JobId> {
    cron.history.records.iter().rev().find_map(job_of)
}

/// Returns the job that a tick created, if any.
fn job_of(record: &TickRecord) -> Option<JobId> {
    if let TickOutcome::Fired(job) = record.fate { Some(job) } else { None }
}

fn health_and_backfill(state: &State, cron: &Cron) -> (Option<Arc<Health>>, Option<Arc<Backfill>>) {
    (state.health(&Subject::Schedule(cron.key())).cloned(), state.backfill(&cron.key()).cloned())
}

impl Api {
    /// Adds the status of each cron's last job, from local state.
    pub(super) async fn with_last_runs(
        &self,
        crons: Vec<Arc<Cron>>,
    ) -> Result<Vec<CronRuns>, ApiError> {
        let last = crons.iter().map(|cron| last_job(cron)).collect();
        let last = self.replica.job_statuses(last).await.map_err(ApiError::from_read_error)?;
        let next = self.next_runs(&crons).await?;
        let healths: Vec<_> = self.replica.with_state(|state| {
            crons.iter().map(|cron| health_and_backfill(state, cron)).collect()
        });
        let runs = crons.into_iter().zip(last).zip(next).zip(healths);
        let runs = runs.map(|(((cron, last), next_run), (health, backfill))| {
            let ticks = Vec::new();
            CronRuns { cron, next_run, last, health, backfill, ticks }
        });
        Ok(runs.collect())
    }

    /// Adds the job status for every tick in the cron's history.
    pub(super) async fn with_runs(&self, cron: Arc<Cron>) -> Result<CronRuns, ApiError> {
        let jobs: Vec<_> = cron.history.records.iter().rev().map(job_of).collect();
        let newest = jobs.iter().position(Option::is_some);
        let ticks = self.replica.job_statuses(jobs).await.map_err(ApiError::from_read_error)?;
        let last = newest.and_then(|newest| ticks.get(newest).copied().flatten());
        let next_run = self.next_run(&cron);
        let (health, backfill) = self.replica.with_state(|state| health_and_backfill(state, &cron));
        Ok(CronRuns { cron, next_run, last, health, backfill, ticks })
    }
}
