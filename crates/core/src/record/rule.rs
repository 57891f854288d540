//! What is declared about jobs beside what they run: how many may run, and who is told of them.
//!
//! A rule stands apart from the action or the cron that it is about. So it can be about an action of a
//! worker's own file, and it outlives a cron that somebody changes or deletes by hand.

use std::fmt;

use crate::record::{
    ActionLimits, Alerts, ClusterAlerts, KeyPart, Limit, Notifier, Notify, Subject,
};

/// One rule, with what it is about.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Rule {
    /// A way to people, by its name.
    Notifier(String, Notifier),
    /// A limit that actions share, by its name.
    Pool(String, Limit),
    /// Who is told of whatever says nothing, in the set of this name. That of [`SET_DEFAULT`] holds for the
    /// whole cluster where no other does.
    Default(String, Notify),
    /// The limits of the action of this name.
    Limits(String, ActionLimits),
    /// What is told of an action, a schedule or a check. A check exists by this rule alone.
    Alerts(Subject, Alerts),
    /// Marks the set of this name as exclusive. The gateway refuses to move declarations to or from such a set,
    /// unless the caller asks to take them over.
    Exclusive(String),
    /// Alerts about the cluster itself. A cluster has at most one such rule.
    Cluster(ClusterAlerts),
}

/// The set of declarations that name none.
pub const SET_DEFAULT: &str = "default";

/// What a [`Rule`] is found by.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum RuleKey {
    /// Of [`Rule::Notifier`].
    Notifier(String),
    /// Of [`Rule::Pool`].
    Pool(String),
    /// Of [`Rule::Default`].
    Default(String),
    /// Of [`Rule::Limits`].
    Limits(String),
    /// Of [`Rule::Alerts`].
    Alerts(Subject),
    /// Of [`Rule::Exclusive`].
    Exclusive(String),
    /// Of [`Rule::Cluster`].
    Cluster,
}

/// A rule as the cluster keeps it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeclaredRule {
    /// The set of declarations that it came with.
    pub set: String,
    /// What it says.
    pub rule: Rule,
}

impl Rule {
    /// What it is found by.
    pub fn key(&self) -> RuleKey {
        match self {
            Self::Notifier(name, _) => RuleKey::Notifier(name.clone()),
            Self::Pool(name, _) => RuleKey::Pool(name.clone()),
            Self::Default(set, _) => RuleKey::Default(set.clone()),
            Self::Limits(action, _) => RuleKey::Limits(action.clone()),
            Self::Alerts(subject, _) => RuleKey::Alerts(subject.clone()),
            Self::Exclusive(set) => RuleKey::Exclusive(set.clone()),
            Self::Cluster(_) => RuleKey::Cluster,
        }
    }

    /// All names that stand in it.
    pub(crate) fn names(&self) -> Vec<&str> {
        let names: Vec<&String> = match self {
            Self::Notifier(name, notifier) => vec![name, &notifier.action],
            Self::Pool(name, _) | Self::Exclusive(name) => vec![name],
            Self::Cluster(alerts) => alerts.notify.iter().collect(),
            Self::Default(name, notify)
            | Self::Alerts(
                Subject::Action(name) | Subject::Check(name) | Subject::Condition(name),
                Alerts { notify, .. },
            ) => notify.values().flatten().chain([name]).collect(),
            Self::Alerts(Subject::Schedule(cron), Alerts { notify, .. }) => {
                notify.values().flatten().chain([&cron.action]).chain(&cron.name).collect()
            }
            Self::Limits(action, ActionLimits { per_key, uses, .. }) => {
                let parts = per_key.iter().flat_map(|per_key| &per_key.key);
                let parts = parts.map(|(KeyPart::Text(text) | KeyPart::Parameter(text))| text);
                parts.chain(uses).chain([action]).collect()
            }
        };
        names.into_iter().map(String::as_str).collect()
    }

    /// The notifiers and the shared limits that it names, which have to be declared.
    pub fn needs(&self) -> Vec<RuleKey> {
        match self {
            Self::Notifier(..) | Self::Pool(..) | Self::Exclusive(_) => Vec::new(),
            Self::Default(_, notify) | Self::Alerts(_, Alerts { notify, .. }) => {
                notify.values().flatten().cloned().map(RuleKey::Notifier).collect()
            }
            Self::Limits(_, limits) => limits.uses.iter().cloned().map(RuleKey::Pool).collect(),
            Self::Cluster(alerts) => alerts.notify.iter().cloned().map(RuleKey::Notifier).collect(),
        }
    }
}

impl fmt::Display for RuleKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Notifier(name) => write!(f, "the notifier \"{name}\""),
            Self::Pool(name) => write!(f, "the limit \"{name}\""),
            Self::Default(set) => write!(f, "the defaults of the set \"{set}\""),
            Self::Limits(action) => write!(f, "the action \"{action}\""),
            Self::Alerts(subject) => subject.fmt(f),
            Self::Exclusive(set) => write!(f, "the set \"{set}\""),
            Self::Cluster => f.write_str("the cluster's alerts"),
        }
    }
}
