//! Failed work: the error of a job, its cause, and the groups of jobs that share one.

use std::collections::BTreeSet;
use std::sync::Arc;

use derive_more::Display;
use uuid::Uuid;

use crate::record::{
    ActionName, Detail, Exit, ExitCause, Job, JobId, Level, ScheduleName, Status, Timestamp,
    WorkerId, limits,
};

/// A hash of an error line without its numbers and ids, written as 12 hexadecimal digits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Display, GetSize)]
#[display("{_0:012x}")]
pub struct CauseId(pub u64);

/// The latest error of a job. A retry has that of the job before it, until it fails or succeeds itself.
#[derive(Debug, Clone, PartialEq, Eq, GetSize)]
pub struct LastError {
    pub cause: CauseId,
    /// The last error line or, without one, the way in which the job ended.
    pub text: Detail,
    pub exit_code: Option<i32>,
}

/// The properties that the jobs of a [`FailureGroup`] share.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct FailureKey {
    pub action: ActionName,
    /// Whether a schedule created the jobs, so that its successes settle them.
    pub is_scheduled: bool,
    /// The name of that schedule, if it has one.
    pub schedule: Option<ScheduleName>,
    /// The worker of the jobs of an `everywhere` schedule.
    pub worker: Option<WorkerId>,
    pub is_backfill: bool,
    pub cause: CauseId,
}

/// The latest job of a piece of unresolved work.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct FailedJob {
    /// The scheduled time for the job of a schedule, and otherwise the time of the failure.
    pub at: Timestamp,
    pub job: JobId,
    /// The first job of its retry chain, which identifies the work.
    pub first: JobId,
    /// Its closest unfinished ancestor.
    pub parent: Option<JobId>,
    /// The predecessor whose failure canceled it, and with whose retry it returns.
    pub after: Option<JobId>,
}

/// The unresolved jobs of one action or schedule that have the same cause.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FailureGroup {
    pub key: FailureKey,
    /// The latest error.
    pub error: Arc<LastError>,
    /// The time of the first failure since the group was last empty.
    pub since: Timestamp,
    /// The time of the latest failure.
    pub latest: Timestamp,
    pub jobs: BTreeSet<FailedJob>,
}

/// The unresolved work of an action that retention or [`limits::UNRESOLVED_MAX`] has recently removed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct RemovedWork {
    pub count: u64,
    /// The time of the latest removal.
    pub at: Timestamp,
}

impl CauseId {
    /// The cause of all errors beyond the limits on groups.
    pub const OTHER: Self = Self(0);

    /// Hashes the words of a text, except for those that vary between jobs. `kind` keeps apart texts that differ only in
    /// a number that matters. The result is stored, so a change needs a feature level.
    pub(crate) fn of(kind: u64, text: &str) -> Self {
        let is_in_word = |letter: char| letter.is_alphanumeric() || "-_@.+".contains(letter);
        let words = text.split(|letter| !is_in_word(letter)).map(|word| word.trim_matches('.'));
        let mut bytes = kind.to_be_bytes().to_vec();
        for word in words.flat_map(constant_parts) {
            bytes.extend(word.bytes().chain(*b" "));
        }
        Self(Uuid::new_v5(&Uuid::NAMESPACE_OID, &bytes).as_u64_pair().0 >> 16)
    }

    /// Parses the form that `Display` writes.
    pub fn parse(text: &str) -> Option<Self> {
        u64::from_str_radix(text, 16).ok().map(Self).filter(|id| id.to_string() == text)
    }
}

/// Splits a word at its dots, and drops mail addresses, parts with a digit, and long hexadecimal parts.
fn constant_parts(word: &str) -> impl Iterator<Item = &str> {
    let is_id = |part: &str| {
        part.contains(|letter: char| letter.is_ascii_digit())
            || part.len() >= 6 && part.bytes().all(|byte| byte.is_ascii_hexdigit())
    };
    let is_address = word.contains('@');
    word.split('.').filter(move |part| !part.is_empty() && !is_address && !is_id(part))
}

