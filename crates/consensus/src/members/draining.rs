//! Lets the jobs of a replica finish before it is removed.

use stint_codec::Origin;
use stint_core::{Command, State, WorkerId, WorkerStatus};
use stint_proto::peer::v1::change_members_request::Change;

use crate::error::Error;
use crate::members::group::Group;

/// Drains the worker of a replica, and fails while it has work. A worker that is not running has nothing to finish.
pub(crate) async fn drain(group: &Group, origin: &Origin, replica: WorkerId) -> Result<(), Error> {
    group.requests.barrier().await?;
    let applied = &group.node().applied;
    let worker = applied.read().state.worker(replica).cloned();
    let Some(worker) = worker.filter(|it| it.status == WorkerStatus::Running) else {
        return Ok(());
    };
    if worker.draining.is_none() {
        // A replica that has to stay must keep taking jobs.
        group.change(&Change::MayRemove(replica.get()), replica).await?;
        let drain = Command::Drain { worker: replica, limit: None };
        let answer = group.requests.propose(drain, Some(origin)).await?;
        answer.map_err(|refusal| Error::MembershipRefused(refusal.to_string()))?;
        group.requests.barrier().await?;
    }
    if is_busy(&applied.read().state, replica) {
        return Err(Error::MembershipRefused(format!(
            "replica {replica} takes no new jobs now, and still has some; remove it again when they have finished, \
             or force the removal and let them run again elsewhere"
        )));
    }
    Ok(())
}

/// Checks whether a worker has runs, or holds the workspace of an unfinished workflow run.
pub(crate) fn is_busy(state: &State, id: WorkerId) -> bool {
    state.worker(id).is_some_and(|worker| {
        let has_workspace = state.workspaces_in_use().any(|(holder, _)| holder == id);
        !worker.runs.is_empty() || (has_workspace && worker.status == WorkerStatus::Running)
    })
}
