//! How the runs of an action, a schedule or a check have ended lately, and the alarms that are set.

use std::collections::BTreeMap;

use crate::record::{JobId, Span, Status, Subject, Timestamp, TokenHash, WorkerId};

/// How a subject is doing. It outlives the jobs that it speaks of.
///
/// A job of a schedule fails for that schedule alone, and succeeds for its action as well.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Health {
    /// Of what.
    pub subject: Subject,
    /// The last run that ended and that nothing retries.
    pub last: Option<LastRun>,
    /// When the last one succeeded.
    pub last_success: Option<Timestamp>,
    /// The failures since then.
    pub failing: Option<Failing>,
    /// By when the next success is expected.
    pub missing: Alarm,
    /// Of a check that has reported a start and no end: when that was.
    pub started_at: Option<Timestamp>,
    /// By when such a check is expected to end.
    pub slow: Alarm,
    /// Of a check that has a URL: the hash of the secret in it.
    pub secret: Option<TokenHash>,
    /// The unfinished runs of a check that has `slow`, oldest first. Empty below the sixth level.
    pub runs: Vec<CheckRun>,
    /// With `everywhere` and `expect_every`, the deadline for each worker's next success. Empty below the
    /// sixth level.
    pub workers: BTreeMap<WorkerId, Alarm>,
}

/// A run of a check that has reported its start and not its end.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CheckRun {
    /// The id that its client gave it, if any.
    pub id: Option<String>,
    /// When the start was reported.
    pub started_at: Timestamp,
}

/// How a run has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LastRun {
    /// Its job; a check has none.
    pub job: Option<JobId>,
    /// When.
    pub at: Timestamp,
    /// As what; of a check `done` or `error`.
    pub status: Status,
    /// What its process returned, if it did.
    pub exit_code: Option<i32>,
}

/// Failures in a row.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Failing {
    /// When the first of them was.
    pub since: Timestamp,
    /// How many there are.
    pub count: u64,
    /// The last of them.
    pub last: LastRun,
    /// [`crate::Job::first`] of that one: a retry by hand counts for the schedule that it came from.
    pub line: Option<JobId>,
}

/// Something is expected by an instant.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Alarm {
    /// Nothing is.
    #[default]
    Off,
    /// It is raised then.
    Set(Timestamp),
    /// The instant has passed, and that was told.
    Raised(Timestamp),
}

/// What a job that runs elsewhere reports.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Report {
    /// It has started.
    Start,
    /// It has succeeded.
    Success,
    /// It has failed.
    Failure {
        /// What its process returned, if that is known.
        exit_code: Option<i32>,
        /// The end of what it printed: at most [`crate::limits::REPORT_OUTPUT_BYTES_MAX`].
        output: String,
    },
}

impl Health {
    /// Of something that has not run yet.
    pub fn new(subject: Subject) -> Self {
        Self {
            subject,
            last: None,
            last_success: None,
            failing: None,
            missing: Alarm::Off,
            started_at: None,
            slow: Alarm::Off,
            secret: None,
            runs: Vec::new(),
            workers: BTreeMap::new(),
        }
    }

    /// Whether a success would be a recovery.
    pub fn is_failing(&self) -> bool {
        self.failing.is_some() || self.missing.raised().is_some()
    }

    /// Whether it needs somebody.
    pub fn is_troubled(&self) -> bool {
        self.is_failing() || self.slow.raised().is_some()
    }

    /// When the first of its alarms is due.
    pub(crate) fn due(&self) -> Option<Timestamp> {
        let alarms = [&self.missing, &self.slow].into_iter().chain(self.workers.values());
        alarms.filter_map(|alarm| alarm.due()).min()
    }
}

impl Alarm {
    /// One that is due so long after an instant, if there is such a length.
    pub(crate) fn after(from: Timestamp, span: Option<Span>) -> Self {
        span.map_or(Self::Off, |span| Self::Set(from.plus(span)))
    }

    /// When it is due, if it is set.
    pub fn due(self) -> Option<Timestamp> {
        if let Self::Set(at) = self { Some(at) } else { None }
    }

    /// When it was due, if it is raised.
    pub fn raised(self) -> Option<Timestamp> {
        if let Self::Raised(at) = self { Some(at) } else { None }
    }
}
