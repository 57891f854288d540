//! `everywhere`: which workers a tick is for, and how much of that one entry does.

use std::sync::Arc;

use crate::record::{
    Firing, Placement, Policy, SkipReason, Worker, WorkerId, WorkerStatus, limits,
};
use crate::state::State;

/// The workers that are meant to run the action, each with why it gets no job now.
pub(crate) fn workers(state: &State, action: &str) -> Vec<(WorkerId, Option<SkipReason>)> {
    let all = state.workers().filter_map(|worker| {
        let offers = offers(state, worker, action)?;
        let is_starting = !offers && !worker.is_confirmed;
        let reason = if worker.status != WorkerStatus::Running || is_starting {
            Some(SkipReason::WorkerGone)
        } else if worker.draining.is_some() {
            Some(SkipReason::WorkerDraining)
        } else {
            (!offers).then_some(SkipReason::NoSuchAction)
        };
        (!worker.is_revoked()).then_some((worker.id, reason))
    });
    all.collect()
}

/// Whether a worker that is meant offers the action; `None` if it is not meant.
///
/// One that has not yet looked at the latest definition counts: a tick right after `stint apply` is
/// not lost. One that refuses the action is meant only if a `where` names it.
fn offers(state: &State, worker: &Worker, action: &str) -> Option<bool> {
    if let Some(own) = worker.actions.get(action) {
        return own.allows(worker).then_some(true);
    }
    let declared = &state.declared.get(action)?.offer;
    let offers = worker.declared.as_ref().is_some_and(|said| !said.refused.contains_key(action));
    let is_meant = offers || !worker.is_confirmed || declared.selector().is_some();
    (is_meant && declared.allows(worker)).then_some(offers)
}

/// That of a job for this worker alone, or for any.
pub(super) fn policy(worker: Option<WorkerId>) -> Policy {
    let placement = worker.map(|_| Arc::new(Placement { worker, ..Placement::default() }));
    Policy { placement, ..Policy::default() }
}

/// What is left of [`limits::EVERYWHERE_PER_ENTRY_MAX`] in an entry.
pub(super) struct Budget(usize);

impl Budget {
    pub(super) const FULL: Self = Self(limits::EVERYWHERE_PER_ENTRY_MAX);

    /// Cuts a firing down to the ticks that there is room for, and says whether there is any room. The
    /// other ticks stay due, and the leader proposes them again.
    pub(super) fn admits(&mut self, state: &State, firing: &mut Firing) -> bool {
        let workers = state.workers.len().max(1);
        let ticks = self.0.div_ceil(workers);
        if let Some(next) = firing.ticks.get(ticks).copied() {
            firing.ticks.truncate(ticks);
            (firing.next_run, firing.has_more) = (Some(next), true);
        }
        self.0 = self.0.saturating_sub(firing.ticks.len() * workers);
        ticks > 0
    }
}
