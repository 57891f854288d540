//! Selects the jobs for a claim: the first in the queue that fit the worker and the cluster's limits.

use std::collections::{BTreeMap, BTreeSet};

use super::Ranking;
use super::exempt::ExemptSlots;
use super::heads::{Head, Heads};
use super::key_waits::Rooms;
use super::order::SortBy;
use super::reservation::makes_room;
use super::reserving::Taken;
use crate::record::{
    CapacityMap, ClaimScope, Exemption, Job, JobId, Reservation, Worker, WorkerId, limits,
};
use crate::state::concurrency::{ProcessId, SharedProcess};
use crate::state::run_slots::Selected;
use crate::state::shares::ClaimShares;
use crate::state::{Shape, State};

/// The result of a search in the queue.
#[derive(Debug, Default)]
pub(crate) struct Picked {
    pub(crate) jobs: Vec<JobId>,
    /// Whether the search has stopped at a job that may reserve room, and goes on after `jobs` have started.
    pub(crate) is_partial: bool,
    /// The change to the reservation of that job. It is only decided if there are no `jobs`.
    pub(crate) reservation: Option<Reservation>,
}

/// A search in progress.
struct Search<'a> {
    state: &'a State,
    worker: &'a Worker,
    by: SortBy,
    may_reserve: bool,
    heads: Heads<'a>,
    taken: Taken,
    shares: ClaimShares<'a>,
    exempt: Option<ExemptSlots<'a>>,
    rooms: Rooms<'a>,
    /// The jobs that it has selected for each shared process.
    shared: BTreeMap<ProcessId, usize>,
    /// Whether it only fills the shared processes that already have a job.
    is_filling: bool,
    skipped: usize,
    unexempt: usize,
    picked: Picked,
}

impl State {
    /// Selects the jobs for a claim. With a `max` of zero it selects only notifications, so that alerts still go out when
    /// all workers are busy.
    pub(crate) fn pick(
        &self,
        worker: &Worker,
        scope: &ClaimScope,
        by: SortBy,
        may_reserve: bool,
    ) -> Picked {
        if worker.draining.is_some() && !self.takes_workspace_steps(worker) {
            return Picked::default();
        }
        let (max, exempt) = match *scope {
            _ if scope.max() == 0 => (limits::NOTIFIERS_MAX, None),
            ClaimScope::Any { .. } => (scope.max(), None),
            ClaimScope::Exempt(Exemption { first_runs_max, .. }) => {
                (scope.max(), Some(ExemptSlots::new(self, worker, first_runs_max)))
            }
        };
        let heads = Heads::new(self, worker, by, scope.max() == 0);
        Search { may_reserve, exempt, ..Search::new(self, worker, by, heads) }.run(max)
    }

    /// Selects up to `max` jobs for the shared processes in which the worker already runs one. They need no slot.
    pub(crate) fn pick_shared(&self, worker: &Worker, max: usize) -> Vec<JobId> {
        if worker.draining.is_some() || self.shared_runs.on(worker.id) == 0 {
            return Vec::new();
        }
        let heads = Heads::new(self, worker, SortBy::Priority, false);
        let search = Search::new(self, worker, SortBy::Priority, heads);
        Search { is_filling: true, ..search }.run(max).jobs
    }

    /// Checks whether a claim by this worker would get a job now. This is cheaper than a log entry.
    pub fn has_work_for(&self, worker: WorkerId) -> bool {
        !self.would_get(worker, 1).is_empty()
    }

    /// Returns the jobs that a claim for `max` jobs would get now, unless it makes a reservation.
    pub fn would_get(&self, worker: WorkerId, max: usize) -> Vec<JobId> {
        let scope = ClaimScope::up_to(u32::try_from(max).unwrap_or(u32::MAX));
        self.would_get_in(worker, &scope)
    }

    /// Returns the jobs that a busy worker's claim would get now.
    pub fn would_get_exempt(&self, worker: WorkerId, exemption: Exemption) -> Vec<JobId> {
        self.would_get_in(worker, &ClaimScope::Exempt(exemption))
    }

