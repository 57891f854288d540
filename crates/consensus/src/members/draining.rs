//! Lets the jobs of a replica finish, and its output reach another voter, before it is removed.

use std::sync::Arc;

use futures_util::future::join_all;
use stint_codec::Origin;
use stint_core::{Command, State, WorkerId, WorkerStatus};
use stint_proto::peer::v1::change_members_request::Change;

use crate::apply::missing_output;
use crate::error::Error;
use crate::members::group::Group;
use crate::members::poll::{other_voters, poll_peer};

/// Drains the worker of a replica, and fails while it has work. A worker that is not running has nothing to finish.
pub(crate) async fn drain(
    group: &Arc<Group>,
    origin: &Origin,
    replica: WorkerId,
) -> Result<(), Error> {
    group.requests.barrier().await?;
    check_output(group, replica).await?;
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

/// Fails while a replica that answers has job output that no other voter has fetched yet. Clients retry this error.
async fn check_output(group: &Arc<Group>, replica: WorkerId) -> Result<(), Error> {
    let others = other_voters(group).unwrap_or_default();
    let answers = join_all(others.iter().map(|(id, address)| poll_peer(group, *id, address))).await;
    let own = (group.node().id.get(), missing_output::is_fetching(&group.node().applied));
    let all = answers.iter().flatten().map(|it| (it.peer, it.is_fetching_output)).chain([own]);
    let (fetching, complete): (Vec<_>, Vec<_>) = all.partition(|(_, is_fetching)| *is_fetching);
    match (&fetching[..], &complete[..]) {
        ([(new, _), ..], [(only, _)]) if *only == replica.get() => {
            Err(Error::Unavailable(format!(
                "replica {new:012x} is still fetching job output that only replica {replica} has; remove it again when \
             {new:012x} has logged \"fetched all job output\", or force the removal and lose that output"
            )))
        }
        _ => Ok(()),
    }
}

/// Checks whether a worker has runs, or holds the workspace of an unfinished workflow run.
pub(crate) fn is_busy(state: &State, id: WorkerId) -> bool {
    state.worker(id).is_some_and(|worker| {
        let has_workspace = state.workspaces_in_use().any(|(holder, _)| holder == id);
        !worker.runs.is_empty() || (has_workspace && worker.status == WorkerStatus::Running)
    })
}
