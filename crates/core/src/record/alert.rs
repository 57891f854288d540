//! What people want to be told, of what, and by which way.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::num::NonZeroU32;

use crate::record::{CronKey, Parameters, Span};

/// Something that succeeds or fails again and again.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Subject {
    /// An action, by its name.
    Action(String),
    /// One schedule of an action.
    Schedule(CronKey),
    /// A job that runs elsewhere and reports in, by its name.
    Check(String),
    /// A condition of the cluster itself, by its title, such as `replica 000000000002 is unreachable`.
    Condition(String),
}

/// What can be told.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Occasion {
    /// A job has failed, and nothing retries it.
    Failure,
    /// The first success after a failure, or after one was missing.
    Recovery,
    /// Any success.
    Success,
    /// A job has not started within [`Alerts::late`].
    Late,
    /// A job runs for longer than [`Alerts::slow`].
    Slow,
    /// There was no success within [`Alerts::expect_every`].
    Missing,
    /// Ticks became no job though nobody wanted that, or a job expired before it started.
    Skipped,
    /// A job has lost its worker to death.
    WorkerLost,
    /// Somebody tries a notifier.
    Test,
}

/// The names of notifiers by what they tell. An empty list says that nobody is told; an occasion that is not
/// there says nothing.
pub type Notify = BTreeMap<Occasion, BTreeSet<String>>;

/// What is told of a subject. Where a schedule says nothing, its action does.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Alerts {
    /// Who is told what. An alarm of which nothing is said anywhere goes where a failure does.
    pub notify: Notify,
    /// A job is to start so long after it is due. Nothing to a check.
    pub late: Option<Span>,
    /// A run is to be over after so long.
    pub slow: Option<Span>,
    /// There is to be a success so often. That of an action is met by any of its jobs.
    pub expect_every: Option<Span>,
}

/// A way to people: each notification is a job of its action.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Notifier {
    /// Any action; for mail and webhooks the declared one that has [`SENDER_PREFIX`] before the notifier's name.
    pub action: String,
    /// What its jobs are told beside the [`crate::Notification`].
    pub parameters: Parameters,
    /// So many notifications of one action and occasion are sent one by one within `storm_within`.
    pub storm_max: NonZeroU32,
    /// At the end of this time the others are sent as one.
    pub storm_within: Span,
}

/// How the actions begin that send mail and call webhooks for a notifier. No other name has a blank,
/// and only the cluster creates their jobs.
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

impl Subject {
    /// The action that it is, or belongs to.
    pub fn action(&self) -> Option<&str> {
        match self {
            Self::Action(action) | Self::Schedule(CronKey { action, .. }) => Some(action),
            Self::Check(_) | Self::Condition(_) => None,
        }
    }

    /// The action of a schedule; anything else itself.
    pub(crate) fn whole(&self) -> Self {
        self.action().map_or_else(|| self.clone(), |action| Self::Action(action.to_owned()))
    }
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Action(action) => write!(f, "the action \"{action}\""),
            Self::Schedule(cron) => write!(f, "the {cron} of \"{}\"", cron.action),
            Self::Check(name) => write!(f, "the check \"{name}\""),
            Self::Condition(title) => write!(f, "the condition \"{title}\""),
        }
    }
}

impl Occasion {
    /// Those that can stand in a [`Notify`].
    pub const DECLARED: [Self; 8] = [
        Self::Failure,
        Self::Recovery,
        Self::Success,
        Self::Late,
        Self::Slow,
        Self::Missing,
        Self::Skipped,
        Self::WorkerLost,
    ];

    /// Its name in files, in the API and in the log.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Failure => "failure",
            Self::Recovery => "recovery",
            Self::Success => "success",
            Self::Late => "late",
            Self::Slow => "slow",
            Self::Missing => "missing",
            Self::Skipped => "skipped",
            Self::WorkerLost => "worker_lost",
            Self::Test => "test",
        }
    }

    /// The one of this name.
    pub fn named(name: &str) -> Option<Self> {
        Self::DECLARED.into_iter().chain([Self::Test]).find(|one| one.name() == name)
    }
}
