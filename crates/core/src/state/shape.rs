//! The properties of a job, other than its action, that determine which workers can take it.

use std::sync::Arc;

use crate::record::{
    CapacityMap, Job, MaintenanceId, OldRule, Placement, Selector, Worker, WorkerId,
};

/// A job's capacity needs and placement. A worker that cannot take one job of an action and shape can take
/// none of them.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Default)]
pub(crate) struct Shape {
    /// The pinned worker. It sorts first, so a claim skips all shapes that are pinned to other workers in one
    /// step.
    pub(crate) worker: Option<WorkerId>,
    pub(crate) need: CapacityMap,
    /// The placement without its pinned worker.
    pub(crate) placement: Option<Arc<Placement>>,
    pub(crate) runner: Runner,
    /// See [`crate::Flow::held_by`].
    pub(crate) held_by: Option<MaintenanceId>,
}

/// The party that can start a job.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub(crate) enum Runner {
    #[default]
    AnyWorker,
    /// The job needs gathered results, which workers of older releases cannot fetch.
    WorkerWithInputs,
    /// The job runs in a workspace, which workers of older releases do not have.
    WorkerWithWorkspaces,
    /// The job is a run, which the state machine starts.
    Cluster,
}

impl Shape {
    pub(crate) fn of(job: &Job) -> Self {
        Self {
            worker: job.policy.pinned_to(),
            held_by: job.extra().flow.as_ref().and_then(|flow| flow.held_by),
            ..Self::unpinned(job)
        }
    }

    /// Returns the shape without its pinned worker, as counted against
    /// [`crate::limits::SHAPES_PER_ACTION_MAX`].
    pub(crate) fn unpinned(job: &Job) -> Self {
        let placement = match &job.policy.placement {
            Some(own) if own.worker.is_some() => own.unpinned(),
            own => own.clone(),
        };
        let runner = match &job.extra().flow {
            Some(_) if job.workflow_run().is_some() => Runner::Cluster,
            Some(_) if job.workspace().is_some() => Runner::WorkerWithWorkspaces,
            Some(flow) if !flow.inputs.is_empty() => Runner::WorkerWithInputs,
            Some(_) | None => Runner::AnyWorker,
        };
        Self { worker: None, need: job.need(), placement, runner, held_by: None }
    }

    /// Checks whether the claim of such a job chooses the worker for a workspace.
    pub(crate) fn opens_workspace(&self) -> bool {
        self.runner == Runner::WorkerWithWorkspaces && self.worker.is_none()
    }

    /// Checks whether such a job runs in a workspace that already has its worker.
    pub(crate) fn continues_workspace(&self) -> bool {
        self.runner == Runner::WorkerWithWorkspaces && self.worker.is_some()
    }

    pub(crate) fn selector(&self) -> Option<&Selector> {
        self.placement.as_ref()?.selector.as_ref()
    }

    /// Checks whether the worker can start such jobs and matches their own selector. The action's selector is not
    /// checked.
    pub(crate) fn selects(&self, worker: &Worker) -> bool {
        let can_start = match self.runner {
            Runner::AnyWorker => true,
            Runner::WorkerWithInputs => worker.fetches_inputs(),
            Runner::WorkerWithWorkspaces => !worker.replays(OldRule::WorkerLacksWorkspaces),
            Runner::Cluster => false,
        };
        can_start && self.selector().is_none_or(|selector| selector.selects(worker))
    }
}
