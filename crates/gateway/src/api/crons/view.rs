//! The client's view of a cron: its definition and the status of its recent jobs.

use std::sync::Arc;

use stint_core::{
    Backfill, Cron, CronKind, CronKinds, Generation, Health, JobId, Maintenance, NewCron, Pause,
    State, Status, Subject, TickOutcome, TickRecord, Timestamp,
};
use stint_proto::v0;

use crate::api::{Api, ApiError, tags};

/// A cron with the status of its jobs. For a retried job, the latest retry counts.
#[derive(Debug, Clone)]
pub(crate) struct CronRuns {
    pub(crate) cron: Arc<Cron>,
    /// In lists, the kind of its last firing.
    pub(crate) kind: Option<CronKind>,
    /// `None` while it is paused, and once the schedule has ended.
    pub(crate) next_run: Option<Timestamp>,
    /// The status of the most recent job, if known.
    pub(crate) last: Option<Status>,
    pub(crate) health: Option<Arc<Health>>,
    pub(crate) backfill: Option<Arc<Backfill>>,
    pub(crate) maintenance: Option<Arc<Maintenance>>,
    /// The tags of its action.
    pub(crate) tags: Vec<String>,
    /// The job status for each tick in the history, newest first. Empty in lists.
    pub(crate) ticks: Vec<Option<Status>>,
    /// Empty in lists.
    pub(crate) holes: Vec<v0::Hole>,
}

impl CronRuns {
    /// Wraps a cron without the last job's status or the cron's health.
    pub(crate) fn of(cron: Arc<Cron>, next_run: Option<Timestamp>) -> Self {
        Self {
            kind: cron.history.periods.kind,
            cron,
            next_run,
            last: None,
            health: None,
            backfill: None,
            maintenance: None,
            tags: Vec::new(),
            ticks: Vec::new(),
            holes: Vec::new(),
        }
    }

    /// Describes a cron as it was written, because another client has deleted it since.
    pub(super) fn deleted(new: NewCron) -> Self {
        let pause = (new.paused == Some(true)).then_some(Pause {
            from: new.anchor,
            until: None,
            is_declared: false,
        });
        let cron = Cron { pause, ..Cron::new(new, Generation::default()) };
        // It is not worth evaluating its calendars.
        let next_run = cron.due().filter(|_| !cron.policy.has_calendars());
        Self::of(Arc::new(cron), next_run)
    }

    pub(crate) fn last_job(&self) -> Option<JobId> {
        last_job(&self.cron)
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
        let healths: Vec<_> = self.replica.scan_state(|state| {
            crons.iter().map(|cron| health_and_backfill(state, cron)).collect()
        });
        let runs = crons.into_iter().zip(last).zip(next).zip(healths);
        let runs = runs.map(|(((cron, last), next_run), (health, backfill))| {
            let ticks = Vec::new();
            let tags = self.tags_of(&cron);
            let maintenance = self.maintenance_of(&cron);
            CronRuns {
                kind: cron.history.periods.kind,
                cron,
                next_run,
                last,
                health,
                backfill,
                maintenance,
                tags,
                ticks,
                holes: Vec::new(),
            }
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
        let tags = self.tags_of(&cron);
        let maintenance = self.maintenance_of(&cron);
        let holes = self.holes_of(&cron).await?;
        let kind = self.replica.with_state(|state| CronKinds::new(state).of(&cron));
        Ok(CronRuns {
            cron,
            kind,
            next_run,
            last,
            health,
            backfill,
            maintenance,
            tags,
            ticks,
            holes,
        })
    }

    fn maintenance_of(&self, cron: &Cron) -> Option<Arc<Maintenance>> {
        self.replica.with_state(|state| state.maintenance_of(&cron.spec.action).cloned())
    }

    fn tags_of(&self, cron: &Cron) -> Vec<String> {
        self.replica.with_state(|state| {
            tags::of(state, &cron.spec.action).into_iter().flatten().cloned().collect()
        })
    }
}
