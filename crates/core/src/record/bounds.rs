//! Validates input from clients and workers against the size limits.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::record::{
    ActionName, ActionOffer, Alerts, Calendar, CapacityMap, DISCONNECT_TIMEOUT_MAX, DeclaredAction,
    DeclaredOffer, Feature, JobResult, JobSpec, Level, Parameters, PerKey, Profile, Refusal, Rule,
    SeriesPlace, TEAM_MEMBERS_MAX, Trigger, ValueRules, check_labels, limits,
};

pub(crate) fn at_most<N: Ord + TryInto<u64>>(
    what: &'static str,
    got: N,
    limit: N,
) -> Result<(), Refusal> {
    if got <= limit {
        return Ok(());
    }
    let [got, limit] = [got, limit].map(|number| number.try_into().unwrap_or(u64::MAX));
    Err(Refusal::OverLimit { what: what.into(), got, limit })
}

pub(crate) fn count(n: usize) -> u64 {
    u64::try_from(n).unwrap_or(u64::MAX)
}

/// Truncates client text for use in a refusal.
pub(crate) fn truncated(text: &str) -> String {
    text.chars().take(limits::NAME_BYTES_MAX).collect()
}

/// Checks the size of a job spec and its retry count. The action name is not checked.
pub(crate) fn run_within_limits(
    level: Level,
    spec: &JobSpec,
    retries: u32,
    values: ValueRules,
) -> Result<(), Refusal> {
    at_most("retries", retries, limits::RETRIES_MAX)?;
    parameters_within_limits(spec.parameters.as_ref(), values)?;
    for (what, timeout) in [
        ("length of the deadline string", &spec.deadline),
        ("length of the stop timeout string", &spec.stop_timeout),
    ] {
        let bytes = timeout.as_ref().map_or(0, |timeout| timeout.text().len());
        at_most(what, bytes, limits::TIMEOUT_BYTES_MAX)?;
    }
    spec.capacity_map.as_ref().map_or(Ok(()), |map| capacity_within_limits(level, map))
}

pub(crate) fn parameters_within_limits(
    parameters: Option<&Parameters>,
    values: ValueRules,
) -> Result<(), Refusal> {
    let Some(parameters) = parameters else { return Ok(()) };
    at_most("number of parameters", parameters.len(), limits::PARAMETERS_MAX)?;
    at_most("bytes of parameters", parameters.bytes(), count(values.parameter_bytes_max()))?;
    parameters.encodings().try_for_each(|(_, text)| encoding_within_limits(text))?;
    let longest = parameters.keys().map(str::len).max().unwrap_or(0);
    at_most("length of a parameter name", longest, limits::NAME_BYTES_MAX)
}

pub(crate) fn encoding_within_limits(text: &str) -> Result<(), Refusal> {
    at_most("bytes of an encoding", text.len(), limits::ENCODING_BYTES_MAX)
}

/// Checks the size of a job's parameters after defaults are added. Each source was already checked
/// separately.
pub(crate) fn completed_within_limits(
    parameters: Option<&Parameters>,
    values: ValueRules,
) -> Result<(), Refusal> {
    let Some(parameters) = parameters else { return Ok(()) };
    let what = "parameters, including those from the action and its action config";
    at_most(what, parameters.len(), limits::PARAMETERS_MAX)?;
    let what = "bytes of parameters, including those from the action and its action config";
    at_most(what, parameters.bytes(), count(values.parameter_bytes_max()))
}

pub(crate) fn capacity_within_limits(level: Level, map: &CapacityMap) -> Result<(), Refusal> {
    at_most("entries in the capacity map", map.len(), limits::CAPACITY_NAMES_MAX)?;
    let most = if level.supports(Feature::LargeValues) {
        limits::CAPACITY_AMOUNT_MAX
    } else {
        limits::SMALL_CAPACITY_AMOUNT_MAX
    };
    for (name, amount) in map.iter() {
        at_most("length of a capacity name", name.len(), limits::NAME_BYTES_MAX)?;
        at_most("amount of a capacity", amount, most)?;
    }
    Ok(())
}

