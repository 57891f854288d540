//! What a cluster is told of its actions and crons in one text: declared actions, and the changes that make
//! such a text true.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::record::{
    ActionConfig, ActionOffer, CronKey, Day, Firing, Level, NewCron, Rule, RuleKey,
};

/// An action of the whole cluster: any worker that accepts it can run its jobs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeclaredAction {
    /// Its name.
    pub name: String,
    /// The set of declarations that it came with.
    pub set: String,
    /// [`crate::State::revision`] when it became what it is. A worker runs its jobs once it has looked at
    /// this number, so that none runs an older definition.
    pub number: u64,
    /// What its jobs run, as text. Workers read it, and nothing here does.
    pub definition: String,
    /// What the log has to know of it, worked out from the definition by whoever proposes it.
    pub offer: ActionOffer,
}

/// Many changes in one entry: all of them are made, or none.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Declare {
    /// The name of the set of declarations.
    pub set: String,
    /// [`crate::State::revision`] of the state that the changes were worked out from.
    pub revision: u64,
    /// In the order in which they are made: actions and calendars come before crons that need them, and a
    /// calendar goes after those.
    pub changes: Vec<DeclaredChange>,
}

/// One of them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DeclaredChange {
    /// An action is declared, or becomes another.
    PutAction {
        /// Its name.
        name: String,
        /// See [`DeclaredAction::definition`].
        definition: String,
        /// See [`DeclaredAction::offer`].
        offer: Box<ActionOffer>,
    },
    /// An action takes no new jobs. Those that there are still run.
    RemoveAction {
        /// Its name.
        name: String,
    },
    /// As [`crate::Command::PutCron`]; it belongs to the set of these declarations.
    PutCron(Box<NewCron>),
    /// As [`crate::Command::DeleteCron`].
    DeleteCron {
        /// The cron.
        cron: CronKey,
        /// Its ticks that nothing has decided.
        undecided: Option<Box<Firing>>,
    },
    /// As [`crate::Command::PutActionConfig`].
    PutActionConfig(ActionConfig),
    /// As [`crate::Command::DeleteActionConfig`].
    DeleteActionConfig {
        /// The action.
        action: String,
    },
    /// A calendar is declared, or becomes another.
    PutCalendar {
        /// Its name.
        name: String,
        /// See [`crate::Calendar::days`].
        days: BTreeSet<Day>,
    },
    /// A calendar goes, which no cron may name then.
    RemoveCalendar {
        /// Its name.
        name: String,
    },
    /// A rule is declared, or becomes another. What it names has to be there after all changes.
    PutRule(Box<Rule>),
    /// A rule goes.
    RemoveRule(RuleKey),
}

impl Declare {
    pub(crate) fn needs_level(&self) -> Level {
        self.changes.iter().map(DeclaredChange::needs_level).fold(Level::THIRD, Level::max)
    }
}

impl DeclaredChange {
    fn needs_level(&self) -> Level {
        match self {
            Self::PutAction { offer, .. } if offer.traits.disconnect_timeout.is_some() => {
                Level::SIXTH
            }
            Self::PutAction { offer, .. } if offer.placement.is_some() => Level::FIFTH,
            Self::PutCron(new) => new.needs_level(),
            Self::PutRule(rule) if matches!(**rule, Rule::Exclusive(_)) => Level::SIXTH,
            Self::RemoveRule(RuleKey::Exclusive(_)) => Level::SIXTH,
            Self::PutRule(_) | Self::RemoveRule(_) => Level::FOURTH,
            Self::PutAction { .. }
            | Self::RemoveAction { .. }
            | Self::DeleteCron { .. }
            | Self::PutActionConfig(_)
            | Self::DeleteActionConfig { .. }
            | Self::PutCalendar { .. }
            | Self::RemoveCalendar { .. } => Level::THIRD,
        }
    }

    /// What it is about, for whoever is told that it was refused.
    pub fn subject(&self) -> String {
        match self {
            Self::PutAction { name, .. } | Self::RemoveAction { name } => {
                format!("the action \"{name}\"")
            }
            Self::PutRule(rule) => rule.key().to_string(),
            Self::RemoveRule(key) => key.to_string(),
            Self::PutCron(new) => of_cron(&new.key()),
            Self::DeleteCron { cron, .. } => of_cron(cron),
            Self::PutActionConfig(config) => format!("the action config of \"{}\"", config.action),
            Self::DeleteActionConfig { action } => format!("the action config of \"{action}\""),
            Self::PutCalendar { name, .. } | Self::RemoveCalendar { name } => {
                format!("the calendar \"{name}\"")
            }
        }
    }
}

fn of_cron(cron: &CronKey) -> String {
    format!("the {cron} of \"{}\"", cron.action)
}

/// What a worker says of the declared actions; one that accepts none says nothing.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct DeclaredOffer {
    /// It knows all declared actions up to this number.
    pub number: u64,
    /// Those that it does not run, with the reason. Shared, because the record of a worker is copied with
    /// each renewal.
    pub refused: Arc<BTreeMap<String, String>>,
}

impl DeclaredOffer {
    /// Whether it runs jobs of this action.
    pub fn accepts(&self, action: &DeclaredAction) -> bool {
        self.number >= action.number && !self.refused.contains_key(&action.name)
    }
}
