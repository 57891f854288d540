//! The identities under which history, statistics and revisions store actions, schedules and teams.
//!
//! A rename changes no identity. The types do not convert to names, so only `state/identities.rs` can translate them.

use std::sync::Arc;

use derive_more::Deref;

use crate::record::{ActionName, Job, ScheduleName};

/// Separates a name from its number. A declared name has no control characters.
const SEPARATOR: char = '\u{1f}';

macro_rules! keys {
    ($($(#[$about:meta])* $id:ident,)*) => {$(
        $(#[$about])*
        #[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
        pub struct $id(String);

        impl $id {
            /// Returns the identity of a holder of a name. The number counts the earlier holders that keep theirs.
            pub(crate) fn new(name: &str, number: usize) -> Self {
                Self(if number == 0 { name.to_owned() } else { format!("{name}{SEPARATOR}{number}") })
            }

            pub fn from_key(key: impl Into<String>) -> Self {
                Self(key.into())
            }

            /// Returns the stored form. It is not a name, and must not be shown.
            pub fn key(&self) -> &str {
                &self.0
            }

            pub(crate) fn first_name(&self) -> &str {
                self.0.split(SEPARATOR).next().unwrap_or_default()
            }
        }
    )*};
}

keys! {
    /// The identity of an action.
    ActionId,
    /// The identity of a schedule within its action. A [`CronId`](crate::CronId) does not outlive a removal, and this does.
    ScheduleId,
}

/// The identity of a team: the number of the command that created it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct TeamId(pub u64);

/// The identity of an action or schedule.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum SubjectId {
    Action(ActionId),
    Schedule(ActionId, ScheduleId),
}

/// The name of an action, or of a schedule within its action, whatever that action is called.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum SubjectName {
    Action(ActionName),
    /// The name is empty for the unnamed schedule.
    Schedule(ActionId, ScheduleName),
}

/// A finished job as history stores it, with identities in place of the names of its action and its steps' actions.
/// [`State::job_from_history`](crate::State::job_from_history) returns it with the current names.
#[derive(Debug, Clone, Deref)]
pub struct StoredJob {
    action: ActionId,
    #[deref(forward)]
    pub(crate) job: Arc<Job>,
}

impl SubjectId {
    pub const fn action(&self) -> &ActionId {
        let (Self::Action(action) | Self::Schedule(action, _)) = self;
        action
    }

    /// Returns the stored form: the action's key and, for a schedule, NUL and its own key.
    pub fn key(&self) -> String {
        match self {
            Self::Action(action) => action.0.clone(),
            Self::Schedule(action, schedule) => format!("{}\0{}", action.0, schedule.0),
        }
    }

    pub fn from_key(key: &str) -> Self {
        match key.split_once('\0') {
            None => Self::Action(ActionId::from_key(key)),
            Some((action, schedule)) => {
                Self::Schedule(ActionId::from_key(action), ScheduleId::from_key(schedule))
            }
        }
    }

    pub(crate) fn first_name(&self) -> SubjectName {
        match self {
            Self::Action(action) => SubjectName::Action(action.first_name().into()),
            Self::Schedule(action, own) => {
                SubjectName::Schedule(action.clone(), own.first_name().into())
            }
        }
    }
}

impl SubjectName {
    pub(crate) fn id(&self, number: usize) -> SubjectId {
        match self {
            Self::Action(name) => SubjectId::Action(ActionId::new(name, number)),
            Self::Schedule(action, name) => {
                SubjectId::Schedule(action.clone(), ScheduleId::new(name, number))
            }
        }
    }

    /// Returns the name for the history of a removed subject, while a renamed one has its name.
    pub(crate) fn removed(&self) -> Self {
        let mark = |name: &str| format!("{name} (removed)");
        match self {
            Self::Action(name) => Self::Action(mark(name).into()),
            Self::Schedule(action, name) => Self::Schedule(action.clone(), mark(name).into()),
        }
    }
}

impl StoredJob {
    /// Wraps a record that already has identities, such as one that was read from history.
    pub fn from_record(job: Arc<Job>) -> Self {
        Self { action: ActionId::from_key(&job.spec.action), job }
    }

    pub const fn action(&self) -> &ActionId {
        &self.action
    }
}
