//! Cancels, deletes or retries several jobs in one entry.

use crate::change::{cancel, submit};
use crate::record::bounds::{at_most, count};
use crate::record::{Answer, Bulk, Events, JobId, Level, NewJob, Refusal, Reply, limits};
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
        Bulk::Retry(jobs) => {
            let before = state.last_job;
            jobs.into_iter().map(|new| retry(state, events, new, before)).collect()
        }
    };
    Ok(Reply::Bulk(answers))
}

/// Submits one retry. `before` is the number of the last job from before the command.
fn retry(
    state: &mut State,
    events: &mut Events,
    new: NewJob,
    before: u64,
) -> Result<JobId, Refusal> {
    if state.level >= Level::SEVENTH {
        let what = "number of jobs and steps that are retried at once";
        at_most(what, state.last_job - before, count(limits::BULK_CREATED_MAX))?;
    }
    let id = new.id;
    let reply = submit::submit(state, events, new)?;
    Ok(if let Reply::Submitted(job) = reply { job.id } else { id })
}
