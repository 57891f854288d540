//! The line in which the jobs of a cron wait for each other.
//!
//! A job is blocked on one other job, but that one may leave the line early. So its place is checked again before it is
//! released. It waits only for jobs that are older or not blocked, which rules out a cycle.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::record::{
    After, Conclusion, Cron, CronKind, Feature, Job, JobId, Overlap, Predecessor, Timestamp, When,
    WorkerId, limits,
};
use crate::state::State;

impl State {
    /// Returns the job of its cron that a job has to wait for before it is released.
    pub(crate) fn job_ahead_of(&self, job: &Job) -> Option<JobId> {
        self.job_ahead_among(job, |other| !other.is_blocked() || other.sequence < job.sequence)
    }

    /// Like [`Self::job_ahead_of`], among the jobs that pass `counts`.
    pub(super) fn job_ahead_among(
        &self,
        job: &Job,
        counts: impl Fn(&Job) -> bool,
    ) -> Option<JobId> {
        let cron = self.cron_of(job).filter(|_| self.level.supports(Feature::PeriodOutcomes))?;
        let time = job.scheduled_time();
        let is_ordered = cron.history.periods.kind.is_some_and(|kind| kind != CronKind::Latest);
        let mut ended = job.after().into_iter().flat_map(|after| &after.jobs);
        let has_gap = ended.any(|it| it.conclusion != Some(Conclusion::Succeeded));
        let is_ahead = |other: &Job| {
            if time.is_backfill || other.is_backfill() {
                let are_parallel = [job, other].iter().all(|it| self.is_in_backfill(cron, it));
                return cron.policy.is_exclusive() && !are_parallel;
            }
            !matches!(cron.policy.overlap, Overlap::Allow | Overlap::Auto)
                || is_ordered
                    && other.scheduled_time().at < time.at
                    && (has_gap || other.is_unstarted_tick())
        };
        let line = self.line_of(cron, job.policy.pinned_to()).filter(|other| {
            other.id != job.id
                && counts(other)
                && self.may_delay(other, if time.is_backfill { self.now } else { time.at })
                && is_ahead(other)
        });
        line.max_by_key(|other| other.sequence).map(|other| other.id)
    }

    /// Returns the cron's first and last unfinished jobs, or those on one worker. A long line has its running job at one end.
    pub(crate) fn line_of<'a>(
        &'a self,
        cron: &Cron,
        worker: Option<WorkerId>,
    ) -> impl Iterator<Item = &'a Arc<Job>> + use<'a> {
        let ends = |all: &'a BTreeSet<JobId>| {
            let last = all.len().saturating_sub(limits::BULK_MAX).min(limits::BULK_MAX);
            all.iter().take(limits::BULK_MAX).chain(all.iter().rev().take(last)).copied()
        };
        let ids: Vec<_> = match worker {
            Some(worker) => self.index.pinned_by(cron.id, worker).take(limits::BULK_MAX).collect(),
            None => self.job_ids_of(cron).into_iter().flat_map(ends).collect(),
        };
        ids.into_iter().filter_map(|id| self.jobs.get(&id))
    }

    /// Checks whether a job has a slot of the cron's backfill, whose `max_running` says how many may run at once.
    pub(crate) fn is_in_backfill(&self, cron: &Cron, job: &Job) -> bool {
        self.backfill(&cron.key()).is_some_and(|backfill| backfill.jobs.contains(&job.id))
    }

    /// Checks whether a job may keep the tick `at` from running. The work that a restore holds does not delay later ticks.
    pub(crate) fn may_delay(&self, job: &Job, at: Timestamp) -> bool {
        !job.is_trial() && self.restore_of(job).is_none_or(|it| at <= it.lost_until())
    }

    /// Returns the live jobs of a cron. The unnamed cron also owns the jobs of deleted crons, so that deleting
    /// and recreating it does not allow an overlap.
    pub(crate) fn job_ids_of(&self, cron: &Cron) -> Vec<&BTreeSet<JobId>> {
        let action = cron.spec.action.as_str();
        if cron.name.is_some() {
            return self.index.of_cron(action, cron.id).into_iter().collect();
        }
        let named = self.crons.of_action(action).filter(|other| other.name.is_some());
        let named: BTreeSet<_> = named.map(|other| other.id).collect();
        let all =
            self.index.of_crons(action).filter(|(id, _)| *id == cron.id || !named.contains(id));
        all.map(|(_, jobs)| jobs).collect()
    }
}

impl Job {
    /// Returns when a worker, a person or a wait began with its work. A retry continues work that has begun.
    pub(crate) fn work_started_at(&self) -> Option<Timestamp> {
        if self.retry_from != self.id {
            return Some(self.created_at);
        }
        let Some(run) = self.workflow_run() else { return self.started_at() };
        let steps = run.workflow.steps().iter().zip(&run.steps);
        let starts = steps.filter_map(|(step, it)| {
            if step.only_waits() { it.released_at } else { it.started_at.or(it.ended_at) }
        });
        starts.min()
    }

    /// Checks whether it is the job of a live tick, and its work has not begun.
    pub(crate) fn is_unstarted_tick(&self) -> bool {
        self.extra().cron.is_some_and(|link| link.tick.is_some())
            && !self.is_backfill()
            && self.work_started_at().is_none()
    }
}

impl After {
    /// Returns the condition to start when a job has ended, whatever its outcome.
    pub(crate) fn end_of(job: JobId) -> Self {
        Self { jobs: vec![Predecessor { job, conclusion: None }], when: When::Always }
    }
}
