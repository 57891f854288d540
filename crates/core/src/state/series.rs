//! Indexes the series of prefetched jobs, and decides which jobs may form one.

use std::collections::{BTreeMap, BTreeSet};

use crate::record::{
    Job, JobId, LeaseId, OldRule, OnWorkerLoss, Rule, RuleKey, SeriesPlace, UniqueUntil, Worker,
    WorkerId,
};
use crate::state::maps::decrement;
use crate::state::{Shape, State};

/// The jobs that share the slot of another job.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct SeriesIndex {
    /// Keyed by the first lease of the series, and then by the job's own.
    jobs: BTreeMap<(LeaseId, LeaseId), JobId>,
    counts: BTreeMap<WorkerId, usize>,
}

/// A job's entry in the [`SeriesIndex`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct SeriesKey {
    first: LeaseId,
    lease: LeaseId,
    worker: WorkerId,
}

impl SeriesKey {
    pub(super) fn of(job: &Job) -> Option<Self> {
        let first = job.extra().series.filter(|place| !place.has_slot)?.first;
        job.running_attempt().map(|run| Self { first, lease: run.lease, worker: run.worker })
    }
}

impl SeriesIndex {
    pub(super) fn update(&mut self, before: Option<SeriesKey>, job: &Job) {
        let after = SeriesKey::of(job);
        if before == after {
            return;
        }
        if let Some(key) = before {
            self.jobs.remove(&(key.first, key.lease));
            decrement(&mut self.counts, &key.worker);
        }
        if let Some(key) = after {
            self.jobs.insert((key.first, key.lease), job.id);
            *self.counts.entry(key.worker).or_default() += 1;
        }
    }

    /// Returns the job that gets the slot of a series next.
    pub(crate) fn next_in(&self, first: LeaseId) -> Option<JobId> {
        self.jobs.range((first, first)..=(first, LeaseId(u64::MAX))).next().map(|(_, id)| *id)
    }
}

impl State {
    /// Returns the number of jobs that count against the worker's `runs_max`.
    pub(crate) fn slots_used(&self, worker: &Worker) -> usize {
        let prefetched = self.series.counts.get(&worker.id).copied().unwrap_or(0);
        worker.runs.len().saturating_sub(prefetched + self.shared_runs.on(worker.id))
    }

    /// Checks whether the worker has reported a `runs_max`, and runs that many jobs.
    pub(crate) fn is_full(&self, worker: &Worker) -> bool {
        worker.has_free_space(0) && !worker.has_free_space(self.slots_used(worker))
    }

    /// Returns the most jobs to prefetch behind one that has just been claimed, as one of `claimed`. Each slot gets
    /// only its share of the queue, so that a few jobs still run in parallel. `asked` is the length that the worker wants.
    pub(crate) fn prefetch_count(
        &self,
        job: &Job,
        claimed: usize,
        asked: Option<u32>,
    ) -> Option<usize> {
        let action = &job.spec.action;
        let rule = self
            .limiters
            .is_limited(action)
            .then(|| self.rule_in_force(&RuleKey::Limits(action.clone())));
        let prefetch =
            if let Some(Some(Rule::Limits(_, limits))) = rule { limits.prefetch } else { None };
        let asked = asked.filter(|_| self.queue.len_of(action) >= SeriesPlace::QUEUE_MIN);
        let length =
            prefetch.map(u32::from).into_iter().chain(asked).min()?.clamp(1, SeriesPlace::JOBS_MAX);
        let run = job.running_attempt()?;
        // `stint apply` refuses the last three, but a worker's own file or another set can still bring them about.
        let is_possible = !self.workers.get(&run.worker)?.replays(OldRule::WorkerLacksSeries)
            && run.number == 1
            && self.shared_process(self.workers.get(&run.worker)?, action).is_none()
            && job.extra().reclaims == 0
            && job.workspace().is_none()
            && run.traits.on_worker_loss == OnWorkerLoss::Reclaim
            && self.queue.keys.count_of(action) == 0
            && self.limiters.limits_of(action).all(|limit| limit.rate.is_none());
        let limit = self.limiters.limits_of(action).filter_map(|limit| limit.max_running).min();
        let limit = limit.and_then(|max| usize::try_from(max.get()).ok());
        // A worker that asks for series takes only as many slots as its cores need.
        let slots = (limit.is_none() || asked.is_some())
            .then(|| claimed * self.workers_of_action(action).filter(|it| it.is_ready()).count());
        let slots = limit.into_iter().chain(slots).min()?;
        let share = self.queue.len_of(action) / slots.max(1);
        is_possible.then_some(share.min(usize::try_from(length - 1).ok()?))
    }

    /// Returns the worker's next job in the subqueue that `first` came from, if it can be prefetched. Giving it back must
    /// restore it exactly, and a job that may have killed its worker must not take others with it again.
    pub(crate) fn next_to_prefetch(&self, first: &Job) -> Option<JobId> {
        let action = &first.spec.action;
        let worker = self.workers.get(&first.extra().worker?)?;
        let has_code = |id| !self.lacks_code(worker, action, id);
        let id = self.queue.first_fitting(action, &Shape::of(first), has_code)?;
        let job = self.jobs.get(&id)?;
        let is_suitable = job.extra().attempt_count == 0
            && job.extra().reclaims == 0
            && job.policy.unique_until == UniqueUntil::Finished
            && !job.has_expired(self.now.plus(SeriesPlace::HOLD_MAX));
        is_suitable.then_some(id)
    }

    /// Checks that each series holds one slot on one worker, and that the index matches the jobs.
    pub(super) fn series_are_valid(&self) -> bool {
        let (mut index, mut all, mut with_slot) =
            (SeriesIndex::default(), BTreeSet::new(), BTreeSet::new());
        for job in self.jobs.values() {
            let Some(place) = job.extra().series else { continue };
            let Some(run) = job.running_attempt() else { return false };
            index.update(None, job);
            all.insert((place.first, run.worker));
            if place.has_slot && !with_slot.insert((place.first, run.worker)) {
                return false;
            }
        }
        all == with_slot && index == self.series
    }
}
