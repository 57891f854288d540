//! What decides whether a worker can take a job, beside its action.

use std::sync::Arc;

use crate::record::{CapacityMap, Job, Placement, Prefer, Selector, Worker, WorkerId};

/// Of jobs of one action and one shape, a worker that cannot take the first can take none.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Default)]
pub(crate) struct Shape {
    /// First in the order, so that a claim passes over what is pinned to others in one step.
    pub(crate) worker: Option<WorkerId>,
    pub(crate) need: CapacityMap,
    /// Without its worker.
    pub(crate) placement: Option<Arc<Placement>>,
}

impl Shape {
    pub(crate) fn of(job: &Job) -> Self {
        Self { worker: job.policy.pinned_to(), ..Self::unpinned(job) }
    }

    /// As it counts against [`crate::limits::SHAPES_PER_ACTION_MAX`].
    pub(crate) fn unpinned(job: &Job) -> Self {
        let placement = match &job.policy.placement {
            Some(own) if own.worker.is_some() => Placement::of(own.selector.clone(), own.prefer),
            own => own.clone(),
        };
        Self { worker: None, need: job.need(), placement }
    }

    pub(crate) fn selector(&self) -> Option<&Selector> {
        self.placement.as_ref()?.selector.as_ref()
    }

    pub(crate) fn prefer(&self) -> Option<Prefer> {
        self.placement.as_ref()?.prefer
    }

    /// Whether the worker has the labels that the jobs themselves ask for.
    pub(crate) fn selects(&self, worker: &Worker) -> bool {
        self.selector().is_none_or(|selector| selector.selects(worker))
    }
}
