//! Cancels, deletes, retries or dismisses several jobs in one entry.

use crate::change::expansion::Expansion;
use crate::change::{cancel, failures, submit};
use crate::record::bounds::{at_most, count};
use crate::record::{Answer, Bulk, Events, JobId, NewJob, OldRule, Refusal, Reply, limits};
use crate::state::State;

/// Applies the single-job command to each job in order.
pub(crate) fn apply(state: &mut State, events: &mut Events, bulk: Bulk) -> Answer {
    at_most("number of jobs at once", bulk.len(), limits::BULK_MAX)?;
    let answers: Vec<Result<JobId, Refusal>> = match bulk {
        Bulk::Cancel(jobs) => {
            jobs.into_iter().map(|job| cancel::cancel(state, events, job).map(|_| job)).collect()
        }
        Bulk::Delete(jobs) => jobs
            .into_iter()
            .map(|job| {
                cancel::delete(state, events, job);
                Ok(job)
            })
            .collect(),
        Bulk::Dismiss(jobs) => {
            jobs.into_iter().map(|job| failures::dismiss(state, events, job)).collect()
        }
        Bulk::Retry(jobs) => {
            let mut earlier = Retried { last_job: state.last_job, size: Expansion::default() };
            jobs.into_iter().map(|new| retry(state, events, new, &mut earlier)).collect()
        }
    };
    Ok(Reply::Bulk(answers))
}

/// The progress of a bulk retry.
struct Retried {
    /// The number of the last job from before the command.
    last_job: u64,
    /// The parameters of the steps that it has created.
    size: Expansion,
}

/// Submits one retry, unless the earlier ones of the command have created too much.
fn retry(
    state: &mut State,
    events: &mut Events,
    new: NewJob,
    earlier: &mut Retried,
) -> Result<JobId, Refusal> {
    if !state.level.replays(OldRule::UnboundedWorkflows) {
        let what = "number of jobs and steps that are retried at once";
        at_most(what, state.last_job - earlier.last_job, count(limits::BULK_CREATED_MAX))?;
        submit::fits_one_entry(earlier.size)?;
    }
    let (id, action) = (new.id, new.spec.action.clone());
    let reply = submit::submit(state, events, new)?;
    earlier.size = earlier.size + Expansion::of_run(state, &action);
    Ok(if let Reply::Submitted(job) = reply { job.id } else { id })
}
