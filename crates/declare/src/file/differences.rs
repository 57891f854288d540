//! Computes the differences between the cluster's declarations and a file.

use std::collections::BTreeMap;
use std::fmt;

use similar::ChangeTag;
use similar::algorithms::{Capture, Replace, myers};
use stint_core::{ActionName, RuleKey, ScheduleName, SetName, TeamName};

use super::{File, Schedule, rules};
use crate::APPLICATION_LIMIT_PREFIX;

/// One declared item.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Subject {
    /// The settings of the named set.
    Set(SetName),
    /// The alerts about the cluster itself.
    Cluster,
    Team(TeamName),
    /// The default notifiers of the named set.
    Defaults(SetName),
    Notifier(String),
    /// A shared limit.
    Limit(String),
    Check(String),
    Calendar(String),
    /// An action's definition and rules.
    Action(ActionName),
    /// The extra parameters for all jobs of the named action.
    ActionConfig(ActionName),
    Schedule {
        action: ActionName,
        /// `None` for the action's unnamed schedule.
        name: Option<ScheduleName>,
    },
}

/// An item that has to be added, changed or removed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Difference {
    pub subject: Subject,
    /// Its current keys as TOML, or `None` if it does not exist.
    pub now: Option<String>,
    /// Its desired keys as TOML, or `None` if it is to be removed.
    pub wanted: Option<String>,
    /// Whether only its rules change, and not the action, cron or sender itself.
    pub is_rules_only: bool,
}

/// Returns the changes that turn `now` into `wanted`, sorted by subject. Items that are missing from `wanted`
/// are removed only if `prune` is set.
pub fn differences(now: &File, wanted: &File, prune: bool) -> Vec<Difference> {
    let mut tables: BTreeMap<Subject, (Table, Table)> = BTreeMap::new();
    now.texts(None, |subject, text| tables.entry(subject).or_default().0.own = Some(text));
    wanted.texts(Some(now), |subject, text| tables.entry(subject).or_default().1.own = Some(text));
    for (key, rule) in &now.rules {
        let (table, _) = tables.entry(key.into()).or_default();
        table.rules.get_or_insert_default().push_str(&rules::keys(rule));
    }
    for (key, rule) in &wanted.rules {
        let (_, table) = tables.entry(key.into()).or_default();
        table.rules.get_or_insert_default().push_str(&rules::keys(rule));
    }
    let differ = tables.into_iter().filter(|(_, (now, wanted))| now != wanted);
    // A workflow's table lists all its steps, so the command of a removed step goes without pruning.
    let is_of_wanted_workflow = |subject: &Subject| {
        let workflow = subject.action().and_then(|action| now.workflow_of_step(action));
        workflow.is_some_and(|workflow| wanted.actions.contains_key(workflow))
    };
    let is_of_wanted_table = |subject: &Subject| matches!(subject, Subject::Schedule { action, .. } if wanted.has_table(action));
    let each = differ.filter(|(subject, (_, keys))| {
        prune
            || *keys != Table::default()
            || is_of_wanted_workflow(subject)
            || is_of_wanted_table(subject)
    });
    each.map(|(subject, (now, wanted))| Difference::new(subject, now, wanted)).collect()
}

/// The TOML keys of one item, split into its own and those of its rules, which the cluster stores separately.
#[derive(Default, PartialEq, Eq)]
struct Table {
    own: Option<String>,
    rules: Option<String>,
}

impl Table {
    fn into_text(self) -> Option<String> {
        self.own.into_iter().chain(self.rules).reduce(|own, rules| own + &rules)
    }
}

impl Difference {
    fn new(subject: Subject, mut now: Table, mut wanted: Table) -> Self {
        let is_rules_only = now.own == wanted.own;
        // A set exists as long as it has declarations, so its settings are changed and not added or removed.
        if (subject.action().is_some() || matches!(subject, Subject::Set(_))) && now.own.is_none() {
            if wanted.own.is_none() {
                // Adding or removing only rules shows as a change, because the action or cron itself is
                // unaffected.
                (now.own, wanted.own) = (Some(String::new()), Some(String::new()));
            } else if now.rules == wanted.rules {
                // Show the item as new, even though its rules already exist.
                now.rules = None;
            }
        }
        Self { subject, now: now.into_text(), wanted: wanted.into_text(), is_rules_only }
    }
}

impl Subject {
    /// Returns the name of the action that the item belongs to, if any.
    pub fn action(&self) -> Option<&str> {
        match self {
            Self::Action(action) | Self::ActionConfig(action) | Self::Schedule { action, .. } => {
                Some(action)
            }
            Self::Set(_)
            | Self::Cluster
            | Self::Team(_)
            | Self::Defaults(_)
            | Self::Notifier(_)
            | Self::Limit(_)
            | Self::Check(_)
            | Self::Calendar(_) => None,
        }
    }
}

