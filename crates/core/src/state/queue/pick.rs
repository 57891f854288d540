//! Selects the jobs for a claim: the first in the queue that fit the worker and the cluster's limits.

use std::collections::BTreeMap;

use super::exempt::ExemptSlots;
use super::reservation::Taken;
use super::turns::Turns;
use super::{QueuedJob, WaitingLine, WaitingLines};
use crate::record::{
    ActionName, CapacityMap, ClaimScope, Exemption, JobId, SENDER_PREFIX, Worker, WorkerId, limits,
};
use crate::state::limiters::Passed;
use crate::state::run_slots::Selected;
use crate::state::shares::ClaimShares;
use crate::state::{Shape, State};

impl State {
    /// Selects the jobs for a claim. With a `max` of zero it selects only notifications, so that alerts still go out when
    /// all workers are busy.
    pub(crate) fn pick(&self, worker: &Worker, scope: &ClaimScope) -> Vec<JobId> {
        let (max, exempt) = match *scope {
            ClaimScope::Any { max, .. } => (max, None),
            ClaimScope::Exempt(Exemption { max, first_runs_max }) => {
                (max, Some(ExemptSlots::new(self, worker, first_runs_max)))
            }
        };
        let max = usize::try_from(max.min(limits::CLAIM_MAX)).unwrap_or(usize::MAX);
        self.pick_with(worker, max, exempt).0
    }