    fn would_get_in(&self, worker: WorkerId, scope: &ClaimScope) -> Vec<JobId> {
        let Some(worker) = self.workers.get(&worker).filter(|worker| worker.is_ready()) else {
            return Vec::new();
        };
        let mut jobs = self.pick(worker, scope, SortBy::Priority, false).jobs;
        let mut preferred = BTreeSet::from_iter(self.preferred_jobs());
        preferred.retain(|id| {
            !jobs.contains(id) && self.lenders_for(*id, Some((worker, scope))).is_some()
        });
        jobs.extend(preferred);
        jobs
    }

    /// Checks whether a job is due, and neither paused nor held.
    pub(super) fn is_ready_job(&self, job: &Job) -> bool {
        job.is_claimable()
            && self.queue.contains(job)
            && !self.is_paused_or_held(&job.spec.action)
            && self.maintenance_of_job(job).is_none()
    }

    /// Checks whether the worker could claim the job if nothing else ran.
    pub(super) fn could_claim(&self, worker: &Worker, job: &Job) -> bool {
        let (action, shape) = (&job.spec.action, Shape::of(job));
        self.is_ready_job(job)
            && worker.is_ready()
            && self.takes_action(worker, action)
            && self.takes_shape(worker, &shape)
            && self.skip_weight(worker, action, &shape, job.id) == 0
    }

    pub(super) fn takes_action(&self, worker: &Worker, action: &str) -> bool {
        let report = worker.saturated_at(self.now).map(|saturated| &saturated.report);
        self.may_run(worker, action) && report.is_none_or(|it| !it.oversized.contains(action))
    }

    /// Checks the placement and the total capacity. A draining worker gets only the steps in its workspaces.
    pub(super) fn takes_shape(&self, worker: &Worker, shape: &Shape) -> bool {
        shape.worker.is_none_or(|id| id == worker.id)
            && shape.selects(worker)
            && (worker.draining.is_none() || shape.continues_workspace())
            && self.takes_workspace_steps(worker)
            && worker.capacity().fits(&CapacityMap::default(), &shape.need)
            && !(self.lacks_labels(worker) && shape.selector().is_some())
    }

    /// Returns the cost of finding that the worker cannot run this job of a subqueue that it takes, or else zero.
    fn skip_weight(&self, worker: &Worker, action: &str, shape: &Shape, id: JobId) -> usize {
        if shape.opens_workspace() && self.step_unfit_for(id, worker).is_some() {
            return limits::SKIPPED_WORKSPACE_WEIGHT;
        }
        let is_too_new = self.is_outdated(worker) && self.is_too_new_for(id, worker);
        usize::from(is_too_new || self.lacks_code(worker, action, id))
    }
}

impl<'a> Search<'a> {
    fn new(state: &'a State, worker: &'a Worker, by: SortBy, heads: Heads<'a>) -> Self {
        Self {
            state,
            worker,
            by,
            may_reserve: false,
            heads,
            taken: Taken::on(Some(worker)),
            shares: ClaimShares::default(),
            exempt: None,
            rooms: Rooms::default(),
            shared: BTreeMap::new(),
            is_filling: false,
            skipped: 0,
            unexempt: 0,
            picked: Picked::default(),
        }
    }

    fn run(mut self, max: usize) -> Picked {
        while self.picked.jobs.len() < max
            && !self.picked.is_partial
            && let Some(head) = self.heads.pop()
        {
            // Otherwise drop the whole subqueue: usage only grows during a claim, so its other jobs cannot fit either.
            let process = self.shared_process_for(&head);
            if !self.has_place_in(process) {
                self.heads.give_up(&head);
                self.skipped += usize::from(self.is_filling);
                if self.is_filling && self.skipped > limits::SKIPPED_PER_FILL_MAX {
                    break;
                }
            } else if self.consider(&head, process.map(|it| it.id)) {
                self.heads.advance(head);
            } else {
                self.heads.give_up(&head);
            }
        }
        self.picked
    }

    fn shared_process_for(&self, head: &Head<'a>) -> Option<SharedProcess> {
        // Most actions have none, and their jobs need not be looked up.
        self.state.shared_process(self.worker, head.action)?;
        self.state.shared_process_for(self.worker, self.state.jobs.get(&head.job.id)?)
    }

