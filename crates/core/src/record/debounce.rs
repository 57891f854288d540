//! The records of debouncing, whose rules are in `change/debounce.rs`.

use crate::record::{Job, JobId, NewJob, Span, Status, Timestamp};

/// The request to replace the waiting job that has a submission's unique key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Replace {
    /// The longest time from [`Debounce::since`] until the job is due.
    pub delay_max: Option<Span>,
}

/// The state of a job that a [`Replace`] has created or changed. Its retries have one too.
#[derive(Debug, Clone, Copy, PartialEq, Eq, GetSize)]
pub struct Debounce {
    /// The time of the first submission that this job stands for.
    pub since: Timestamp,
    /// Whether it has the values of a later submission than the one that created it.
    pub is_merged: bool,
    /// The job that has a newer value. This one then does not start again.
    pub replaced_by: Option<JobId>,
}

impl NewJob {
    pub fn replace(&self) -> Option<Replace> {
        self.extra.as_ref()?.replace
    }
}

impl Job {
    pub fn debounce(&self) -> Option<&Debounce> {
        self.extra().debounce.as_deref()
    }

    /// Returns its unique key, if it is debounced and has the newest value of that key.
    pub(crate) fn debounced_key(&self) -> Option<&String> {
        self.debounce()?.replaced_by.is_none().then_some(self.policy.unique_key.as_ref()?)
    }

    /// Returns the job that replaces it, unless it is running or waiting for its children.
    pub(crate) fn outdated_by(&self) -> Option<JobId> {
        self.debounce()?.replaced_by.filter(|_| self.is_unstarted())
    }

    /// Checks whether it waits for the first attempt of its work.
    pub(crate) fn is_fresh(&self) -> bool {
        self.status == Status::Waiting
            && self.is_unstarted()
            && self.extra().attempt_count == 0
            && self.retry_from == self.id
    }

    /// Checks whether later submissions have overwritten what `new` could be compared with.
    pub(crate) fn has_merged_past(&self, new: &NewJob) -> bool {
        self.debounce().is_some_and(|it| it.is_merged)
            && self.spec.action == new.spec.action
            && self.policy.unique_key == new.policy.unique_key
    }
}
