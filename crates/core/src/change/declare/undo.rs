//! The undo log of a `Declare` command. It saves only the items that change, because copying all declarations
//! would cost time in proportion to their total number.

use std::sync::Arc;

use crate::record::{
    ActionConfig, ActionName, Calendar, Cron, CronKey, DeclaredChange, DeclaredRule, RuleKey,
};
use crate::state::{Entries, State};

/// The value of an item before one change, or `None` if the item did not exist.
pub(super) enum Undo {
    Action(ActionName, Entries),
    Cron(CronKey, Option<Arc<Cron>>),
    Config(ActionName, Option<Arc<ActionConfig>>),
    Calendar(String, Option<Arc<Calendar>>),
    Rule(RuleKey, Option<Arc<DeclaredRule>>),
}

impl Undo {
    pub(super) fn of(state: &State, change: &DeclaredChange) -> Option<Self> {
        Some(match change {
            DeclaredChange::Rename { .. } | DeclaredChange::AddRevision(_) => return None,
            DeclaredChange::PutAction { name, .. } | DeclaredChange::RemoveAction { name } => {
                Self::Action(name.clone(), state.declared.entries(name))
            }
            DeclaredChange::PutRule(rule) => Self::of_rule(state, rule.key()),
            DeclaredChange::RemoveRule(key) => Self::of_rule(state, key.clone()),
            DeclaredChange::PutCron(new) => Self::of_cron(state, new.key()),
            DeclaredChange::DeleteCron { cron, .. } => Self::of_cron(state, cron.clone()),
            DeclaredChange::PutActionConfig(config) => Self::of_config(state, &config.action),
            DeclaredChange::DeleteActionConfig { action } => Self::of_config(state, action),
            DeclaredChange::PutCalendar { name, .. } | DeclaredChange::RemoveCalendar { name } => {
                Self::Calendar(name.clone(), state.calendars.get(name).cloned())
            }
        })
    }

    fn of_cron(state: &State, key: CronKey) -> Self {
        let cron = state.crons.get(&key).cloned();
        Self::Cron(key, cron)
    }

    fn of_config(state: &State, action: &str) -> Self {
        Self::Config(action.into(), state.action_configs.get(action).cloned())
    }

    fn of_rule(state: &State, key: RuleKey) -> Self {
        let rule = state.rule(&key).cloned();
        Self::Rule(key, rule)
    }

    /// Returns the key and previous value if the item is a rule.
    pub(super) fn rule(&self) -> Option<(&RuleKey, Option<&DeclaredRule>)> {
        if let Self::Rule(key, rule) = self { Some((key, rule.as_deref())) } else { None }
    }

    pub(super) fn restore(self, state: &mut State) {
        match self {
            Self::Action(name, both) => state.declared.restore(&name, both),
            Self::Rule(_, Some(rule)) => state.rules.insert(rule),
            Self::Rule(key, None) => _ = state.rules.remove(&key),
            Self::Cron(_, Some(cron)) => drop(state.crons.put(cron)),
            Self::Cron(key, None) => drop(state.crons.remove(&key)),
            Self::Config(action, Some(config)) => {
                state.action_configs.insert(action, config);
            }
            Self::Config(action, None) => drop(state.action_configs.remove(&action)),
            Self::Calendar(name, Some(calendar)) => {
                state.calendars.insert(name, calendar);
            }
            Self::Calendar(name, None) => drop(state.calendars.remove(&name)),
        }
    }
}