/// Checks the size of a worker's actions and capacity.
///
/// # Errors
/// Returns [`Refusal::OverLimit`] for the first limit that is exceeded.
pub fn offers_within_limits(
    level: Level,
    actions: &BTreeMap<ActionName, ActionOffer>,
    capacity: &CapacityMap,
) -> Result<(), Refusal> {
    at_most("number of actions", actions.len(), limits::ACTIONS_PER_WORKER_MAX)?;
    let longest = actions.keys().map(|name| name.len()).max().unwrap_or(0);
    at_most("length of an action name", longest, limits::NAME_BYTES_MAX)?;
    let bytes = actions.iter().map(|(name, offer)| name.len() + bytes_of(offer)).sum();
    at_most("bytes of actions", bytes, limits::OFFERS_BYTES_MAX)?;
    actions.values().try_for_each(|offer| offer_within_limits(level, offer))?;
    capacity_within_limits(level, capacity)
}

/// Validates a profile's labels, and truncates its version, warnings and reserves.
pub(crate) fn truncate_profile(mut profile: Arc<Profile>) -> Result<Arc<Profile>, Refusal> {
    check_labels(&profile.labels).map_err(Refusal::BadLabels)?;
    let bytes = profile.unable.iter().map(|(name, reason)| name.len() + reason.len()).sum();
    at_most("bytes of refused actions", bytes, limits::REFUSED_ACTIONS_BYTES_MAX)?;
    let cut = |text: &mut String, most| {
        text.truncate(text.floor_char_boundary(most));
        text.shrink_to_fit();
    };
    let Profile { version, warnings, reserves, .. } = Arc::make_mut(&mut profile);
    reserves.retain(|it| it.team.len().max(it.reserve.len()) <= limits::NAME_BYTES_MAX);
    reserves.truncate(limits::RESERVE_USES_MAX);
    reserves.shrink_to_fit();
    cut(version, limits::NAME_BYTES_MAX);
    warnings.truncate(limits::WARNINGS_MAX);
    warnings.shrink_to_fit();
    for warning in warnings {
        cut(warning, limits::WARNING_BYTES_MAX);
    }
    Ok(profile)
}

pub(crate) fn result_within_limits(result: &JobResult, inline_max: usize) -> Result<(), Refusal> {
    let (what, most) = match result {
        JobResult::Inline(_) => ("bytes of the result", inline_max),
        JobResult::Reference { .. } => {
            ("length of the result location", limits::RESULT_LOCATION_BYTES_MAX)
        }
    };
    at_most(what, result.text_bytes(), most)
}

pub(crate) fn declared_within_limits(level: Level, action: &DeclaredAction) -> Result<(), Refusal> {
    at_most("length of an action name", action.name.len(), limits::NAME_BYTES_MAX)?;
    let bytes = action.definition.len();
    at_most("bytes of a definition", bytes, limits::DEFINITION_BYTES_MAX)?;
    let bytes = bytes_of(&action.offer);
    at_most("bytes of an action", bytes, limits::OFFERS_BYTES_MAX)?;
    offer_within_limits(level, &action.offer)
}

pub(crate) fn calendar_within_limits(calendar: &Calendar) -> Result<(), Refusal> {
    at_most("length of a calendar name", calendar.name.len(), limits::NAME_BYTES_MAX)?;
    let days = calendar.days.len();
    at_most("number of days in a calendar", days, limits::CALENDAR_DAYS_MAX)
}

pub(crate) fn rule_within_limits(rule: &Rule) -> Result<(), Refusal> {
    let longest = rule.names().into_iter().map(str::len).max().unwrap_or(0);
    at_most("length of a name in a rule", longest, limits::NAME_BYTES_MAX)?;
    match rule {
        Rule::Notifier(_, notifier) => {
            let (bytes, most) = (notifier.parameters.bytes(), limits::NOTIFIER_PARAMETER_BYTES_MAX);
            at_most("bytes of notifier parameters", bytes, most)?;
            parameters_within_limits(Some(&notifier.parameters), ValueRules::default())
        }
        Rule::Pool(_, _, per_key) => per_key.as_ref().map_or(Ok(()), key_within_limits),
        Rule::Exclusive(_) | Rule::Shared(_) | Rule::RenamedFrom(..) | Rule::Owner(..) => Ok(()),
        Rule::Team(_, team) => {
            let most = team.users.len().max(team.groups.len());
            at_most("number of users or groups of a team", most, TEAM_MEMBERS_MAX)
        }
        Rule::Cluster(alerts) => {
            let url = alerts.heartbeat.as_ref().map_or(0, String::len);
            at_most("heartbeat URL", url, limits::HEARTBEAT_URL_BYTES_MAX)?;
            let names = alerts.notify.len();
            at_most("number of notifiers in `notify`", names, limits::NOTIFY_NAMES_MAX)
        }
        Rule::Default(_, notify) | Rule::Alerts(_, Alerts { notify, .. }) => {
            let most = notify.values().map(BTreeSet::len).max().unwrap_or(0);
            at_most("number of notifiers in `notify`", most, limits::NOTIFY_NAMES_MAX)
        }
        Rule::Limits(_, all) => {
            at_most("number of limits in `uses`", all.uses.len(), limits::USES_MAX)?;
            at_most("prefetch", all.prefetch.map_or(1, u32::from), SeriesPlace::JOBS_MAX)?;
            all.per_key.as_ref().map_or(Ok(()), key_within_limits)
        }
    }
}

