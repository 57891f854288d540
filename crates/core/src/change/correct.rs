//! Changes the parameters or the time of a waiting job. It keeps its id, so its callers and dependants keep waiting for it.

use std::sync::Arc;

use crate::change::{new_job, offer};
use crate::record::bounds::{parameters_within_limits, truncated};
use crate::record::{
    Answer, Event, Events, Feature, Job, JobId, JobSpec, Names, Parameters, Quota, Refusal, Reply,
    Timestamp, limits,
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
        return Err(keeps_parameters(job));
    }
    let new = corrected(state, job, parameters)?;
    let job = requeue(state, events, id, |job| {
        (job.spec, job.from_config) = new;
        job.extra_mut().snoozed_until = None;
    });
    job.map(Reply::Submitted).ok_or(Refusal::NoSuchJob(id))
}

/// Handles [`crate::Command::Update`]. A marker among the recent ids remembers its key.
pub(crate) fn update_once(
    state: &mut State,
    events: &mut Events,
    id: JobId,
    parameters: Option<Parameters>,
    at: Option<Timestamp>,
    replaces: Option<u64>,
    key: Option<JobId>,
) -> Answer {
    let job = state.jobs.get(&id).ok_or(Refusal::NoSuchJob(id))?;
    if key.is_some_and(|key| state.was_updated_by(id, key)) {
        return Ok(Reply::Submitted(Arc::clone(job)));
    }
    if replaces.is_some_and(|read| read != job.parameters_fingerprint()) {
        return Err(Refusal::AlreadyHandled(id));
    }
    // Bringing a delayed job forward says nothing about the service that has asked its key to wait.
    let is_delayed = !job.has_begun() && job.claimable_at() > state.now;
    let reply = update(state, events, id, parameters, at)?;
    if !is_delayed && at.is_some_and(|at| at <= state.now) {
        state.hold_keys(id, None);
    }
    if let Some(key) = key {
        state.recent.push(state.sequence, key_marker(id, key));
    }
    Ok(reply)
}

impl State {
    /// Checks whether a recent [`crate::Command::Update`] of a job had this key.
    pub fn was_updated_by(&self, job: JobId, key: JobId) -> bool {
        self.recent.contains(key_marker(job, key))
    }
}

fn key_marker(job: JobId, key: JobId) -> JobId {
    job.derive(Timestamp::ZERO, &format!("updated by {key}"))
}

/// Changes a waiting job. One that has started counts as missing, like one that has finished.
fn update(
    state: &mut State,
    events: &mut Events,
    id: JobId,
    parameters: Option<Parameters>,
    at: Option<Timestamp>,
) -> Answer {
    let job = state.jobs.get(&id).filter(|job| job.can_move()).ok_or(Refusal::NoSuchJob(id))?;
    if parameters.is_some() && !job.has_own_parameters() {
        return Err(keeps_parameters(job));
    }
    let at = at.map(|at| at.max(state.now));
    if let Some((expires_at, due_at)) = job.policy.expires_at.zip(at)
        && expires_at <= due_at
    {
        return Err(Refusal::ExpiresTooEarly { job: id, expires_at, due_at });
    }
    let mut new = Job::clone(job);
    if let Some(parameters) = parameters {
        (new.spec, new.from_config) = corrected(state, job, parameters)?;
    }
    if let Some(at) = at {
        move_to(state, &mut new, at);
    }
    let job = requeue(state, events, id, |job| *job = new);
    job.map(Reply::Submitted).ok_or(Refusal::NoSuchJob(id))
}

/// Moves a job whose unique key was submitted again for `at`, if that is earlier. Returns the job if it has moved.
pub(crate) fn bring_forward(
    state: &mut State,
    events: &mut Events,
    id: JobId,
    at: Timestamp,
) -> Option<Arc<Job>> {
    let is_later = state.jobs.get(&id)?.claimable_at() > at.max(state.now);
    if is_later && state.level.supports(Feature::LastingWork) {
        update(state, events, id, None, Some(at)).ok()?;
        return state.jobs.get(&id).cloned();
    }
    None
}

/// Makes a job due at `at`. It keeps the time that it runs for, which its parameters and steps may have already.
pub(crate) fn move_to(state: &State, job: &mut Job, at: Timestamp) {
    let at = at.max(state.now);
    // A job that is due keeps its place in the queue.
    if at == job.claimable_at().max(state.now) {
        return;
    }
    job.extra_mut().scheduled = Some(job.scheduled_time());
    (job.last_updated, job.extra_mut().is_moved) = (state.now, true);
    let is_tick = job.extra().cron.is_some() && job.retry_from == job.id;
    if is_tick || job.extra().attempt_count > 0 {
        job.extra_mut().snoozed_until = Some(at);
    } else {
        job.scheduled_at = at;
        new_job::set_alarms(state, job);
    }
}

pub(crate) fn requeue(
    state: &mut State,
    events: &mut Events,
    id: JobId,
    change: impl FnOnce(&mut Job),
) -> Option<Arc<Job>> {
    let (job, is_due) = state.requeue(id, change)?;
    events.push(Event::Requeued(Arc::clone(&job)));
    events.extend(is_due.then(|| Event::Due(Arc::clone(&job))));
    Some(job)
}

/// Validates new parameters. Returns the job's spec with them, and its [`Job::from_config`].
fn corrected(
    state: &State,
    job: &Job,
    mut parameters: Parameters,
) -> Result<(JobSpec, Names), Refusal> {
    let values = state.value_rules(&job.spec.action);
    parameters.record_version(values.version);
    parameters_within_limits(Some(&parameters), values)?;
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
    Ok((spec, from_config))
}

fn keeps_parameters(job: &Job) -> Refusal {
    let problem = format!("job {} is not waiting for a worker, so it keeps its parameters", job.id);
    Refusal::BadRun { action: truncated(&job.spec.action), problem }
}