impl From<&RuleKey> for Subject {
    /// Returns the item whose table contains the rule.
    fn from(key: &RuleKey) -> Self {
        use stint_core::Subject as Of;
        match key.clone() {
            RuleKey::RenamedFrom(subject) => Self::from(&RuleKey::Alerts(subject)),
            RuleKey::Team(name) => Self::Team(name),
            RuleKey::Exclusive(set) | RuleKey::Owner(set) => Self::Set(set),
            RuleKey::Cluster | RuleKey::Alerts(Of::Condition(_)) => Self::Cluster,
            RuleKey::Default(set) => Self::Defaults(set),
            RuleKey::Notifier(name) => Self::Notifier(name),
            RuleKey::Pool(name) => Self::Limit(name),
            RuleKey::Alerts(Of::Check(name)) => Self::Check(name),
            RuleKey::Limits(action) | RuleKey::Alerts(Of::Action(action)) => Self::Action(action),
            RuleKey::Alerts(Of::Schedule(cron)) => {
                Self::Schedule { action: cron.action, name: cron.name }
            }
        }
    }
}

impl File {
    /// Calls `give` with each item and its TOML keys, excluding rules. A schedule without `paused` takes that
    /// value from the current declarations.
    fn texts(&self, there: Option<&Self>, mut give: impl FnMut(Subject, String)) {
        for (name, sender) in &self.senders {
            give(Subject::Notifier(name.clone()), sender.definition());
        }
        for name in self.calendars.keys() {
            give(Subject::Calendar(name.clone()), self.calendar(name).unwrap_or_default());
        }
        for (name, action) in &self.actions {
            give(Subject::Action(name.clone()), action.definition());
        }
        for action in self.action_configs.keys() {
            let text = self.action_config(action).unwrap_or_default();
            give(Subject::ActionConfig(action.clone()), text);
        }
        for schedule in &self.schedules {
            let (action, name) = (schedule.action.clone(), schedule.name.clone());
            let current = there.and_then(|there| there.schedule(&action, name.as_deref()));
            let paused = schedule.paused.or(current.and_then(|current| current.paused));
            let text = Schedule { paused: paused.filter(|flag| *flag), ..schedule.clone() }.text();
            give(Subject::Schedule { action, name }, text);
        }
    }
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Set(name) => write!(f, "set {name}"),
            Self::Cluster => f.write_str("cluster alerts"),
            Self::Team(name) => write!(f, "team {name}"),
            Self::Defaults(set) => write!(f, "defaults of set {set}"),
            Self::Notifier(name) => write!(f, "notifier {name}"),
            Self::Limit(name) => match name.strip_prefix(APPLICATION_LIMIT_PREFIX) {
                Some(application) => write!(f, "application {application}"),
                None => write!(f, "limit {name}"),
            },
            Self::Check(name) => write!(f, "check {name}"),
            Self::Calendar(name) => write!(f, "calendar {name}"),
            Self::Action(name) => write!(f, "action {name}"),
            Self::ActionConfig(action) => write!(f, "config of action {action}"),
            Self::Schedule { action, name: None } => write!(f, "schedule of {action}"),
            Self::Schedule { action, name: Some(name) } => write!(f, "schedule {name} of {action}"),
        }
    }
}

impl fmt::Display for Difference {
    /// Formats a heading, followed by the removed and added lines.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (now, wanted) = (self.now.as_deref(), self.wanted.as_deref());
        let sign = match (now, wanted) {
            (None, _) => '+',
            (Some(_), None) => '-',
            (Some(_), Some(_)) => '~',
        };
        write!(f, "{sign} {}", self.subject)?;
        let [old, new] = [now, wanted]
            .map(|text| text.unwrap_or_default().split_inclusive('\n').collect::<Vec<_>>());
        // `similar::TextDiff` would compile all of the crate's algorithms, which take two megabytes.
        let mut hook = Replace::new(Capture::new());
        let Ok(()) = myers::diff(&mut hook, &old, 0..old.len(), &new, 0..new.len());
        for change in hook.into_inner().ops().iter().flat_map(|op| op.iter_changes(&old, &new)) {
            let sign = match change.tag() {
                ChangeTag::Delete => '-',
                ChangeTag::Insert => '+',
                ChangeTag::Equal => continue,
            };
            write!(f, "\n    {sign} {}", change.value().trim_end_matches('\n'))?;
        }
        Ok(())
    }
}
