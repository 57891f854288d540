//! The contents of a jobs file: actions, schedules, action configs, calendars, limits and notifications.

use std::collections::{BTreeMap, BTreeSet};

use jiff::civil::Date;
use stint_core::{
    ActionName, CronKey, CronPolicy, JobOptions, Parameters, Rule, RuleKey, SET_DEFAULT,
    ScheduleName, SetName, TeamName,
};

use crate::{Action, Sender};

pub(crate) mod backup;
mod calendar;
mod differences;
mod json_schema;
mod pipelines;
mod read;
mod rules;
mod schedule;
mod tables;
mod warnings;
mod write;

pub use differences::{Difference, Subject, differences};
pub use json_schema::json_schema;
pub use read::read;
pub use rules::{CHECK_OCCASIONS, misplaced};
pub use write::write;

/// The merged declarations of one or more files.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct File {
    /// The name of the set. It lets the cluster prune declarations that a later version of the files no
    /// longer has.
    pub set: SetName,
    /// Whether the set refuses to take declarations from other sets, and to lose its own to them. `None` leaves
    /// the set as it is in the cluster, and a new one is exclusive.
    pub exclusive: Option<bool>,
    /// The team that owns the set, or an empty name for the cluster. `None` leaves the set with its owner.
    pub team: Option<TeamName>,
    /// Further sets, sorted by name. They have none of their own.
    pub sets: Vec<File>,
    /// The actions, including workflows. The own command of a step is the action `WORKFLOW.STEP`.
    pub actions: BTreeMap<ActionName, Action>,
    /// The schedules, sorted by action and name.
    pub schedules: Vec<Schedule>,
    /// The schedules with `manual = true`, which belong to no set. Sorted like `schedules`.
    pub manual: Vec<Schedule>,
    /// The extra parameters for all jobs of an action, by action name.
    pub action_configs: BTreeMap<ActionName, Parameters>,
    pub calendars: BTreeMap<String, Calendar>,
    /// The limits, notifiers, checks and alerts. A rule may refer to an action that is declared elsewhere.
    pub rules: BTreeMap<RuleKey, Rule>,
    /// The mail and webhook settings of notifiers, by notifier name.
    pub senders: BTreeMap<String, Sender>,
}

impl Default for File {
    fn default() -> Self {
        Self {
            set: SET_DEFAULT.into(),
            exclusive: None,
            team: None,
            sets: Vec::new(),
            actions: BTreeMap::new(),
            schedules: Vec::new(),
            manual: Vec::new(),
            action_configs: BTreeMap::new(),
            calendars: BTreeMap::new(),
            rules: BTreeMap::new(),
            senders: BTreeMap::new(),
        }
    }
}

/// A schedule of an action, and the settings of the jobs that it creates.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Schedule {
    /// The action to run, which may be built in or declared elsewhere.
    pub action: ActionName,
    /// `None` for the action's unnamed schedule, the only one that the v0 API sees.
    pub name: Option<ScheduleName>,
    /// The schedule expression, without a time zone prefix.
    pub schedule: String,
    /// The IANA time zone of the schedule. `None` means UTC.
    pub time_zone: Option<String>,
    pub parameters: Parameters,
    pub options: JobOptions,
    /// The policies for missed ticks, overlap and calendars. The calendars may be declared elsewhere.
    pub policy: CronPolicy,
    /// Whether the schedule is paused. `None` keeps only a pause that was made by hand.
    pub paused: Option<bool>,
    /// Whether it belongs to no set, like one that was created through the API.
    pub is_manual: bool,
}

/// A set of days, such as holidays.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Calendar {
    pub dates: BTreeSet<Date>,
    /// The names of the events on each day, if the days come from an iCalendar file. The cluster does not keep them.
    pub events: BTreeMap<Date, Vec<String>>,
    /// Warnings from reading that file.
    pub warnings: Vec<String>,
}

impl File {
    /// Moves the declarations to a different set.
    #[must_use]
    pub fn into_set(mut self, set: SetName) -> Self {
        if let Some(Rule::Default(_, notify)) = self.rules.remove(&RuleKey::Default(self.set)) {
            let rule = Rule::Default(set.clone(), notify);
            self.rules.insert(rule.key(), rule);
        }
        Self { set, ..self }
    }

    /// Returns whether the file says `team = ""`.
    pub fn is_given_to_cluster(&self) -> bool {
        self.team.as_ref().is_some_and(|team| team.is_empty())
    }

    /// Returns the workflow in this file that has `action` as the own command of a step.
    pub fn workflow_of_step<'a>(&self, action: &'a str) -> Option<&'a str> {
        let (workflow, _) = action.rsplit_once('.')?;
        self.actions.get(workflow)?.owns(action).then_some(workflow)
    }

    /// Checks whether the file has a table for the action, which then lists all the set's schedules of it.
    pub fn has_table(&self, action: &str) -> bool {
        let has_rule = |key| self.rules.contains_key(&key);
        self.actions.contains_key(action)
            || self.schedules.binary_search_by(|one| one.action.as_str().cmp(action)).is_ok()
            || has_rule(RuleKey::Limits(action.into()))
            || has_rule(RuleKey::Alerts(stint_core::Subject::Action(action.into())))
    }

    /// Looks up a schedule by action and name.
    pub fn schedule(&self, action: &str, name: Option<&str>) -> Option<&Schedule> {
        let at = self
            .schedules
            .binary_search_by_key(&(action, name), |one| (&one.action, one.name.as_deref()));
        at.ok().and_then(|at| self.schedules.get(at))
    }
}

impl Schedule {
    /// Returns the key of the corresponding cron.
    pub fn key(&self) -> CronKey {
        CronKey { action: self.action.clone(), name: self.name.clone() }
    }
}
