//! Lets the process of a job submit children and follow-ups.

use std::collections::BTreeSet;

use crate::record::bounds::at_most;
use crate::record::{
    Answer, ChildSubmission, Epoch, Job, JobId, LeaseId, Parent, Refusal, Reply, Status, TokenHash,
    TokenId, WorkerId, limits,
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
    submits: BTreeSet<String>,
) -> Answer {
    state.job_under_lease(worker, epoch, id, lease)?;
    at_most("number of actions in submits", submits.len(), limits::SUBMITS_MAX)?;
    let longest = submits.iter().map(String::len).max().unwrap_or(0);
    at_most("length of an action name", longest, limits::NAME_BYTES_MAX)?;
    let token = TokenId::of(hash);
    let belongs_to_other = state.family.tokens.get(&token).is_some_and(|job| *job != id);
    if belongs_to_other || state.tokens.contains_key(&token) {
        return Err(Refusal::TokenTaken(token));
    }
    state
        .change(id, |job| (job.extra_mut().token, job.extra_mut().submits) = (Some(hash), submits));
    Ok(Reply::Ok)
}

/// Numbers the submissions of a run that has a token. A repeated one keeps its number.
pub(crate) fn number_children(state: &mut State, run: Parent, all: &[ChildSubmission]) -> Answer {
    at_most("number of jobs in a batch", all.len(), limits::BATCH_MAX)?;
    if submitter(state, run)?.extra().token.is_none() {
        return Err(Refusal::StaleLease { job: run.job, lease: run.lease });
    }
    let total = state.family.numbers.len() + all.len();
    at_most(
        "number of children that running retries have submitted again",
        total,
        limits::NUMBERED_CHILDREN_MAX,
    )?;
    Ok(Reply::Numbered(all.iter().map(|one| state.family.numbers.number(run.job, *one)).collect()))
}

/// Checks that the parent may have another child.
pub(crate) fn may_have_child(state: &State, parent: Parent) -> Result<(), Refusal> {
    let (id, job) = (parent.job, submitter(state, parent)?);
    if job.status != Status::Running {
        return Err(Refusal::NoMoreChildren(id));
    }
    job.extra().worker.map_or(Ok(()), |worker| state.check_not_revoked_or_forgotten(worker))?;
    has_space_for_child(state, id)
}

/// Checks that a canceled child may return to its parent, whose process need not be running.
pub(crate) fn may_take_back(state: &State, id: JobId) -> Result<(), Refusal> {
    let job = state.jobs.get(&id).ok_or(Refusal::NoSuchJob(id))?;
    if !job.has_process() || job.is_unwanted() || job.extra().children.failed == 0 {
        return Err(Refusal::NoMoreChildren(id));
    }
    has_space_for_child(state, id)
}

/// Stops counting a child that has returned. Its retry counts instead.
pub(crate) fn took_back(state: &mut State, id: JobId) {
    state.change(id, |parent| {
        parent.extra_mut().children.failed -= 1;
        parent.extra_mut().children.total -= 1;
    });
}

fn has_space_for_child(state: &State, id: JobId) -> Result<(), Refusal> {
    at_most("number of ancestors", state.ancestors(id).count() + 1, limits::GENERATIONS_MAX)?;
    let root = state.root_of(id);
    if state.family.descendants.get(&root).is_some_and(|count| *count >= limits::DESCENDANTS_MAX) {
        return Err(Refusal::TooManyChildren { root, limit: limits::DESCENDANTS_MAX });
    }
    Ok(())
}

/// Checks that a run may submit a follow-up. A run that is being canceled still may, because its work so far stands.
pub(crate) fn may_follow_up(state: &State, run: Parent) -> Result<(), Refusal> {
    let worker = submitter(state, run)?.extra().worker;
    worker.map_or(Ok(()), |worker| state.check_not_revoked_or_forgotten(worker))
}

fn submitter(state: &State, Parent { job: id, lease }: Parent) -> Result<&Job, Refusal> {
    let job = state.jobs.get(&id).filter(|job| job.lease() == Some(lease));
    job.map(AsRef::as_ref).ok_or(Refusal::StaleLease { job: id, lease })
}
