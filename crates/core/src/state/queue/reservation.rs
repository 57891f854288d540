//! Keeps capacity and limits free for the job that is first in line, so that smaller jobs cannot overtake it forever.
//!
//! Nothing is stored: each claim treats such a job as if it ran. A job reserves only where that brings its start closer.
//! It does not if the end of one job of its action makes room anyway, or if a job that is in its way may never end by itself.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::record::{CapacityMap, Job, JobId, OldRule, RuleKey, Span, Timestamp, Worker, WorkerId};
use crate::state::limiters::Passed;
use crate::state::{State, WaitReason};

/// A job that has run for this long may be a service, or may wait for the jobs that a reservation would hold back.
const LASTING_AFTER: Span = Span::from_ms(3_600_000);

/// The resources that a claim cannot give to further jobs.
pub(super) struct Taken {
    pub(super) capacity: CapacityMap,
    pub(super) passed: Passed,
    /// The waiting jobs that have reserved some.
    pub(super) reservers: Vec<JobId>,
}

impl Taken {
    pub(super) fn take(&mut self, need: &CapacityMap, limiters: &[usize]) {
        self.capacity.take(need);
        for limiter in limiters {
            *self.passed.entry(*limiter).or_default() += 1;
        }
    }
}

/// The result of a trial claim for each worker: the jobs that it would get, and those that would reserve something.
pub(in crate::state) type TrialClaims = BTreeMap<WorkerId, (Vec<JobId>, Vec<JobId>)>;

impl State {
    /// Checks whether a job needs several things at once, and could therefore be overtaken.
    pub fn may_reserve(&self, job: &Job) -> bool {
        let amounts =
            job.spec.capacity_map.iter().flat_map(CapacityMap::iter).map(|(_, amount)| amount);
        let limits = self.limiters.shared(&job.spec.action).map(|_| 1);
        !self.level.replays(OldRule::NoReservations)
            && amounts.chain(limits).fold(0, u64::saturating_add) > 1
    }

    /// Reserves what a job needs that cannot start now. While it waits for a limit, it leaves the capacity to others.
    pub(super) fn reserve(&self, worker: &Worker, id: JobId, picked: &[JobId], taken: &mut Taken) {
        let Some(job) = self.jobs.get(&id).filter(|job| self.may_reserve(job)) else { return };
        let (action, limiters) = (&job.spec.action, self.limiters.of(&job.spec.action));
        let mut picked = picked.iter().filter_map(|id| self.jobs.get(id));
        if picked.any(|it| makes_room(it, job)) {
            return;
        }
        let need = match self.limiters.closed(limiters, &taken.passed, self.now) {
            None if self.gains_capacity(worker, job) => job.need(),
            Some(WaitReason::Limit { of: RuleKey::Pool(_), .. }) if self.gains_slots(action) => {
                CapacityMap::default()
            }
            Some(_) | None => return,
        };
        taken.take(&need, limiters);
        taken.reservers.push(id);
    }

    fn gains_capacity(&self, worker: &Worker, job: &Job) -> bool {
        let (need, mut lasting) = (job.need(), CapacityMap::default());
        for holder in worker.runs.keys().filter_map(|id| self.jobs.get(id)) {
            if self.is_lasting(holder) {
                lasting.take(&holder.held_capacity());
            } else if makes_room(holder, job) {
                return false;
            }
        }
        worker.capacity().fits(&lasting, &need)
    }

    fn gains_slots(&self, action: &str) -> bool {
        if self.index.running_of(action) > 0 || self.limiters.shared(action).nth(1).is_none() {
            return false;
        }
        let shares_limit = |job: &&Arc<Job>| {
            self.limiters
                .of(&job.spec.action)
                .iter()
                .any(|it| self.limiters.of(action).contains(it))
        };
        !self.holders().filter(shares_limit).any(|job| self.is_lasting(job))
    }

    /// Returns the jobs that hold capacity or limits.
    fn holders(&self) -> impl Iterator<Item = &Arc<Job>> {
        let leased = self.workers.values().flat_map(|worker| worker.runs.keys());
        leased.chain(&self.flows.running).filter_map(|id| self.jobs.get(id))
    }

    /// Returns the earliest time at which a reservation can end by itself. No later entry brings it forward.
    pub fn next_lapse(&self) -> Timestamp {
        let lapses =
            self.holders().filter_map(|job| Some(job.running_since()?.plus(LASTING_AFTER)));
        lapses.filter(|at| *at > self.now).fold(self.now.plus(LASTING_AFTER), Timestamp::min)
    }

    fn is_lasting(&self, job: &Job) -> bool {
        job.extra().children.left > 0
            || job.running_since().is_some_and(|at| self.now.since(at) >= LASTING_AFTER)
    }

    /// Returns the jobs whose reservations keep every worker that has room for this one from claiming anything.
    pub(in crate::state) fn why_reserved(
        &self,
        job: &Job,
        trials: &mut TrialClaims,
    ) -> Option<WaitReason> {
        let action = &job.spec.action;
        if job.need().is_empty() && self.limiters.shared(action).next().is_none() {
            return None;
        }
        let has_room =
            |it: &&Arc<Worker>| it.is_ready() && self.may_run(it, action) && it.fits(&job.need());
        let mut by = None;
        for worker in self.workers_of_action(action).filter(has_room) {
            let (picked, reservers) =
                trials.entry(worker.id).or_insert_with(|| self.pick_with(worker, 1, None));
            if !picked.is_empty() {
                return None;
            }
            by = by.or_else(|| reservers.first().copied());
        }
        by.filter(|id| *id != job.id).map(|id| WaitReason::Reserved { by: vec![id] })
    }
}

/// Checks whether the end of `holder` frees all that `job` needs.
fn makes_room(holder: &Job, job: &Job) -> bool {
    holder.spec.action == job.spec.action
        && holder.need().fits(&CapacityMap::default(), &job.need())
}
