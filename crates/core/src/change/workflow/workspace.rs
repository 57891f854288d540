//! Ties the steps of a run with a workspace to the worker that claims the first of them.

use crate::change::everywhere;
use crate::record::{
    BUILT_IN_ACTIONS, Event, Events, Job, JobId, JobRole, OldRule, Phrase, WorkerId, Workspace,
    WorkspaceLink,
};
use crate::state::State;

/// Gives a new step the workspace of its run `parent`, if that has one and the step can use it.
pub(super) fn link(state: &State, parent: &Job, step: &mut Job) {
    let own = || {
        let checks_files = parent.workflow_run()?.workspace?.checks_files;
        Some(WorkspaceLink {
            owner: parent.id,
            id: parent.first_run(),
            is_used: false,
            checks_files,
            is_optional: false,
        })
    };
    let Some(mut link) = parent.workspace().or_else(own) else { return };
    let declared = step.step().and_then(|it| parent.workflow_run()?.workflow.steps().get(it.index));
    link.is_optional |= declared.is_some_and(|it| it.reports_failure(state.level));
    let is_built_in = BUILT_IN_ACTIONS.contains(&step.spec.action.as_str());
    match &mut step.flow_mut().role {
        JobRole::WorkflowRun(nested) => nested.workspace = None,
        JobRole::Process | JobRole::FanOut(_) if !is_built_in => {
            step.policy.placement = everywhere::policy(state.workspace(link).worker).placement;
        }
        JobRole::Process | JobRole::FanOut(_) | JobRole::Approval(_) | JobRole::Wait(_) => return,
    }
    set_link(step, link);
}

/// Lets a resumed run continue in the workspace of the earlier one, if it may need the files there.
pub(super) fn take_over(
    state: &State,
    own: &mut Option<Workspace>,
    earlier: Option<Workspace>,
    adopts_steps: bool,
) {
    if let Some((own, earlier)) = own.as_mut().zip(earlier) {
        let is_used = earlier.is_used && adopts_steps;
        let avoids_drains = !state.level.replays(OldRule::DrainsAbandonWorkspaces);
        let is_ready = |id: &WorkerId| {
            state
                .worker(*id)
                .is_some_and(|it| it.is_ready() && !(avoids_drains && it.draining.is_some()))
        };
        *own = Workspace {
            worker: earlier.worker.filter(|id| is_used || is_ready(id)),
            is_used,
            checks_files: is_used && earlier.checks_files,
        };
    }
}

/// Prepares a step for its claim by `worker`. Returns false if that has to wait for a later entry.
pub(crate) fn enter(state: &mut State, events: &mut Events, id: JobId, worker: WorkerId) -> bool {
    let Some(link) = state.jobs.get(&id).and_then(|job| job.workspace()) else { return true };
    let workspace = state.workspace(link);
    if workspace.worker.is_none() {
        if state.meter.is_used_up() {
            events.push(Event::LimitFreed);
            return false;
        }
        let pinned = Workspace { worker: Some(worker), ..workspace };
        state.change(link.owner, |run| run.workflow_run_mut().workspace = Some(pinned));
        let placement = everywhere::policy(Some(worker)).placement;
        for job in state.workspace_users(link.owner, true).map(|job| job.id).collect::<Vec<_>>() {
            state.meter.charge(1, 0);
            state.set_placement(job, placement.clone());
        }
        // The other queued steps may have been offered to other workers.
        events.push(Event::LimitFreed);
    }
    state.change(id, |job| set_link(job, WorkspaceLink { is_used: workspace.is_used, ..link }));
    true
}

/// Checks that the worker with the workspace of a step still belongs to the cluster.
pub(super) fn check_worker(state: &State, step: &Job) -> Result<(), Phrase> {
    match step.workspace().and(step.policy.pinned_to()).filter(|id| state.worker(*id).is_none()) {
        Some(id) => Err(Phrase::workspace_lost(id)),
        None => Ok(()),
    }
}

fn set_link(job: &mut Job, link: WorkspaceLink) {
    if let Some(step) = &mut job.flow_mut().step {
        step.context.workspace = Some(link);
    }
}
