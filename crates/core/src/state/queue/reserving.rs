//! The reservations without [`crate::Feature::StoredWaits`]: each claim treats a large job that is first in line as if it ran.

use crate::record::{CapacityMap, Job, RuleKey, Worker};
use crate::state::limiters::Passed;
use crate::state::{State, WaitReason};

/// The resources that a claim cannot give to further jobs.
pub(super) struct Taken {
    pub(super) capacity: CapacityMap,
    pub(super) passed: Passed,
}

impl Taken {
    pub(super) fn on(worker: Option<&Worker>) -> Self {
        let capacity = worker.map_or_default(|worker| worker.capacity_in_use.clone());
        Self { capacity, passed: Passed::new() }
    }

    pub(super) fn take(&mut self, need: &CapacityMap, limiters: &[usize]) {
        self.capacity.take(need);
        for limiter in limiters {
            *self.passed.entry(*limiter).or_default() += 1;
        }
    }
}

impl State {
    /// Reserves what a job needs that cannot start now. While it waits for a limit, it leaves the capacity to others.
    pub(super) fn reserve_in_claim(&self, worker: &Worker, job: &Job, taken: &mut Taken) {
        let (action, limiters) = (&job.spec.action, self.limiters.of(&job.spec.action));
        let need = match self.limiters.closed(limiters, &taken.passed, self.now) {
            None if self.gains_capacity(worker, job) => job.need(),
            Some(WaitReason::Limit { of: RuleKey::Pool(_), .. }) if self.gains_slots(action) => {
                CapacityMap::default()
            }
            Some(_) | None => return,
        };
        taken.take(&need, limiters);
    }

    fn gains_slots(&self, action: &str) -> bool {
        self.index.running_of(action) == 0
            && self.limiters.shared(action).nth(1).is_some()
            && !self.holders_of(self.limiters.of(action)).any(|job| self.is_lasting(job))
    }
}