impl LastError {
    /// Returns the error for a line of output, or `None` if the line is blank.
    pub(crate) fn of_line(line: &str, exit_code: Option<i32>) -> Option<Self> {
        let line = line.trim();
        let end = line.floor_char_boundary(limits::ERROR_LINE_BYTES_MAX);
        let text = Detail::verbatim(line.get(..end)?);
        // Numbers of different lengths move the cut, so the words near it must not count.
        let words = text.as_stored().split_whitespace().take(limits::CAUSE_WORDS_MAX);
        let cause = CauseId::of(0, &words.collect::<Vec<_>>().join(" "));
        (!text.as_stored().is_empty()).then_some(Self { cause, text, exit_code })
    }

    /// Checks whether `wanted` is the id of its cause or a part of its text.
    pub fn matches(&self, wanted: &str) -> bool {
        match CauseId::parse(wanted) {
            Some(cause) => cause == self.cause,
            None => self.text.to_string().contains(wanted),
        }
    }
}

impl FailedJob {
    /// Returns the lowest value with this time and job, for ranges.
    pub(crate) const fn lowest(at: Timestamp, job: JobId) -> Self {
        Self { at, job, first: JobId::from_bytes([0; 16]), parent: None, after: None }
    }
}

impl RemovedWork {
    pub(crate) fn is_recent(self, now: Timestamp) -> bool {
        now < self.at.plus(limits::REMOVED_WORK_SHOWN_FOR)
    }
}

impl Exit {
    /// Checks whether the process exited with an error by itself, so that its output says why.
    pub const fn is_own_failure(&self) -> bool {
        let is_own = matches!(
            self.cause,
            ExitCause::Own
                | ExitCause::AskedToWait(_)
                | ExitCause::NoRetry
                | ExitCause::RetryAfter(_)
                | ExitCause::HoldKey(_)
        );
        is_own && self.code != 0 && self.signal.is_none()
    }
}

impl Job {
    /// Checks whether the job has failed, or has expired after an attempt, and was neither retried nor dismissed.
    pub fn is_failed_work(&self) -> bool {
        self.is_finished()
            && self.counts_as_failure(Level::NEWEST)
            && self.extra().retried_by.is_none()
            && !self.extra().is_dismissed
    }

    /// Checks whether `next` is the next try of the same work. The repetition of a success is new work, which only its
    /// chain shows once the success has been deleted.
    pub fn is_continued_by(&self, next: &Self) -> bool {
        self.extra().retried_by == Some(next.id)
            && self.status != Status::Done
            && (self.status != Status::Deleted || self.first() == next.first())
    }

    /// Returns the exit code of its last attempt, of its failed step, or of the job that it retries.
    pub(crate) fn last_exit_code(&self) -> Option<i32> {
        self.exit_code().or_else(|| self.extra().last_error.as_ref()?.exit_code)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cause(line: &str) -> CauseId {
        LastError::of_line(line, None).unwrap().cause
    }

    #[test]
    fn a_cause_ignores_numbers_and_ids() {
        for (one, other) in [
            ("order 7: 10.0.0.1:5432 refused", "order 1234: 10.0.0.22:5433 refused"),
            ("no row 1fcf4c0f-ffab-471a-8839-5dcb631b2f7b.", "no row abcdefab."),
            ("2027-01-02T03:04:05Z cus_9xKq: timeout", "2027-11-12T13:14:15Z cus_Zp41: timeout"),
            ("cannot mail ann.lee@example.org", "cannot mail bob@example.com"),
        ] {
            assert_eq!(cause(one), cause(other), "{one}");
        }
    }

    #[test]
    fn other_words_are_another_cause() {
        assert_ne!(cause("connection refused"), cause("connection reset"));
        assert_ne!(cause("psycopg2.OperationalError"), cause("psycopg2.DataError"));
    }
}
