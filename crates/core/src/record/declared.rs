//! Actions that are declared in the cluster, and the changes that `stint apply` proposes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::record::{
    ActionConfig, ActionName, ActionOffer, CronKey, Day, Firing, NewCron, NewRevision, Rule,
    RuleKey, SetName, Signature, Subject, TeamName, digest,
};

/// An action stored in the cluster. Any worker that accepts it can run its jobs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeclaredAction {
    pub name: ActionName,
    /// The set that declared it.
    pub set: SetName,
    /// The team of that set.
    pub team: Option<TeamName>,
    /// The [`crate::State::revision`] of its last change. A worker gets its jobs only after it has seen this
    /// revision, so it never runs an outdated definition.
    pub number: u64,
    /// The definition as text. Workers parse it, and this crate does not.
    pub definition: String,
    /// The properties that the state machine needs, which the proposer derives from the definition.
    pub offer: ActionOffer,
}

/// A list of changes to apply atomically.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Declare {
    /// The name of the set.
    pub set: SetName,
    /// The [`crate::State::revision`] against which the changes were computed.
    pub revision: u64,
    /// The changes in order. Actions and calendars are added before the crons that need them, and calendars
    /// are removed after those crons.
    pub changes: Vec<DeclaredChange>,
}

/// One change in a [`Declare`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DeclaredChange {
    /// Creates or replaces an action.
    PutAction {
        name: ActionName,
        /// See [`DeclaredAction::definition`].
        definition: String,
        /// See [`DeclaredAction::offer`].
        offer: Box<ActionOffer>,
    },
    /// Removes an action. It accepts no new jobs, but existing jobs still run.
    RemoveAction { name: ActionName },
    /// Like [`crate::Command::PutCron`], and the cron belongs to this set.
    PutCron(Box<NewCron>),
    /// Like [`crate::Command::DeleteCron`].
    DeleteCron {
        cron: CronKey,
        /// The cron's due ticks that were neither fired nor skipped.
        undecided: Option<Box<Firing>>,
    },
    /// Like [`crate::Command::PutActionConfig`].
    PutActionConfig(ActionConfig),
    /// Like [`crate::Command::DeleteActionConfig`].
    DeleteActionConfig { action: ActionName },
    /// Creates or replaces a calendar.
    PutCalendar { name: String, days: BTreeSet<Day> },
    /// Removes a calendar that no cron refers to.
    RemoveCalendar { name: String },
    /// Creates or replaces a rule. Everything that it refers to must exist after all changes.
    PutRule(Box<Rule>),
    /// Removes a rule.
    RemoveRule(RuleKey),
    /// Renames an action of the set, or a schedule within its action. Actions are renamed first, then schedules, and
    /// all other changes see the new names.
    Rename { from: Subject, to: Subject },
    /// Gives the set its next revision.
    AddRevision(Box<NewRevision>),
}

impl Declare {
    /// Returns the revisions that it adds, oldest first.
    pub fn revisions(&self) -> impl Iterator<Item = &NewRevision> {
        self.changes.iter().filter_map(|change| {
            if let DeclaredChange::AddRevision(new) = change { Some(&**new) } else { None }
        })
    }

    /// Returns the old and the new name of everything that it renames.
    pub fn renames(&self) -> impl Iterator<Item = (&Subject, &Subject)> {
        self.changes.iter().filter_map(|change| {
            if let DeclaredChange::Rename { from, to } = change { Some((from, to)) } else { None }
        })
    }
}

impl DeclaredChange {
    /// Describes the changed item, for use in a refusal.
    pub fn subject(&self) -> String {
        match self {
            Self::PutAction { name, .. } | Self::RemoveAction { name } => {
                format!("the action \"{name}\"")
            }
            Self::PutRule(rule) => rule.key().to_string(),
            Self::RemoveRule(key) => key.to_string(),
            Self::Rename { from, .. } => from.to_string(),
            Self::AddRevision(_) => "the revision".to_owned(),
            Self::PutCron(new) => new.key().in_reply(),
            Self::DeleteCron { cron, .. } => cron.in_reply(),
            Self::PutActionConfig(config) => format!("the action config of \"{}\"", config.action),
            Self::DeleteActionConfig { action } => format!("the action config of \"{action}\""),
            Self::PutCalendar { name, .. } | Self::RemoveCalendar { name } => {
                format!("the calendar \"{name}\"")
            }
        }
    }
}

/// The declared actions that a worker accepts.
#[derive(Debug, Clone, PartialEq, Eq, Default, GetSize)]
pub struct DeclaredOffer {
    /// The revision up to which the worker has seen the declared actions.
    pub number: u64,
    /// The actions that it refuses, each with the reason. Shared, because each renewal clones the worker's
    /// record.
    pub refused: Arc<BTreeMap<String, String>>,
    /// For each action of `refused` whose reason is a secret, the secret's name.
    pub missing_secrets: Arc<BTreeMap<String, String>>,
    /// The [`Self::digest`] of each refused action that does not fit into `refused`.
    pub also_refused: Arc<BTreeSet<u64>>,
    /// The parameters that its code accepts, by action. Any other action accepts all.
    pub signatures: Arc<BTreeMap<String, Signature>>,
}

impl DeclaredOffer {
    /// The reason that stands in for one that does not fit.
    pub const OMITTED_REASON: &str = "see its log";

    /// Shortens an action name, so that one entry can refuse all declared actions.
    pub fn digest(action: &str) -> u64 {
        digest([action])
    }

    /// Returns the reason if the worker refuses this action.
    pub fn refusal(&self, action: &str) -> Option<&str> {
        let is_omitted =
            !self.also_refused.is_empty() && self.also_refused.contains(&Self::digest(action));
        self.refused.get(action).map(String::as_str).or(is_omitted.then_some(Self::OMITTED_REASON))
    }

    /// Checks whether the worker refuses the action only while it loads its code. It then reports an empty signature.
    pub fn is_loading(&self, action: &str) -> bool {
        self.signatures.contains_key(action) && self.refusal(action).is_some()
    }

    /// Checks whether the worker can run jobs of this action.
    pub fn accepts(&self, action: &DeclaredAction) -> bool {
        self.number >= action.number && self.refusal(&action.name).is_none()
    }
}
