//! Lets the process of a job submit children.

use crate::record::bounds::at_most;
use crate::record::{
    Answer, Epoch, JobId, LeaseId, Parent, Refusal, Reply, Status, TokenHash, TokenId, WorkerId,
    limits,
};
use crate::state::State;

/// Stores the token with which a job's process can submit children. The token is valid until the run ends.
pub(crate) fn give_token(
    state: &mut State,
    worker: WorkerId,
    epoch: Epoch,
    id: JobId,
    lease: LeaseId,
    hash: TokenHash,
) -> Answer {
    state.job_under_lease(worker, epoch, id, lease)?;
    let token = TokenId::of(hash);
    let belongs_to_other = state.family.tokens.get(&token).is_some_and(|job| *job != id);
    if belongs_to_other || state.tokens.contains_key(&token) {
        return Err(Refusal::TokenTaken(token));
    }
    state.change(id, |job| job.extra_mut().token = Some(hash));
    Ok(Reply::Ok)
}

/// Checks that the parent may have another child.
pub(crate) fn may_have_child(state: &State, parent: Parent) -> Result<(), Refusal> {
    let Parent { job: id, lease } = parent;
    let refusal = Refusal::StaleLease { job: id, lease };
    let job = state.jobs.get(&id).filter(|job| job.lease() == Some(lease)).ok_or(refusal)?;
    if job.status != Status::Running {
        return Err(Refusal::NoMoreChildren(id));
    }
    job.extra().worker.map_or(Ok(()), |worker| state.check_not_revoked_or_forgotten(worker))?;
    at_most("number of ancestors", state.ancestors(id).count() + 1, limits::GENERATIONS_MAX)?;
    let root = state.root_of(id);
    if state.family.descendants.get(&root).is_some_and(|count| *count >= limits::DESCENDANTS_MAX) {
        return Err(Refusal::TooManyChildren { root, limit: limits::DESCENDANTS_MAX });
    }
    Ok(())
}
