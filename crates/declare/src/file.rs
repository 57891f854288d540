//! All that users declare in one go: actions, when they run by themselves, what their jobs are told,
//! calendars, and the rules that limit jobs and tell people of them.

use std::collections::{BTreeMap, BTreeSet};

use chrono::NaiveDate;
use stint_core::{
    CapacityMap, CronKey, CronPolicy, Level, Parameters, Rule, RuleKey, SET_DEFAULT, Timeout,
};

use crate::{Action, Sender};

mod calendar;
mod differences;
mod read;
mod rules;
mod schedule;
mod tables;
mod write;

pub use differences::{Difference, Subject, differences};
pub use read::read;
pub use rules::{OCCASIONS_OF_A_CHECK, misplaced};
pub use write::write;

/// What one or more files say together.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct File {
    /// By which name the cluster knows what was declared together, so that what a later version does not
    /// have can be removed.
    pub set: String,
    /// Whether the set refuses to take declarations from other sets, and to lose its own to them. `None` leaves
    /// the set as it is in the cluster.
    pub exclusive: Option<bool>,
    /// The actions by name.
    pub actions: BTreeMap<String, Action>,
    /// When actions run by themselves, in the order of these and of their names.
    pub schedules: Vec<Schedule>,
    /// What every job of an action is told, by actions.
    pub action_configs: BTreeMap<String, Parameters>,
    /// Days by the names of what they have in common.
    pub calendars: BTreeMap<String, Calendar>,
    /// Limits, notifiers, checks and who is told what. The action of a rule may be declared elsewhere.
    pub rules: BTreeMap<RuleKey, Rule>,
    /// How the notifiers send that run no action, by their names.
    pub senders: BTreeMap<String, Sender>,
}

impl Default for File {
    fn default() -> Self {
        Self {
            set: SET_DEFAULT.to_owned(),
            exclusive: None,
            actions: BTreeMap::new(),
            schedules: Vec::new(),
            action_configs: BTreeMap::new(),
            calendars: BTreeMap::new(),
            rules: BTreeMap::new(),
            senders: BTreeMap::new(),
        }
    }
}

/// When an action runs by itself, and what its jobs are then.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Schedule {
    /// What it runs. It may be declared elsewhere, or be built in.
    pub action: String,
    /// Which of the schedules of the action it is; `None` is the one that v0 knows.
    pub name: Option<String>,
    /// When, without a time zone.
    pub schedule: String,
    /// The IANA name of the time zone that the schedule speaks of; `None` is UTC.
    pub time_zone: Option<String>,
    /// What each job is told.
    pub parameters: Parameters,
    /// What each job takes of its worker's capacity.
    pub capacity: Option<CapacityMap>,
    /// How often each job is run again after a failure; `None` is as often as its action says.
    pub retries: Option<u32>,
    /// This long after its start the process of a job gets SIGTERM.
    pub deadline: Option<Timeout>,
    /// This long after SIGTERM it gets SIGKILL.
    pub stop_timeout: Option<Timeout>,
    /// What becomes of ticks that are late, of those that come while a former job is not over, and of those on
    /// the days of calendars, which may be declared elsewhere.
    pub policy: CronPolicy,
    /// Whether its ticks wait until it is resumed; `None` is as it is, and not for a new one.
    pub paused: Option<bool>,
}

/// Days that have something in common, such as being holidays.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Calendar {
    /// Each of them.
    pub dates: BTreeSet<NaiveDate>,
    /// The names of the events on each day, if the days come from an iCalendar file. The cluster does not keep them.
    pub events: BTreeMap<NaiveDate, Vec<String>>,
    /// Warnings from reading that file.
    pub warnings: Vec<String>,
}

impl File {
    /// The same declarations under the name of another set.
    #[must_use]
    pub fn into_set(mut self, set: String) -> Self {
        if let Some(Rule::Default(_, notify)) = self.rules.remove(&RuleKey::Default(self.set)) {
            let rule = Rule::Default(set.clone(), notify);
            self.rules.insert(rule.key(), rule);
        }
        Self { set, ..self }
    }

    /// The feature level at which all replicas can read it.
    pub fn needs_level(&self) -> Level {
        let is_of_sixth = |action: &Action| {
            action.waits_for_background || action.traits.disconnect_timeout.is_some()
        };
        if self.actions.values().any(is_of_sixth)
            || self.rules.contains_key(&RuleKey::Cluster)
            || self.senders.values().any(Sender::needs_sixth_level)
        {
            return Level::SIXTH;
        }
        let is_of_fifth = |action: &Action| {
            action.placement.is_some() || action.reuse > 0 || action.container.is_some()
        };
        if self.actions.values().any(is_of_fifth)
            || self.schedules.iter().any(|schedule| schedule.policy.everywhere)
        {
            return Level::FIFTH;
        }
        if self.rules.is_empty() { Level::THIRD } else { Level::FOURTH }
    }

    /// The schedule of this action and name.
    pub fn schedule(&self, action: &str, name: Option<&str>) -> Option<&Schedule> {
        let at = self
            .schedules
            .binary_search_by_key(&(action, name), |one| (&one.action, one.name.as_deref()));
        at.ok().and_then(|at| self.schedules.get(at))
    }
}

impl Schedule {
    /// What its cron is found by.
    pub fn key(&self) -> CronKey {
        CronKey { action: self.action.clone(), name: self.name.clone() }
    }
}
