//! Finds the jobs that block a schedule although only their background processes are left.

use std::sync::Arc;

use crate::record::{Job, JobId, TickOutcome, TickRecord, Worker};
use crate::state::limiters::Passed;
use crate::state::{State, WaitReason};

impl State {
    /// Returns the worker's jobs that only wait for background processes, and have delayed or suppressed a tick.
    pub fn lingering_on<'a>(&'a self, worker: &'a Worker) -> impl Iterator<Item = &'a Arc<Job>> {
        worker.runs.keys().filter_map(|id| self.jobs.get(id)).filter(|job| {
            let root = || self.jobs.get(&job.step()?.root);
            job.extra().progress.as_ref().is_some_and(|it| it.progress.awaits_background)
                && (self.blocks_tick(job) || root().is_some_and(|run| self.blocks_tick(run)))
        })
    }

    pub(super) fn blocks_tick(&self, job: &Job) -> bool {
        let is_blocked = |record: &TickRecord| match record.fate {
            TickOutcome::Skipped(skip) if skip.reason == crate::record::SkipReason::Merged => false,
            TickOutcome::Skipped(skip) => skip.job.is_some_and(|id| self.is_or_follows(id, job.id)),
            TickOutcome::Fired(id) => id != job.id && self.is_or_follows(id, job.id),
        };
        let mut crons = self.crons.of_action(&job.spec.action);
        crons.any(|cron| cron.history.records.iter().any(is_blocked))
            || self.holds_limit_of_tick(job)
    }

    fn is_or_follows(&self, job: JobId, other: JobId) -> bool {
        job == other || self.flows.dependencies.contains(&(other, job))
    }

    /// Checks whether the job holds a slot of a full limit under which a scheduled action has queued jobs.
    fn holds_limit_of_tick(&self, job: &Job) -> bool {
        let is_full = |limiter: &&usize| {
            let reason = self.limiters.closed(&[**limiter], &Passed::new(), self.now);
            matches!(reason, Some(WaitReason::Limit { .. }))
        };
        self.limiters.of(&job.spec.action).iter().filter(is_full).any(|limiter| {
            self.queue.actions().any(|action| {
                self.limiters.of(action).contains(limiter)
                    && self.index.of_crons(action).next().is_some()
            })
        })
    }
}