fn key_within_limits(per_key: &PerKey) -> Result<(), Refusal> {
    at_most("number of parts in a key", per_key.key.len(), limits::KEY_PARTS_MAX)?;
    let most = if per_key.is_ordered { 1 } else { limits::RUNNING_PER_KEY_MAX };
    at_most("max_running_per_key", per_key.max_running.get(), most)
}

/// Checks the size of a worker's list of refused actions.
pub(crate) fn refused_within_limits(declared: &DeclaredOffer) -> Result<(), Refusal> {
    let entries = declared.refused.iter().chain(declared.missing_secrets.iter());
    let bytes = entries.map(|(name, text)| name.len() + text.len()).sum::<usize>()
        + declared.signatures.iter().map(|(name, it)| name.len() + it.bytes()).sum::<usize>()
        + declared.also_refused.len() * size_of::<u64>();
    let most = limits::REFUSED_ACTIONS_BYTES_MAX;
    at_most("bytes of refused actions", bytes, most)
}

fn offer_within_limits(level: Level, offer: &ActionOffer) -> Result<(), Refusal> {
    let declared = &offer.declarations.parameters;
    at_most("number of parameters", declared.len(), limits::DECLARATIONS_MAX)?;
    let longest = declared.keys().map(String::len).max().unwrap_or(0);
    at_most("length of a parameter name", longest, limits::NAME_BYTES_MAX)?;
    at_most("number of tags", offer.tags.len(), ActionOffer::TAGS_MAX)?;
    let secrets = offer.trigger.as_ref().map_or(0, |trigger| trigger.secrets.len());
    at_most("number of secrets of a trigger", secrets, Trigger::SECRETS_MAX)?;
    at_most("code_version", offer.values.version.unwrap_or(0), limits::CODE_VERSION_MAX)?;
    at_most("concurrency", offer.traits.concurrency, limits::CONCURRENCY_MAX)?;
    let retries = offer.defaults.retries.unwrap_or(0);
    at_most("retries", retries, limits::RETRIES_MAX)?;
    let timeout = offer.traits.disconnect_timeout.unwrap_or_default().as_ms();
    at_most("disconnect_timeout in milliseconds", timeout, DISCONNECT_TIMEOUT_MAX.as_ms())?;
    let backoff = offer.traits.backoff;
    at_most("backoff factor in percent", backoff.factor_percent, limits::BACKOFF_FACTOR_MAX)?;
    for timeout in [&offer.defaults.deadline, &offer.defaults.stop_timeout].into_iter().flatten() {
        at_most("length of a duration string", timeout.text().len(), limits::TIMEOUT_BYTES_MAX)?;
    }
    offer.defaults.capacity_map.as_ref().map_or(Ok(()), |map| capacity_within_limits(level, map))
}

/// Returns the total size of the strings in an offer.
pub(crate) fn bytes_of(offer: &ActionOffer) -> usize {
    let declared = &offer.declarations.parameters;
    let capacity = offer.defaults.capacity_map.iter().flat_map(CapacityMap::iter);
    offer.description.len()
        + offer.tags.iter().map(String::len).sum::<usize>()
        + offer.workflow.as_ref().map_or(0, |workflow| workflow.bytes())
        + offer.placement.as_ref().map_or(0, |placement| placement.bytes())
        + offer.trigger.iter().flat_map(|it| &it.secrets).map(String::len).sum::<usize>()
        + declared.iter().map(|(name, declared)| name.len() + declared.bytes()).sum::<usize>()
        + capacity.map(|(name, _)| name.len()).sum::<usize>()
}
