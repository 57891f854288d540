//! What workers say of their actions: taken in, and used where a submission says nothing.
//!
//! Names, rules, defaults and backoff are in the log, so that every replica refuses, explains and fills in
//! alike. An offer has no command line: that stays in the worker's file. Only the commands of declared actions are in
//! the log (see `declare`).

use std::collections::BTreeSet;

use crate::change::{action_config, lease};
use crate::record::bounds::{kept_profile, refused_within_limits};
use crate::record::{
    ActionOffer, AllLeftOut, Answer, BUILT_IN_ACTIONS, Defaults, Events, JobSpec, LeftOut, Level,
    Mismatch, Offer, Parameters, Refusal, Reply, can_be_told, offers_within_limits,
};
use crate::state::State;

/// A worker says anew what it has and offers. Its runs go on as they began.
pub(crate) fn offer(state: &mut State, events: &mut Events, new: Offer) -> Answer {
    if new.number <= state.live_worker(new.worker, new.epoch)?.offer_number {
        return Ok(Reply::Ok);
    }
    offers_within_limits(&new.actions, &new.capacity)?;
    new.declared.as_ref().map_or(Ok(()), refused_within_limits)?;
    let profile = new.profile.map(kept_profile).transpose()?;
    let id = new.worker;
    state.relist_worker(id, |worker| {
        worker.actions = new.actions.into();
        worker.declared = new.declared;
        worker.offer_number = new.number;
        worker.capacity_declared = new.capacity;
        worker.profile = profile;
    });
    lease::announce(state, events, id);
    Ok(Reply::Ok)
}

/// What a job has been given beside what its submitter wrote.
#[derive(Debug, Default)]
pub(crate) struct Given {
    /// The names of parameters.
    pub(crate) parameters: BTreeSet<String>,
    /// What was left out otherwise.
    pub(crate) left_out: AllLeftOut,
}

/// Gives a job what it does not say itself: the parameters of its action's config, and what its
/// action has for such jobs. Says how many retries it has, and what it was given.
pub(crate) fn complete(
    state: &State,
    spec: &mut JobSpec,
    mut retries: Option<u32>,
) -> (u32, Given) {
    let parameters = action_config::complete(state, spec);
    let mut given = Given { parameters, left_out: AllLeftOut::default() };
    // A retained notifier creates jobs of a removed action, and they need its retries and deadline.
    let removed = || {
        let action = state.declared.of_jobs(&spec.action).map(|action| &action.offer);
        action.filter(|_| state.retained.sends_with(&spec.action))
    };
    if let Some(offer) = state.offer(&spec.action).or_else(removed) {
        default_parameters(offer, spec, &mut given.parameters);
        let Defaults { deadline, stop_timeout, capacity_map, retries: default } = &offer.defaults;
        let default = (*default > 0).then_some(default);
        let left_out = &mut given.left_out;
        fill(&mut spec.deadline, deadline.as_ref(), LeftOut::Deadline, left_out);
        fill(&mut spec.stop_timeout, stop_timeout.as_ref(), LeftOut::StopTimeout, left_out);
        fill(&mut spec.capacity_map, capacity_map.as_ref(), LeftOut::CapacityMap, left_out);
        fill(&mut retries, default, LeftOut::Retries, left_out);
    }
    (retries.unwrap_or(0), given)
}

/// Whether the parameters of a job are as its action declares them.
pub(crate) fn is_as_declared(state: &State, spec: &JobSpec) -> Result<(), Refusal> {
    let Some(offer) = state.offer(&spec.action) else { return Ok(()) };
    let none = Parameters::new();
    let parameters = spec.parameters.as_ref().unwrap_or(&none);
    offer.declarations.check(parameters).map_err(|mismatch| refused(&spec.action, mismatch))
}

/// Refuses parameters with which a job of `action` could never start. The built-in actions are no
/// processes; and what the first release accepts is accepted for as long as there may be replicas of it.
pub(crate) fn is_for_a_process(
    state: &State,
    action: &str,
    parameters: Option<&Parameters>,
) -> Result<(), Refusal> {
    let Some(parameters) = parameters else { return Ok(()) };
    if state.level() < Level::SECOND || BUILT_IN_ACTIONS.contains(&action) {
        return Ok(());
    }
    can_be_told(parameters).map_err(|mismatch| refused(action, mismatch))
}

fn refused(action: &str, Mismatch { parameter, problem }: Mismatch) -> Refusal {
    Refusal::BadParameter { action: action.to_owned(), parameter, problem }
}

fn default_parameters(offer: &ActionOffer, spec: &mut JobSpec, given: &mut BTreeSet<String>) {
    for (name, declared) in &offer.declarations.parameters {
        let Some(default) = &declared.default else { continue };
        if spec.parameters.as_ref().is_none_or(|own| !own.contains_key(name)) {
            given.insert(name.clone());
            spec.parameters.get_or_insert_default().insert(name.clone(), default.clone());
        }
    }
}

fn fill<T: Clone>(
    own: &mut Option<T>,
    default: Option<&T>,
    what: LeftOut,
    left_out: &mut AllLeftOut,
) {
    if own.is_none() && default.is_some() {
        *own = default.cloned();
        left_out.insert(what);
    }
}
