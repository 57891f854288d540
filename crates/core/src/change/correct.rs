//! Replaces the parameters of a queued job. It keeps its id, so its callers and dependants keep waiting for it.

use std::sync::Arc;

use crate::change::offer;
use crate::record::bounds::{parameters_within_limits, truncated};
use crate::record::{
    Answer, Event, Events, JobId, JobSpec, Parameters, Quota, Refusal, Reply, limits,
};
use crate::state::State;

pub(crate) fn correct(
    state: &mut State,
    events: &mut Events,
    id: JobId,
    parameters: Parameters,
) -> Answer {
    let job = state.jobs.get(&id).ok_or(Refusal::NoSuchJob(id))?;
    if !job.can_be_corrected() {
        let problem = format!("job {id} is not waiting for a worker, so it keeps its parameters");
        return Err(Refusal::BadRun { action: truncated(&job.spec.action), problem });
    }
    parameters_within_limits(Some(&parameters))?;
    let before = job.spec.parameters.clone().unwrap_or_default();
    let growth = parameters.memory_bytes().saturating_sub(before.memory_bytes());
    state.check_quota(&job.spec.action, Quota::ParameterBytes, growth)?;
    if growth > 0 && state.shared_parameter_bytes() + growth > limits::LIVE_PARAMETER_BYTES_MAX {
        return Err(Refusal::QueueTooLarge { limit: limits::LIVE_PARAMETER_BYTES_MAX });
    }
    let defaults = job.from_config.iter().filter(|name| before.get(name) == parameters.get(name));
    let from_config = defaults.map(str::to_owned).collect();
    let spec = JobSpec { parameters: Some(parameters), ..job.spec.clone() };
    offer::check_declared_parameters(state, &spec)?;
    offer::check_process_parameters(state, &spec.action, spec.parameters.as_ref())?;
    // The queue knows a job by its parameters and its time.
    let old = Arc::clone(job);
    state.dequeue(&old);
    let job = state.resize(id, |job| {
        (job.spec, job.from_config) = (spec, from_config);
        job.extra_mut().snoozed_until = None;
    });
    let job = job.ok_or(Refusal::NoSuchJob(id))?;
    events.push(Event::Requeued(Arc::clone(&job)));
    if state.enqueue(&job) {
        events.push(Event::Due(Arc::clone(&job)));
    }
    Ok(Reply::Submitted(job))
}
