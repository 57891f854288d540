//! Handles action configs: extra parameters for every job of an action. An action has at most one config.

use std::sync::Arc;

use crate::change::offer::{self, action_is_open};
use crate::record::bounds::{parameters_within_limits, truncated};
use crate::record::{ActionConfig, Answer, Event, Events, Refusal, Reply, limits};
use crate::state::State;

/// Creates or replaces the config of an action. Existing jobs keep their parameters.
pub(crate) fn put(state: &mut State, events: &mut Events, config: ActionConfig) -> Answer {
    let previous = state.action_configs.get(&config.action);
    if previous.is_some_and(|previous| **previous == config) {
        return Ok(Reply::Ok);
    }
    action_is_open(state, &config.action)?;
    parameters_within_limits(config.parameters.as_ref(), crate::record::ValueRules::default())?;
    offer::check_process_parameters(state, &config.action, config.parameters.as_ref())?;
    if previous.is_none() && state.action_configs.len() >= limits::ACTION_CONFIGS_MAX {
        return Err(Refusal::TooManyActionConfigs { limit: limits::ACTION_CONFIGS_MAX });
    }
    let config = Arc::new(config);
    state.action_configs.insert(config.action.clone(), Arc::clone(&config));
    events.push(Event::ActionConfigChanged(config));
    Ok(Reply::Ok)
}

pub(crate) fn delete(state: &mut State, events: &mut Events, action: &str) -> Answer {
    let config = state.action_configs.remove(action);
    let config = config.ok_or_else(|| Refusal::NoSuchActionConfig(truncated(action)))?;
    events.push(Event::ActionConfigDeleted(config));
    Ok(Reply::Ok)
}
