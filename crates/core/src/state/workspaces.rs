//! Finds the workers that can take a run with a workspace, which have to run all its steps.

use std::sync::Arc;

use crate::record::{
    CapacityMap, Event, Events, Job, JobId, OldRule, Placement, Worker, WorkerId, WorkerStatus,
    Workspace, WorkspaceLink,
};
use crate::state::{State, WaitReason};

impl State {
    pub(crate) fn workspace(&self, link: WorkspaceLink) -> Workspace {
        self.workflow_run(link.owner).and_then(|run| run.workspace).unwrap_or_default()
    }

    /// Checks whether a worker may claim the further steps in its workspaces. A drain allows that until its limit.
    pub fn takes_workspace_steps(&self, worker: &Worker) -> bool {
        worker.draining.is_none_or(|drain| {
            !self.level.replays(OldRule::DrainsAbandonWorkspaces)
                && drain.stops_at.is_none_or(|at| self.now < at)
        })
    }

    /// Returns the workflow runs with unfinished steps in a workspace, each with the worker that holds it.
    pub fn workspaces_in_use(&self) -> impl Iterator<Item = (WorkerId, &Job)> {
        self.family.parents().filter_map(|id| {
            let run = self.jobs.get(&id)?.as_ref();
            let worker = run.workflow_run()?.workspace?.worker?;
            let mut steps = self.children(id).filter_map(|step| self.jobs.get(&step));
            steps.any(|step| step.workspace().is_some()).then_some((worker, run))
        })
    }

    /// Returns the unfinished steps that need the worker of a run's workspace, including those of nested runs.
    pub(crate) fn workspace_users(
        &self,
        owner: JobId,
        with_items: bool,
    ) -> impl Iterator<Item = &Job> {
        let mut rest: Vec<_> = self.children(owner).collect();
        let all = std::iter::from_fn(move || {
            let job = self.jobs.get(&rest.pop()?)?.as_ref();
            if job.workflow_run().is_some() || with_items && job.fan_out().is_some() {
                rest.extend(self.children(job.id));
            }
            Some(job)
        });
        all.filter(|job| job.workspace().is_some() && job.workflow_run().is_none())
    }

    /// Returns a step that keeps the worker from taking the workspace of the job `id`.
    pub(super) fn step_unfit_for(&self, id: JobId, worker: &Worker) -> Option<&Job> {
        let capacity = worker.capacity();
        let link = self.jobs.get(&id)?.workspace()?;
        if link.is_optional && self.workspace(link).worker.is_some() {
            return None;
        }
        self.workspace_users(link.owner, false).find(|step| {
            !self.may_run(worker, &step.spec.action)
                || !capacity.fits(&CapacityMap::default(), &step.need())
        })
    }

    /// Returns the wait reason of a step if workers could run it, but none of them can take its workspace.
    pub(super) fn why_no_workspace(&self, job: &Job) -> Option<WaitReason> {
        job.workspace().filter(|_| job.has_process() && job.policy.pinned_to().is_none())?;
        let (action, mut refusal) = (&job.spec.action, None);
        for worker in
            self.workers_of_action(action).filter(|it| it.is_ready() && self.may_run(it, action))
        {
            let step = &self.step_unfit_for(job.id, worker)?.step()?.name;
            let reason = format!(
                "a run with a workspace needs one worker for all steps, and it cannot run \"{step}\""
            );
            let host = worker.host().map(str::to_owned);
            refusal.get_or_insert(WaitReason::Refused {
                action: action.clone(),
                worker: worker.id,
                host,
                reason,
            });
        }
        refusal
    }

    /// Lets another worker run a step that reports a failure, if the worker with its workspace was removed, or is
    /// unavailable after the run's deadline. Returns whether it did.
    pub(crate) fn unpin_failure_step(&mut self, events: &mut Events, id: JobId) -> bool {
        let Some(job) = self.jobs.get(&id).filter(|job| job.is_unstarted()) else { return false };
        let pinned = job.workspace().filter(|link| link.is_optional).and(job.policy.pinned_to());
        let Some(pinned) = pinned else { return false };
        let is_overdue =
            self.ancestors(id).any(|it| it.workflow_run().is_some_and(|run| run.is_past_deadline));
        let action = &job.spec.action;
        let moves = self
            .worker(pinned)
            .is_none_or(|it| is_overdue && it.status != WorkerStatus::Running)
            && self.workers_of_action(action).any(|it| it.id != pinned && self.may_run(it, action));
        if moves {
            self.set_placement(id, None);
            events.push(Event::LimitFreed);
        }
        moves
    }

    /// Replaces the placement of a job that has no lease, and moves it to the subqueue for the new one.
    pub(crate) fn set_placement(&mut self, id: JobId, placement: Option<Arc<Placement>>) {
        let Some(old) = self.jobs.get(&id).cloned() else { return };
        if old.is_claimable() {
            self.dequeue(&old);
        }
        let new = self.change(id, |job| job.policy.placement = placement);
        let Some(new) = new else { return };
        self.index.remove(&old);
        self.index.insert(&new);
        if new.is_claimable() {
            self.enqueue(&new);
        }
    }
}
