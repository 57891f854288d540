//! Rules: declared limits, notifiers and alerts.
//!
//! A rule is stored separately from its action or cron. It can therefore apply to an action from a worker's
//! own configuration, and it survives manual changes to a cron.

use derive_more::Display;

use crate::record::{
    ActionLimits, ActionName, Alerts, ClusterAlerts, CronKey, KeyPart, Limit, Notifier, Notify,
    PerKey, SetName, Subject, Team, TeamName,
};

/// A rule together with its target.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Rule {
    /// A named notifier.
    Notifier(String, Notifier),
    /// A named limit that several actions share, with its limits for each key.
    Pool(String, Limit, Option<PerKey>),
    /// The default notifiers of the named set. Those of [`SET_DEFAULT`] are the fallback for the whole
    /// cluster.
    Default(SetName, Notify),
    /// The limits of the named action.
    Limits(ActionName, ActionLimits),
    /// The alerts of an action, schedule or check. This rule is what defines a check.
    Alerts(Subject, Alerts),
    /// Records that the set of this name says `exclusive = true`, which is the default.
    Exclusive(SetName),
    /// Marks the set of this name as not exclusive. The gateway moves declarations only between two such sets, unless
    /// the caller asks to take them over.
    Shared(SetName),
    /// Alerts about the cluster itself. A cluster has at most one such rule.
    Cluster(ClusterAlerts),
    /// A team.
    Team(TeamName, Team),
    /// The team that owns the named set.
    Owner(SetName, TeamName),
    /// The `renamed_from` of an action or schedule, where an empty name is the unnamed schedule. It lets clients submit
    /// an action's former name.
    RenamedFrom(Subject, String),
}

/// The set for declarations that do not name one.
pub const SET_DEFAULT: &str = "default";

/// The lookup key of a [`Rule`], with one variant for each kind of rule.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Display)]
pub enum RuleKey {
    #[display("the notifier \"{_0}\"")]
    Notifier(String),
    #[display("the limit \"{_0}\"")]
    Pool(String),
    #[display("the defaults of the set \"{_0}\"")]
    Default(SetName),
    #[display("the action \"{_0}\"")]
    Limits(ActionName),
    #[display("{}", in_reply(_0))]
    Alerts(Subject),
    #[display("the set \"{_0}\"")]
    Exclusive(SetName),
    /// Of [`Rule::Cluster`].
    #[display("the cluster's alerts")]
    Cluster,
    #[display("the team \"{_0}\"")]
    Team(TeamName),
    #[display("the set \"{_0}\"")]
    Owner(SetName),
    #[display("the former name of {_0}")]
    RenamedFrom(Subject),
}

/// A rule in the replicated state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeclaredRule {
    /// The set that declared it.
    pub set: SetName,
    pub rule: Rule,
}

fn in_reply(subject: &Subject) -> String {
    if let Subject::Schedule(cron) = subject { cron.in_reply() } else { subject.to_string() }
}

impl Rule {
    pub fn key(&self) -> RuleKey {
        match self {
            Self::Notifier(name, _) => RuleKey::Notifier(name.clone()),
            Self::Pool(name, ..) => RuleKey::Pool(name.clone()),
            Self::Default(set, _) => RuleKey::Default(set.clone()),
            Self::Limits(action, _) => RuleKey::Limits(action.clone()),
            Self::Alerts(subject, _) => RuleKey::Alerts(subject.clone()),
            Self::Exclusive(set) | Self::Shared(set) => RuleKey::Exclusive(set.clone()),
            Self::Cluster(_) => RuleKey::Cluster,
            Self::Team(name, _) => RuleKey::Team(name.clone()),
            Self::Owner(set, _) => RuleKey::Owner(set.clone()),
            Self::RenamedFrom(subject, _) => RuleKey::RenamedFrom(subject.clone()),
        }
    }

    /// Returns the old and the new name if the rule is a `renamed_from`.
    pub fn rename(&self) -> Option<(Subject, &Subject)> {
        let Self::RenamedFrom(subject, name) = self else { return None };
        let former = match subject {
            Subject::Action(_) => Subject::Action(name.into()),
            Subject::Schedule(key) => Subject::Schedule(CronKey {
                action: key.action.clone(),
                name: (!name.is_empty()).then(|| name.into()),
            }),
            Subject::Check(_) | Subject::Condition(_) => return None,
        };
        Some((former, subject))
    }

    /// Returns all names in the rule, for size checks.
    pub(crate) fn names(&self) -> Vec<&str> {
        let (own, others): (Vec<&str>, Vec<&String>) = match self {
            Self::Notifier(name, notifier) => (vec![name, &notifier.action], Vec::new()),
            Self::Pool(name, ..) => (vec![name], Vec::new()),
            Self::RenamedFrom(subject, name) => (names_of(subject), vec![name]),
            Self::Exclusive(set) | Self::Shared(set) => (vec![set], Vec::new()),
            Self::Owner(set, team) => (vec![set, team], Vec::new()),
            Self::Team(name, team) => {
                (vec![name], team.users.iter().chain(team.groups.keys()).collect())
            }
            Self::Cluster(alerts) => (Vec::new(), alerts.notify.iter().collect()),
            Self::Default(set, notify) => (vec![set], notify.values().flatten().collect()),
            Self::Alerts(subject, Alerts { notify, .. }) => {
                (names_of(subject), notify.values().flatten().collect())
            }
            Self::Limits(action, limits) => (vec![action], limits.uses.iter().collect()),
        };
        let parts = self.per_key().into_iter().flat_map(|it| &it.key).map(KeyPart::text);
        parts.chain(others).map(String::as_str).chain(own).collect()
    }

    /// Returns the limits for each key of an action or a shared limit.
    pub const fn per_key(&self) -> Option<&PerKey> {
        let (Self::Pool(_, _, per_key) | Self::Limits(_, ActionLimits { per_key, .. })) = self
        else {
            return None;
        };
        per_key.as_ref()
    }

    /// Returns the notifiers, shared limits and teams that the rule refers to, which must be declared.
    pub fn needs(&self) -> Vec<RuleKey> {
        match self {
            Self::Notifier(..)
            | Self::Pool(..)
            | Self::Exclusive(_)
            | Self::Shared(_)
            | Self::RenamedFrom(..)
            | Self::Team(..) => Vec::new(),
            Self::Owner(_, team) => vec![RuleKey::Team(team.clone())],
            Self::Default(_, notify) | Self::Alerts(_, Alerts { notify, .. }) => {
                notify.values().flatten().cloned().map(RuleKey::Notifier).collect()
            }
            Self::Limits(_, limits) => limits.uses.iter().cloned().map(RuleKey::Pool).collect(),
            Self::Cluster(alerts) => alerts.notify.iter().cloned().map(RuleKey::Notifier).collect(),
        }
    }
}

fn names_of(subject: &Subject) -> Vec<&str> {
    match subject {
        Subject::Action(action) => vec![action],
        Subject::Check(name) | Subject::Condition(name) => vec![name],
        Subject::Schedule(cron) => {
            std::iter::once(cron.action.as_str()).chain(cron.name.as_deref()).collect()
        }
    }
}