    /// Checks whether this search can give a job to a shared process, or with `None` to one of its own.
    fn has_place_in(&self, process: Option<SharedProcess>) -> bool {
        let Some(process) = process else { return !self.is_filling };
        let selected = self.shared.get(&process.id).copied().unwrap_or(0);
        selected < process.free && (process.running > 0 || !self.is_filling)
    }

    /// Selects a job if it can start, and returns whether to go on in its subqueue.
    fn consider(&mut self, head: &Head<'a>, process: Option<ProcessId>) -> bool {
        let (state, worker) = (self.state, self.worker);
        let (action, need, id) = (head.action, &head.shape.need, head.job.id);
        let (limiters, all) = (state.limiters.of(action), self.picked.jobs.len());
        let fits = worker.capacity().fits(&self.taken.capacity, need)
            && state.limiters.closed(limiters, &self.taken.passed, state.now).is_none()
            && state.reservation_against(id, Some(worker), &self.taken, self.by).is_none();
        let unused = CapacityMap::default();
        let in_use = if fits { &self.taken.capacity } else { &unused };
        let selected = Selected { all, of_team: self.heads.taken(action) };
        if !self.is_filling && state.is_at_slot_share(worker, action, selected)
            || self.shares.closed_limit(state, action, &self.taken.passed).is_some()
            || self.shares.closed_capacity(state, worker, action, need, in_use).is_some()
        {
            self.close(head);
            return false;
        }
        if state.is_reserved_for_others(
            worker,
            state.slots_used(worker) + all,
            action,
            head.shape,
            id,
        ) {
            return false;
        }
        let weight = state.skip_weight(worker, action, head.shape, id);
        if !fits {
            if weight == 0 {
                self.reserve(id);
            }
            self.close(head);
            return false;
        }
        self.skipped += weight;
        if weight > 0 {
            return self.skipped <= limits::SKIPPED_PER_CLAIM_MAX;
        }
        if !self.rooms.take(state, action, head.job) {
            // This claim has filled a key, whose other jobs are parked before the next one.
            self.skipped += usize::from(state.queue.ranking == Ranking::Strict);
            return state.queue.ranking != Ranking::Strict
                || self.skipped <= limits::SKIPPED_PER_CLAIM_MAX;
        }
        if self.exempt.as_mut().is_some_and(|slots| !slots.take(action)) {
            self.unexempt += 1;
            if self.unexempt > limits::UNEXEMPT_PER_CLAIM_MAX {
                self.close(head);
            }
            return false;
        }
        self.taken.take(need, limiters);
        self.shares.take(state, action, need);
        self.heads.take(head);
        self.picked.jobs.push(id);
        if let Some(process) = process {
            *self.shared.entry(process).or_default() += 1;
        }
        // Its reservation counts against later jobs until it has started.
        self.picked.is_partial |= self.may_reserve && state.reservations.contains_key(&id);
        true
    }

    /// Passes over all subqueues that need the same as this one, unless its action's own limit is the obstacle.
    fn close(&mut self, head: &Head<'a>) {
        if self.state.queue.ranking == Ranking::Strict
            && self.heads.has_more()
            && !self.state.is_at_own_limit(head.action, Some(&self.taken.passed))
        {
            self.heads.close(head);
        }
    }

    /// Lets a job that cannot start keep its room from later ones.
    fn reserve(&mut self, id: JobId) {
        let state = self.state;
        let Some(job) = state.jobs.get(&id).filter(|job| state.may_reserve(job)) else { return };
        let mut picked = self.picked.jobs.iter().filter_map(|id| state.jobs.get(id));
        if picked.any(|it| makes_room(it, job)) {
            return;
        }
        if state.queue.ranking == Ranking::HeadStart {
            state.reserve_in_claim(self.worker, job, &mut self.taken);
        } else if self.may_reserve && self.picked.jobs.is_empty() {
            self.picked.reservation = state.next_reservation(self.worker, job, self.by);
            self.picked.is_partial = self.picked.reservation.is_some();
        } else {
            self.picked.is_partial = self.may_reserve;
        }
    }
}
