//! Gives a job the current defaults of its action, for each option that its submission or schedule has left unset.
//!
//! When the defaults change, a sweep over all jobs updates those that are waiting, a few in each entry. A job that was
//! running then, or that the sweep has yet to reach, is updated when it is retried or about to be claimed.

use crate::change::{hold, offer};
use crate::record::{
    ActionName, Answer, Command, DeclaredChange, DefaultedFields, Events, Feature, Job, JobId,
    JobOptions, JobSpec, Refusal, Reply, limits,
};
use crate::state::State;

const LOWEST_ID: JobId = JobId::from_bytes([0; 16]);

/// Returns the actions whose defaults the command can change, with those that they have now.
pub(crate) fn named_by(state: &State, command: &Command) -> Vec<(ActionName, Option<JobOptions>)> {
    let with_defaults = |name: &ActionName| (name.clone(), of(state, name).cloned());
    let declared = |change: &DeclaredChange| {
        let DeclaredChange::PutAction { name, .. } = change else { return None };
        Some(with_defaults(name))
    };
    if !state.level.supports(Feature::LastingWork) {
        Vec::new()
    } else if let Command::Declare(new) = command {
        new.changes.iter().filter_map(declared).collect()
    } else if let Command::Register(new) = command {
        new.actions.keys().map(with_defaults).collect()
    } else if let Command::Offer(new) = command {
        new.actions.keys().map(with_defaults).collect()
    } else {
        Vec::new()
    }
}

/// Starts the sweep if the `previous` defaults of an action with jobs have changed, and continues it.
pub(crate) fn follow_changes(
    state: &mut State,
    events: &mut Events,
    previous: &[(ActionName, Option<JobOptions>)],
) {
    let mut with_jobs = previous.iter().filter(|(name, _)| state.index.has_jobs_of(name));
    if with_jobs.any(|(name, defaults)| of(state, name) != defaults.as_ref()) {
        state.refresh_from = Some(LOWEST_ID);
    }
    let Some(from) = state.refresh_from else { return };
    let max = limits::REFRESHED_PER_ENTRY_MAX;
    let mut ids: Vec<_> = state.jobs.range(from..).map(|(id, _)| *id).take(max + 1).collect();
    state.refresh_from = if ids.len() > max { ids.pop() } else { None };
    for id in ids {
        refresh(state, events, id);
    }
}

/// Updates a job that is waiting, or a fan-out, whose items copy it. Returns whether it needs another capacity now.
pub(crate) fn refresh(state: &mut State, events: &mut Events, id: JobId) -> bool {
    let job = state.jobs.get(&id).filter(|job| job.is_unstarted() || job.fan_out().is_some());
    let Some((job, new)) = job.and_then(|job| Some((job, Current::if_changed(state, job)?))) else {
        return false;
    };
    if new.spec.capacity_map == job.spec.capacity_map {
        state.change(id, |job| new.apply_to(job));
        return false;
    }
    state.requeue(id, |job| new.apply_to(job));
    hold::wake_workers(events);
    true
}

/// Updates a retry that is about to be inserted.
pub(crate) fn inherit(state: &State, retry: &mut Job, failed: &Job) {
    if state.level.supports(Feature::LastingWork) {
        retry.defaulted = failed.defaulted;
    }
    if let Some(new) = Current::if_changed(state, retry) {
        new.apply_to(retry);
    }
}

/// Lets further options of a job follow the defaults. A retry from before [`Feature::LastingWork`] does not say which of
/// its options were defaults, so the leader reads that from its first try in history.
pub(crate) fn follow(
    state: &mut State,
    events: &mut Events,
    id: JobId,
    fields: DefaultedFields,
) -> Answer {
    let job = state.change(id, |job| {
        job.defaulted = job.defaulted.with(fields.iter().filter(|it| job.has(*it)).collect());
    });
    job.ok_or(Refusal::NoSuchJob(id))?;
    refresh(state, events, id);
    Ok(Reply::Ok)
}

/// Starts to follow the defaults, when the feature level rises.
pub(crate) const fn start(state: &mut State) {
    state.refresh_from = Some(LOWEST_ID);
}

fn of<'a>(state: &'a State, action: &str) -> Option<&'a JobOptions> {
    state.offer(action).map(|offer| &offer.defaults)
}

/// The options that a job would get if it were submitted now.
struct Current {
    /// Without parameters.
    spec: JobSpec,
    retries: u32,
    defaulted: DefaultedFields,
}

impl Current {
    fn if_changed(state: &State, job: &Job) -> Option<Self> {
        let is_step_without_action = job.approval().is_some() || job.day_wait().is_some();
        if !state.level.supports(Feature::LastingWork) || is_step_without_action {
            return None;
        }
        // The defaults of a workflow mean something else than those of a command.
        let offer = state.offer(&job.spec.action)?;
        if offer.workflow.is_some() != job.workflow_run().is_some() {
            return None;
        }
        let (mut spec, retries) = job.own_options().into_spec(job.spec.action.clone(), None);
        let (retries, defaulted) = offer::complete_options(state, &mut spec, retries);
        let retries = retries.max(job.retries_total - job.retries_left);
        let is_same = spec.options(Some(retries)) == job.spec.options(Some(job.retries_total));
        (!is_same).then_some(Self { spec, retries, defaulted })
    }

    fn apply_to(self, job: &mut Job) {
        job.spec = JobSpec { parameters: job.spec.parameters.take(), ..self.spec };
        job.retries_left = self.retries - (job.retries_total - job.retries_left);
        (job.retries_total, job.defaulted) = (self.retries, self.defaulted);
    }
}
