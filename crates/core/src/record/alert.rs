//! Alert settings: which events are reported, for which subjects, and through which notifiers.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU32;

use derive_more::{Deref, Display};

use crate::record::{ActionName, CronKey, Parameters, Slow, Span};

/// An action, schedule or check whose health is tracked.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Display)]
pub enum Subject {
    /// An action, by name.
    #[display("the action \"{_0}\"")]
    Action(ActionName),
    /// One schedule of an action.
    #[display("the {_0} of \"{}\"", _0.action)]
    Schedule(CronKey),
    /// An external job that reports its runs, by name.
    #[display("the check \"{_0}\"")]
    Check(String),
    /// A condition of the cluster itself, by its title, such as `replica 000000000002 is unreachable`.
    #[display("the condition \"{_0}\"")]
    Condition(String),
}

named_enum! {
    /// The kind of event that a notification reports.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
    pub enum Occasion {
        /// A job failed and will not be retried.
        Failure = "failure",
        /// The first success after a failure or a `missing` alarm.
        Recovery = "recovery",
        /// Any success.
        Success = "success",
        /// A job has not started within [`Alerts::late`].
        Late = "late",
        /// A job has run for longer than [`Alerts::slow`].
        Slow = "slow",
        /// There was no success within [`Alerts::expect_every`].
        Missing = "missing",
        /// Ticks were skipped unintentionally, or a job expired before it started.
        Skipped = "skipped",
        /// The worker that ran a job died.
        WorkerLost = "worker_lost",
        /// A step of a workflow waits for a person.
        Approval = "approval",
        /// A user is testing the notifier.
        Test = "test",
    }
}

/// A `notify` table. It dereferences to its notifiers.
#[derive(Debug, Clone, PartialEq, Eq, Default, Deref)]
pub struct Notify {
    /// Notifier names by occasion. An empty set disables notifications, and an absent occasion inherits them.
    #[deref]
    pub notifiers: BTreeMap<Occasion, BTreeSet<String>>,
    /// The number of failures in a row from which they are reported. `None` inherits it.
    pub after: Option<NonZeroU32>,
}

impl FromIterator<(Occasion, BTreeSet<String>)> for Notify {
    fn from_iter<I: IntoIterator<Item = (Occasion, BTreeSet<String>)>>(notifiers: I) -> Self {
        Self { notifiers: notifiers.into_iter().collect(), after: None }
    }
}

impl<const N: usize> From<[(Occasion, BTreeSet<String>); N]> for Notify {
    fn from(notifiers: [(Occasion, BTreeSet<String>); N]) -> Self {
        notifiers.into_iter().collect()
    }
}

/// The alert settings of a subject. A schedule inherits unset values from its action.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Alerts {
    /// The notifiers for each occasion. An alarm or approval that is configured nowhere uses the `failure` notifiers.
    pub notify: Notify,
    /// The longest acceptable delay between a job becoming due and starting. Not used for checks.
    pub late: Option<Span>,
    /// The longest acceptable duration of a run.
    pub slow: Option<Slow>,
    /// The longest acceptable time between successes. For an action, any of its jobs counts.
    pub expect_every: Option<Span>,
}

/// A notification channel. Each notification is a job of the notifier's action.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Notifier {
    /// The action that delivers notifications. For mail and webhooks, it is [`SENDER_PREFIX`] plus the
    /// notifier's name.
    pub action: ActionName,
    /// The parameters that its jobs get in addition to the [`crate::Notification`].
    pub parameters: Parameters,
    /// The number of notifications per action and occasion that are sent individually within `storm_within`.
    pub storm_max: NonZeroU32,
    /// The length of a storm window. When it ends, the remaining notifications are sent as one summary.
    pub storm_within: Span,
}

/// The name prefix of the actions that send mail and call webhooks for notifiers. No other action name
/// contains a space, and only the cluster creates jobs of these actions.
pub const SENDER_PREFIX: &str = "notify ";

/// The exit code of a sender's job when the server has refused the message permanently. It is not retried.
pub const SENDER_EXIT_REFUSED: i32 = 2;

/// The `[cluster]` table: alerts about replicas, workers, disks and certificates.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterAlerts {
    /// The notifiers that get a message when a condition starts and when it ends.
    pub notify: BTreeSet<String>,
    /// How long a condition must be present, or absent, before that is reported.
    pub grace: Span,
    /// The URL that replicas call while the cluster can commit. It may name secrets.
    pub heartbeat: Option<String>,
    /// The time between two such calls of one replica.
    pub heartbeat_every: Span,
}

impl ClusterAlerts {
    pub const DEFAULT: Self = Self {
        notify: BTreeSet::new(),
        // Long enough for an election or the restart of a replica, so that a rolling upgrade sends no message.
        grace: Span::from_ms(30_000),
        heartbeat: None,
        // The shortest period that heartbeat services commonly offer.
        heartbeat_every: Span::from_ms(60_000),
    };
}

impl Subject {
    /// Returns the name of the subject's action, or `None` for a check.
    pub fn action(&self) -> Option<&str> {
        match self {
            Self::Action(action) | Self::Schedule(CronKey { action, .. }) => Some(action),
            Self::Check(_) | Self::Condition(_) => None,
        }
    }

    /// Returns the action of a schedule. Any other subject is returned unchanged.
    pub(crate) fn whole(&self) -> Self {
        self.action().map_or_else(|| self.clone(), |action| Self::Action(action.into()))
    }
}

impl Occasion {
    /// The occasions that can appear in a [`Notify`].
    pub const DECLARED: [Self; 9] = [
        Self::Failure,
        Self::Recovery,
        Self::Success,
        Self::Late,
        Self::Slow,
        Self::Missing,
        Self::Skipped,
        Self::WorkerLost,
        Self::Approval,
    ];
}
