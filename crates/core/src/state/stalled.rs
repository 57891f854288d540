//! Finds work that does not run: jobs that no worker can take, and runs that block their schedule.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::record::{ActionName, Job, JobId, Span, limits};
use crate::state::{Shape, State, WaitReason};

/// The due jobs of one action that no live worker could run, even when idle.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Stuck {
    pub action: ActionName,
    /// How many there are.
    pub count: usize,
    /// The wait reason of the first such shape.
    pub reason: WaitReason,
}

impl State {
    /// Returns the scheduled jobs that have run for at least `age_min` and have delayed or suppressed a tick, at most
    /// one for each schedule. A run that waits for a person or for another action is left out, as is one with `slow`.
    pub fn blocking_runs<'a>(
        &'a self,
        actions: Option<&'a BTreeSet<ActionName>>,
        age_min: Span,
    ) -> Vec<&'a Arc<Job>> {
        let waiting = self.flows.waiting_steps().filter_map(|id| self.jobs.get(&id)?.step());
        let waiting: BTreeSet<_> = waiting.map(|link| link.root).collect();
        let is_blocking = |job: &&Arc<Job>| {
            job.running_since().is_some_and(|at| self.now.since(at) >= age_min)
                && job.extra().slow.is_none()
                && !job.is_backfill()
                && !waiting.contains(&job.id)
                && (self.blocks_tick(job) || self.holds_key_of_tick(job))
        };
        let all = actions.is_none().then(|| self.index.actions()).into_iter().flatten();
        let schedules =
            all.chain(actions.into_iter().flatten()).flat_map(|it| self.index.of_crons(it));
        schedules
            .filter_map(|(_, jobs)| {
                let oldest = jobs.iter().take(limits::STALLED_JOBS_SCANNED_MAX);
                oldest.filter_map(|id| self.jobs.get(id)).find(is_blocking)
            })
            .collect()
    }

    /// Checks whether the latest job of this job's schedule waits for its concurrency key.
    fn holds_key_of_tick(&self, job: &Job) -> bool {
        let jobs = job.extra().cron.and_then(|link| self.index.of_cron(&job.spec.action, link.id));
        jobs.and_then(|all| self.jobs.get(all.last()?))
            .is_some_and(|last| self.queue.contains(last) && self.why_keyed(last).is_some())
    }

    /// Like [`Self::stuck`], but only for the jobs of schedules and their steps. A job that is pinned to a lost worker is
    /// left out.
    pub fn stuck_of_schedules(&self, shapes_max: usize) -> Vec<Stuck> {
        let is_scheduled = |id: JobId| {
            self.jobs.get(&self.root_of(id)).is_some_and(|job| job.extra().cron.is_some())
        };
        let shapes = self.queue.shapes().filter(|(_, shape, _)| shape.worker.is_none());
        let scheduled = shapes.take(shapes_max).filter(|(action, shape, _)| {
            self.queue
                .jobs_of(action, shape)
                .take(limits::STALLED_JOBS_SCANNED_MAX)
                .any(is_scheduled)
        });
        self.stuck_among(scheduled, shapes_max)
    }

    /// Returns the jobs that no worker can run, grouped by action. Examines at most `shapes_max` shapes, so
    /// the cost does not depend on the queue length.
    pub fn stuck(&self, shapes_max: usize) -> Vec<Stuck> {
        self.stuck_among(self.queue.shapes(), shapes_max)
    }

    /// Like [`Self::stuck`], but visits only these actions.
    pub fn stuck_of(&self, actions: &BTreeSet<ActionName>, shapes_max: usize) -> Vec<Stuck> {
        self.stuck_among(actions.iter().flat_map(|action| self.queue.shapes_of(action)), shapes_max)
    }

    fn stuck_among<'a>(
        &self,
        shapes: impl Iterator<Item = (&'a str, &'a Shape, usize)>,
        shapes_max: usize,
    ) -> Vec<Stuck> {
        let mut all: Vec<Stuck> = Vec::new();
        let shapes = shapes.filter(|(action, ..)| !self.is_paused_or_held(action));
        for (action, shape, count) in shapes.take(shapes_max) {
            let first = self.queue.jobs_of(action, shape).next().and_then(|id| self.jobs.get(&id));
            let (reason, count) = self
                .without_code_in(action, shape)
                .or_else(|| Some((self.why_no_workspace(first?)?, count)))
                .unwrap_or_else(|| (self.why_due(action, shape), count));
            if !matches!(
                reason,
                WaitReason::NoWorkerOffers(_)
                    | WaitReason::Dedicated(_)
                    | WaitReason::Refused { .. }
                    | WaitReason::NoWorkerHas(_)
                    | WaitReason::Label { .. }
                    | WaitReason::Worker { .. }
            ) {
                continue;
            }
            match all.last_mut().filter(|last| last.action == action) {
                Some(last) => last.count += count,
                None => all.push(Stuck { action: action.into(), count, reason }),
            }
        }
        all
    }
}
