//! Decides whether a failed job is retried, and builds automatic and manual retries.

use crate::change::{defaults, new_job, offer};
use crate::record::{
    AttemptEnd, Events, Flow, Job, JobExtra, JobId, NewJob, OldRule, Policy, SENDER_EXIT_REFUSED,
    SENDER_PREFIX, Span, Start, Status, Timestamp,
};
use crate::state::State;

/// Returns the id for the retry of a failing job, or `None` if it will not be retried.
pub(crate) fn id_for(state: &State, failing: &Job) -> Option<JobId> {
    let is_due = failing.retries_left > 0 && failing.status != Status::CancelRequest;
    let has_worker = failing.policy.pinned_to().is_none_or(|id| state.workers.contains_key(&id));
    let end = failing.extra().attempts.last().and_then(|run| run.end.as_ref());
    let is_refused = !state.level.replays(OldRule::UnorderedNotifications)
        && failing.spec.action.starts_with(SENDER_PREFIX)
        && matches!(end, Some((_, AttemptEnd::Exited(SENDER_EXIT_REFUSED))));
    // A replica ends the retries of the failures that workers report, but it does not see this one.
    let is_over_quota =
        end.is_some_and(|(_, end)| end.is_loss()) && state.lacks_storage(&failing.spec.action);
    (is_due && has_worker && !is_refused && !is_over_quota)
        .then(|| new_job::free_id(state, failing.id, state.now, "retry".to_owned()))
}

/// Creates the retry of a failed job, due after its backoff. It keeps the failed job's parameters, and the
/// options that its submitter has set. The failed job has finished, so its unique key is free.
pub(crate) fn create(state: &mut State, events: &mut Events, failed: &Job, id: JobId) {
    let retry_chain =
        (!state.level.replays(OldRule::UnchainedRetries)).then(|| failed.chain_for_retry());
    let mut spec = failed.spec.clone();
    if !state.level.replays(OldRule::UnorderedNotifications)
        && spec.action.starts_with(SENDER_PREFIX)
        && let (Some(parameters), Some(run)) =
            (&mut spec.parameters, failed.extra().attempts.last())
    {
        parameters.insert(State::FAILED_ON.to_owned(), run.worker.to_string());
    }
    let (policy, given) = (failed.policy.clone(), offer::AppliedDefaults::default());
    let mut job = new_job::waiting_job(state, id, spec, policy, failed.retries_total, given);
    job.retry_from = failed.id;
    job.submitter.clone_from(&failed.submitter);
    job.scheduled_at = state.now.plus(backoff_of(failed));
    job.retries_left = failed.retries_left - 1;
    job.extra = JobExtra {
        retry_chain,
        parent: failed.extra().parent,
        last_error: failed.extra().last_error.clone(),
        submitted_by: failed.extra().submitted_by,
        trace: failed.extra().trace.clone(),
        cron: failed.extra().cron,
        debounce: failed.extra().debounce.clone(),
        scheduled: new_job::inherited_time(state, failed),
        ..JobExtra::default()
    }
    .into();
    if let Some(flow) = failed.extra().flow.as_ref().filter(|flow| flow.step.is_some()) {
        let (step, inputs) = (flow.step.clone(), flow.inputs.clone());
        *job.flow_mut() = Flow { step, inputs, uses_reserve: flow.uses_reserve, ..Flow::default() };
    }
    defaults::inherit(state, &mut job, failed);
    new_job::set_alarms(state, &mut job);
    state.insert(events, job);
}

/// Returns the delay before this job's retry.
pub(crate) fn backoff_of(failed: &Job) -> Span {
    let backoff = failed.extra().attempts.last().map_or_default(|run| run.traits.backoff);
    backoff.wait(failed.retries_total.saturating_sub(failed.retries_left), failed.id)
}

impl State {
    /// Builds the submission that reruns a job at `now`, with its full number of retries.
    pub fn retry_of(&self, job: &Job, id: JobId, id_sequence: u64, now: Timestamp) -> NewJob {
        let expires_at =
            job.policy.expires_at.filter(|at| *at > now && job.tick_expires_at().is_none());
        NewJob {
            retries: self.retry_options(job).retries,
            policy: Policy { expires_at, ..job.policy.clone() },
            retry_from: Some(job.id),
            // Rerunning a successful job starts a new chain of attempts.
            retry_chain: (job.status != Status::Done).then(|| job.chain_for_retry()),
            origin: Some(Box::new(job.origin())),
            start: job.only_step().map(|step| Box::new(Start::Only(step.to_owned()))),
            ..NewJob::new(id, id_sequence, self.retry_spec(job))
        }
    }
}
