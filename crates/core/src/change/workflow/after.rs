//! Handles jobs that are submitted to run after other jobs.
//!
//! A job can wait only for jobs that already exist, and a child only for its siblings, because its parent waits for
//! it, or for their retries. So jobs never wait for each other.

use crate::change::ending;
use crate::change::workflow::release::{release, skip_reason};
use crate::record::bounds::at_most;
use crate::record::{
    After, Conclusion, EndKind, Events, Feature, Job, JobId, OldRule, Phrase, Refusal, Status,
    limits,
};
use crate::state::State;

/// Validates the predecessors of a new job, and blocks it.
pub(crate) fn block(state: &State, job: &mut Job, mut after: After) -> Result<(), Refusal> {
    at_most("number of jobs in `after`", after.jobs.len(), limits::PREDECESSORS_MAX)?;
    let all = state.flows.dependencies.len() + after.jobs.len();
    at_most("number of dependencies on unfinished jobs", all, limits::DEPENDENCIES_MAX)?;
    for predecessor in &mut after.jobs {
        let id = predecessor.job;
        match state.jobs.get(&id) {
            None if predecessor.conclusion.is_none() => return Err(Refusal::PredecessorEnded(id)),
            None => {}
            Some(other) if !may_wait_for(state, job, other) => {
                let problem = "a child job can wait only for other children of its parent";
                return Err(Refusal::BadPredecessor { job: id, problem: problem.to_owned() });
            }
            Some(_) => predecessor.conclusion = None,
        }
    }
    let flow = job.flow_mut();
    (flow.after, flow.is_blocked) = (Some(after), true);
    Ok(())
}

/// Checks that a child's predecessor cannot be waiting for its parent. A sibling's manual retry has no parent.
fn may_wait_for(state: &State, job: &Job, other: &Job) -> bool {
    let Some(parent) = job.extra().parent else { return true };
    other.extra().parent == Some(parent)
        || state.level.supports(Feature::LastingWork)
            && job.retry_from != job.id
            && other.extra().parent.is_none()
            && !other.is_blocked()
            && other.id != state.root_of(parent)
}

/// Releases or skips a blocked job if all its predecessors have finished. A job whose worker has been forgotten is
/// canceled, like those that were queued at the time.
pub(super) fn review(state: &mut State, events: &mut Events, id: JobId) {
    let Some(job) = state.jobs.get(&id) else { return };
    let Some(after) = job.after() else { return };
    let conclusions: Option<Vec<_>> = after.jobs.iter().map(|one| one.conclusion).collect();
    let Some(conclusions) = conclusions else { return };
    let Some(kind) = after.when.obstacle(&conclusions) else {
        let is_orphan = job.policy.pinned_to().is_some_and(|id| !state.workers.contains_key(&id));
        if is_orphan && !state.level.replays(OldRule::ReleasedOrphans) {
            return ending::end(state, events, id, Status::Cancel);
        }
        if let Some(ahead) = state.job_ahead_of(job) {
            state.resize(id, |job| job.flow_mut().after = Some(After::end_of(ahead)));
            state.flows.dependencies.insert((ahead, id));
            return;
        }
        return release(state, events, id);
    };
    let decisive =
        if kind == EndKind::UpstreamFailed { Conclusion::Failed } else { Conclusion::Skipped };
    let cause = after.jobs.iter().find(|one| one.conclusion == Some(decisive));
    let cause = cause.map(|one| Phrase::job(one.job));
    ending::skip(state, events, id, skip_reason(kind, cause));
}
