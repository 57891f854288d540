//! Stores the actions that workers offer, and applies their defaults to submissions.
//!
//! Names, parameter rules, defaults and backoff are in the log, so that every replica validates and completes a
//! job in the same way. An offer has no command line, which stays in the worker's configuration. Only declared
//! actions have their commands in the log (see `declare`).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::record::bounds::{refused_within_limits, truncate_profile, truncated};
use crate::record::{
    ActionOffer, Answer, BUILT_IN_ACTIONS, DefaultedField, DefaultedFields, Events, Feature,
    JobOptions, JobSpec, Mismatch, Offer, OldRule, Parameters, Refusal, Reply, SENDER_PREFIX,
    offers_within_limits, unpassable_parameter,
};
use crate::state::State;

/// Replaces a worker's capacity and offered actions. Running jobs are not affected.
pub(crate) fn offer(state: &mut State, events: &mut Events, new: Offer) -> Answer {
    if new.number <= state.live_worker(new.worker, new.epoch)?.offer_number {
        return Ok(Reply::Ok);
    }
    offers_within_limits(state.level, &new.actions, &new.capacity)?;
    new.declared.as_ref().map_or(Ok(()), refused_within_limits)?;
    let profile = new.profile.map(truncate_profile).transpose()?;
    let (id, mut offered) = (new.worker, Arc::default());
    state.relist_worker(id, |worker| {
        offered = std::mem::replace(&mut worker.actions, new.actions.into());
        worker.declared = new.declared;
        worker.offer_number = new.number;
        worker.capacity_declared = new.capacity;
        worker.profile = profile;
    });
    state.announce(events, id);
    state.wake_dedicated(events, &offered);
    Ok(Reply::Ok)
}

/// The values that a job received from defaults and not from its submitter.
#[derive(Debug, Default)]
pub(crate) struct AppliedDefaults {
    /// The names of the defaulted parameters.
    pub(crate) parameters: BTreeSet<String>,
    /// The other defaulted fields.
    pub(crate) defaulted: DefaultedFields,
}

/// Fills in the action config's parameters and the action's defaults. Returns the number of retries and what
/// was defaulted.
pub(crate) fn complete(
    state: &State,
    spec: &mut JobSpec,
    retries: Option<u32>,
) -> (u32, AppliedDefaults) {
    let mut parameters = BTreeSet::new();
    add_missing(spec, configured_parameters(state, &spec.action), &mut parameters);
    if let Some(offer) = offer_for_jobs(state, &spec.action) {
        add_missing(spec, default_parameters(offer), &mut parameters);
    }
    let (retries, defaulted) = complete_options(state, spec, retries);
    (retries, AppliedDefaults { parameters, defaulted })
}

/// Like [`complete`], without the parameters.
pub(crate) fn complete_options(
    state: &State,
    spec: &mut JobSpec,
    mut retries: Option<u32>,
) -> (u32, DefaultedFields) {
    let mut all = DefaultedFields::default();
    // Zero is also a number that a submitter can choose, so the job could not tell later.
    if retries.is_none() && state.level.supports(Feature::LastingWork) {
        all.insert(DefaultedField::Retries);
    }
    if let Some(offer) = offer_for_jobs(state, &spec.action) {
        let JobOptions { deadline, stop_timeout, capacity_map, retries: default } = &offer.defaults;
        fill(&mut spec.deadline, deadline.as_ref(), DefaultedField::Deadline, &mut all);
        fill(&mut spec.stop_timeout, stop_timeout.as_ref(), DefaultedField::StopTimeout, &mut all);
        fill(&mut spec.capacity_map, capacity_map.as_ref(), DefaultedField::CapacityMap, &mut all);
        fill(&mut retries, default.as_ref(), DefaultedField::Retries, &mut all);
    }
    (retries.unwrap_or(0), all)
}

/// A retained notifier creates jobs of a removed action, and they need its retries and deadline.
fn offer_for_jobs<'a>(state: &'a State, action: &str) -> Option<&'a ActionOffer> {
    let removed = || state.declared.for_jobs(action).filter(|_| state.retained.sends_with(action));
    state.offer(action).or_else(|| Some(&removed()?.offer))
}

