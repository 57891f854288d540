//! The recent outcomes and alarms of actions, schedules and checks.

use std::collections::BTreeMap;

use crate::record::{JobId, LongRun, Span, Status, Subject, Timestamp, TokenHash, WorkerId};

/// The health of a subject. The record outlives the jobs that it refers to.
///
/// A scheduled job's failure counts only for its schedule. Its success also counts for the action.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Health {
    pub subject: Subject,
    /// The last finished run that was not retried.
    pub last: Option<LastRun>,
    pub last_success: Option<Timestamp>,
    /// The failures since the last success.
    pub failing: Option<Failing>,
    /// The deadline for the next success.
    pub missing: Alarm,
    /// For a check that has reported a start but no outcome, the time of the start.
    pub started_at: Option<Timestamp>,
    /// The deadline for a started check to report its outcome.
    pub slow: Alarm,
    /// For a check with a URL, the hash of the URL's secret.
    pub secret: Option<TokenHash>,
    /// The unfinished runs of a check that has `slow`, oldest first. Empty below the sixth level.
    pub runs: Vec<CheckRun>,
    /// With `everywhere` and `expect_every`, the deadline for each worker's next success. Empty below the
    /// sixth level.
    pub workers: BTreeMap<WorkerId, Alarm>,
    /// With `slow = "auto"`, the durations of the last successful runs, oldest first.
    pub durations: Vec<Span>,
    /// With `slow = "auto"`, the last long runs, oldest first. Empty below the seventh level.
    pub long_runs: Vec<LongRun>,
}

/// A run of a check that has reported its start and not its end.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CheckRun {
    /// The id that its client gave it, if any.
    pub id: Option<String>,
    /// When the start was reported.
    pub started_at: Timestamp,
}

/// The outcome of a finished run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LastRun {
    /// `None` for a check.
    pub job: Option<JobId>,
    /// The time at which the run ended.
    pub at: Timestamp,
    /// The final status. For a check it is `done` or `error`.
    pub status: Status,
    /// The exit code, if the process exited.
    pub exit_code: Option<i32>,
}

/// A streak of consecutive failures.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Failing {
    /// The time of the first failure.
    pub since: Timestamp,
    pub count: u64,
    /// The most recent failure.
    pub last: LastRun,
    /// The [`crate::Job::first`] of the most recent failure, so that a manual retry counts for the original
    /// schedule. `None` for a check, and after that work was dismissed.
    pub line: Option<JobId>,
}

/// A deadline that triggers a notification when it passes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, GetSize)]
pub enum Alarm {
    /// No deadline is set.
    #[default]
    Off,
    /// The alarm will be raised at this time.
    Set(Timestamp),
    /// The deadline at this time has passed and was reported.
    Raised(Timestamp),
}

/// A report from a check's external job.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Report {
    /// The job started.
    Start,
    /// The job succeeded.
    Success,
    /// The job failed.
    Failure {
        /// The exit code, if known.
        exit_code: Option<i32>,
        /// The tail of its output, at most [`crate::limits::REPORT_OUTPUT_BYTES_MAX`].
        output: String,
    },
}

impl Health {
    /// Creates the record for a subject that has not run yet.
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
            durations: Vec::new(),
            long_runs: Vec::new(),
        }
    }

    /// Checks whether the next success would be a recovery.
    pub fn is_failing(&self) -> bool {
        self.failing.is_some() || self.missing.raised().is_some()
    }

    /// Checks whether the subject is failing, missing or slow.
    pub fn is_troubled(&self) -> bool {
        self.is_failing() || self.slow.raised().is_some()
    }

    /// Returns the earliest deadline of its alarms.
    pub(crate) fn due(&self) -> Option<Timestamp> {
        let alarms = [&self.missing, &self.slow].into_iter().chain(self.workers.values());
        alarms.filter_map(|alarm| alarm.due()).min()
    }
}

impl Failing {
    /// Checks whether a user has given up on the most recent failure.
    pub const fn is_dismissed(&self) -> bool {
        self.last.job.is_some() && self.line.is_none()
    }
}

impl Alarm {
    /// Returns an alarm that is due `span` after `from`, or [`Self::Off`] without a span.
    pub(crate) fn after(from: Timestamp, span: Option<Span>) -> Self {
        span.map_or(Self::Off, |span| Self::Set(from.plus(span)))
    }

    /// Returns the deadline if the alarm is set and not yet raised.
    pub fn due(self) -> Option<Timestamp> {
        if let Self::Set(at) = self { Some(at) } else { None }
    }

    /// Returns the deadline if the alarm has been raised.
    pub fn raised(self) -> Option<Timestamp> {
        if let Self::Raised(at) = self { Some(at) } else { None }
    }
}