    /// Returns the selected jobs, and those that have reserved capacity or limits.
    pub(super) fn pick_with<'a>(
        &'a self,
        worker: &'a Worker,
        max: usize,
        exempt: Option<ExemptSlots<'a>>,
    ) -> (Vec<JobId>, Vec<JobId>) {
        if worker.draining.is_some() && !self.takes_workspace_steps(worker) {
            return (Vec::new(), Vec::new());
        }
        // Consider only the declared actions that have queued jobs.
        let queues =
            worker.declared.iter().flat_map(|_| &self.queue.for_workers).map(ActionName::as_str);
        let is_declared = |action: &&str| {
            !worker.actions.contains_key(*action)
                && self.declared_offer_by(worker, action).is_some()
        };
        if max == 0 {
            let senders = queues.filter(|action| action.starts_with(SENDER_PREFIX));
            return self.pick_of(senders.filter(is_declared), worker, limits::NOTIFIERS_MAX, None);
        }
        let own = worker.actions.keys().map(ActionName::as_str);
        self.pick_of(own.chain(queues.filter(is_declared)), worker, max, exempt)
    }

    /// Selects up to `max` jobs of these actions, in claim order.
    #[expect(
        clippy::too_many_lines,
        reason = "the subqueues' iterators have no type that a helper could name"
    )]
    fn pick_of<'a>(
        &'a self,
        actions: impl Iterator<Item = &'a str>,
        worker: &Worker,
        max: usize,
        mut exempt: Option<ExemptSlots<'a>>,
    ) -> (Vec<JobId>, Vec<JobId>) {
        let (capacity, unused) = (worker.capacity(), CapacityMap::default());
        let mut taken = Taken {
            capacity: worker.capacity_in_use.clone(),
            passed: Passed::new(),
            reservers: Vec::new(),
        };
        let oversized = worker.saturated_at(self.now).map(|saturated| &saturated.report.oversized);
        let lacks_labels = self.lacks_labels(worker);
        let mut heads = Turns::new(self);
        for action in actions.filter(|action| !self.is_paused_or_held(action)) {
            let Some(lines) = self.queue.shapes.get(action) else { continue };
            if !self.may_run(worker, action) || oversized.is_some_and(|all| all.contains(action)) {
                continue;
            }
            // A single subqueue never holds more jobs of a key than it has free slots, so it needs no key
            // check.
            let keyed = self.queue.keyed.get(action).filter(|_| lines.len() > 1);
            let limits = (action, self.limiters.of(action), keyed);
            for (shape, line) in lines_for(lines, worker) {
                let mut rest = line.open.fitting(move |id| !self.lacks_code(worker, action, id));
                if capacity.fits(&unused, &shape.need)
                    && self.holder_of_shape(action, shape.held_by).is_none()
                    && !(lacks_labels && shape.selector().is_some())
                    && let Some((order, job)) = rest.next()
                {
                    heads.insert(self, action, order, (job, shape, limits, rest));
                }
            }
        }
        let (mut picked, mut rooms) = (Vec::new(), BTreeMap::new());
        let (is_outdated, mut skipped) = (self.is_outdated(worker), 0);
        let mut shares = ClaimShares::default();
        while picked.len() < max
            && let Some((QueuedJob { id, key, .. }, shape, limits, mut rest)) = heads.pop()
        {
            let ((action, limiters, keyed), need) = (limits, &shape.need);
            let selected = Selected { all: picked.len(), of_team: heads.taken(self, action) };
            let runs = self.slots_used(worker) + picked.len();
            let fits = capacity.fits(&taken.capacity, need)
                && self.limiters.closed(limiters, &taken.passed, self.now).is_none();
            // Drop the whole subqueue: usage only grows during a claim, so its other jobs cannot fit either.
            if self.is_at_slot_share(worker, action, selected)
                || shares.closed_limit(self, action, &taken.passed).is_some()
                || shares
                    .closed_capacity(
                        self,
                        worker,
                        action,
                        need,
                        if fits { &taken.capacity } else { &unused },
                    )
                    .is_some()
                || self.is_reserved_for_others(worker, runs, action, shape, id)
            {
                continue;
            }
            let is_unfit = shape.opens_workspace() && self.step_unfit_for(id, worker).is_some();
            let is_too_new = is_outdated && self.is_too_new_for(id, worker);
            let is_skipped = is_unfit || is_too_new || self.lacks_code(worker, action, id);
            if !fits {
                if !is_skipped {
                    self.reserve(worker, id, &picked, &mut taken);
                }
                continue;
            }
            skipped +=
                if is_unfit { limits::SKIPPED_WORKSPACE_WEIGHT } else { usize::from(is_skipped) };
            if is_skipped && skipped > limits::SKIPPED_PER_CLAIM_MAX {
                continue;
            }
            let has_room = !is_skipped
                && keyed.is_none_or(|keyed| {
                    let room = rooms.entry((action, key)).or_insert_with(|| keyed.free_slots(key));
                    std::mem::replace(room, room.saturating_sub(1)) > 0
                });
            if has_room {
                if exempt.as_mut().is_some_and(|slots| !slots.take(action)) {
                    continue;
                }
                taken.take(need, limiters);
                shares.take(self, action, need);
                heads.take(self, action);
                picked.push(id);
            }
            if let Some((order, job)) = rest.next() {
                heads.insert(self, action, order, (job, shape, limits, rest));
            }
        }
        (picked, taken.reservers)
    }

    /// Checks whether a claim by this worker would get a job now. This is cheaper than a log entry.
    pub fn has_work_for(&self, worker: WorkerId) -> bool {
        !self.would_get(worker, 1).is_empty()
    }

    /// Returns the jobs that a claim for `max` jobs would get now.
    pub fn would_get(&self, worker: WorkerId, max: usize) -> Vec<JobId> {
        let worker = self.workers.get(&worker).filter(|worker| worker.is_ready());
        worker.map_or_default(|worker| self.pick_with(worker, max, None).0)
    }

    /// Returns the jobs that a busy worker's claim would get now.
    pub fn would_get_exempt(&self, worker: WorkerId, exemption: Exemption) -> Vec<JobId> {
        let worker = self.workers.get(&worker).filter(|worker| worker.is_ready());
        worker.map_or_default(|worker| self.pick(worker, &ClaimScope::Exempt(exemption)))
    }
}

/// Returns the subqueues that match the worker's labels and are either unpinned or pinned to it. A draining worker
/// gets only the steps in its workspaces.
fn lines_for<'a>(
    lines: &'a WaitingLines,
    worker: &Worker,
) -> impl Iterator<Item = (&'a Shape, &'a WaitingLine)> {
    let pinned_to = |worker| {
        let from = lines.range(Shape { worker, ..Shape::default() }..);
        from.take_while(move |(shape, _)| shape.worker == worker)
    };
    pinned_to(None).chain(pinned_to(Some(worker.id))).filter(|(shape, _)| {
        shape.selects(worker) && (worker.draining.is_none() || shape.continues_workspace())
    })
}