/// Returns the parameters that a job of this action gets if it sets none.
pub(crate) fn defaults<'a>(
    state: &'a State,
    action: &'a str,
) -> impl Iterator<Item = (&'a str, &'a str)> {
    let config = state.action_configs.get(action).and_then(|config| config.parameters.as_ref());
    let declared = state.offer(action).into_iter().flat_map(default_parameters);
    let declared =
        declared.filter(move |(name, _)| config.is_none_or(|all| !all.contains_key(name)));
    config.into_iter().flatten().chain(declared)
}

impl State {
    /// Returns the parameters that a job of this action gets if it sets none, with their placeholders.
    pub fn default_parameters(&self, action: &str) -> BTreeMap<String, String> {
        defaults(self, action).map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
    }
}

fn configured_parameters<'a>(
    state: &'a State,
    action: &str,
) -> impl Iterator<Item = (&'a str, &'a str)> + use<'a> {
    state.action_configs.get(action).into_iter().flat_map(|config| &config.parameters).flatten()
}

fn default_parameters(offer: &ActionOffer) -> impl Iterator<Item = (&str, &str)> {
    let declared = offer.declarations.parameters.iter();
    declared.filter_map(|(name, declared)| Some((name.as_str(), declared.default.as_deref()?)))
}

/// Adds the defaults that `spec` does not set, and records their names in `given`.
fn add_missing<'a>(
    spec: &mut JobSpec,
    defaults: impl Iterator<Item = (&'a str, &'a str)>,
    given: &mut BTreeSet<String>,
) {
    let is_missing =
        |name: &str| spec.parameters.as_ref().is_none_or(|own| !own.contains_key(name));
    let missing: Vec<_> = defaults.filter(|(name, _)| is_missing(name)).collect();
    if !missing.is_empty() {
        given.extend(missing.iter().map(|(name, _)| (*name).to_owned()));
        spec.parameters.get_or_insert_default().add_new(&missing);
    }
}

/// Checks that the action is built in, declared, or offered by a live or dead worker.
pub(crate) fn action_is_known(state: &State, action: &str) -> Result<(), Refusal> {
    if BUILT_IN_ACTIONS.contains(&action) || state.offers(action) {
        Ok(())
    } else {
        Err(Refusal::NoSuchAction(truncated(action)))
    }
}

/// Checks that clients may create jobs of this action. Only the cluster creates jobs of a sender action, and
/// only a run creates those of a step's own command.
pub(crate) fn action_is_open(state: &State, action: &str) -> Result<(), Refusal> {
    if action.starts_with(SENDER_PREFIX) {
        return Err(Refusal::NoSuchAction(truncated(action)));
    }
    if let Some(workflow) = state.workflow_of_step(action) {
        let problem =
            format!("it is a step of the workflow \"{workflow}\"; use that action instead");
        return Err(Refusal::BadRun { action: action.to_owned(), problem });
    }
    action_is_known(state, action)
}

/// Validates a job's parameters against its action's declarations.
pub(crate) fn check_declared_parameters(state: &State, spec: &JobSpec) -> Result<(), Refusal> {
    let Some(offer) = state.offer(&spec.action) else { return Ok(()) };
    let none = Parameters::new();
    let parameters = spec.parameters.as_ref().unwrap_or(&none);
    offer
        .declarations
        .check(parameters, state.level)
        .map_err(|mismatch| to_refusal(&spec.action, mismatch))
}

/// Refuses parameters that cannot be passed as environment variables. Built-in actions are exempt because
/// they start no process.
pub(crate) fn check_process_parameters(
    state: &State,
    action: &str,
    parameters: Option<&Parameters>,
) -> Result<(), Refusal> {
    let Some(parameters) = parameters else { return Ok(()) };
    if state.level.replays(OldRule::UncheckedParameters) || BUILT_IN_ACTIONS.contains(&action) {
        return Ok(());
    }
    let invalid = unpassable_parameter(parameters, state.value_rules(action).is_large);
    invalid.map_or(Ok(()), |invalid| Err(to_refusal(action, invalid.into())))
}

fn to_refusal(action: &str, Mismatch { parameter, problem }: Mismatch) -> Refusal {
    Refusal::BadParameter { action: action.to_owned(), parameter, problem }
}

fn fill<T: Clone>(
    own: &mut Option<T>,
    default: Option<&T>,
    what: DefaultedField,
    defaulted: &mut DefaultedFields,
) {
    if own.is_none() && default.is_some() {
        *own = default.cloned();
        defaulted.insert(what);
    }
}
