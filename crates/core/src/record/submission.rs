//! The options of a submission that most jobs do not use.

use std::sync::Arc;

use crate::record::{Bulk, Command, Job, JobId, NewJob, SENDER_PREFIX, Span, Timestamp};

/// The rarely used fields of a [`NewJob`].
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct NewJobExtra {
    /// The time from the job's creation until it is due. It replaces [`NewJob::scheduled_at`].
    pub delay: Option<Span>,
    /// Whether to refuse this manual retry if its job was retried or dismissed since [`NewJob::id_sequence`].
    pub is_only_retry: bool,
    pub trace: Option<Arc<TraceContext>>,
    /// Set for a follow-up, which does not become a child: [`NewJob::parent`] then only fences the submission. It is
    /// the first job of the submitter's retry chain, so that a retry can repeat the submission.
    pub submitted_by: Option<JobId>,
    /// See [`crate::Job::submitter`].
    pub submitter: Option<Arc<String>>,
}

/// The W3C trace context that a job's process continues.
#[derive(Debug, Clone, PartialEq, Eq, GetSize)]
pub struct TraceContext {
    /// The value of `traceparent`.
    pub parent: String,
    /// The value of `tracestate`, which may be empty.
    pub state: String,
}

impl NewJob {
    /// Returns the requested start of the job, if it is created at `created_at`.
    pub(crate) fn start_time(&self, created_at: Timestamp) -> Option<Timestamp> {
        let delay = self.extra.as_ref().and_then(|extra| extra.delay);
        delay.map(|delay| created_at.plus(delay)).or(self.scheduled_at)
    }

    pub(crate) fn is_only_retry(&self) -> bool {
        self.extra.as_ref().is_some_and(|extra| extra.is_only_retry)
    }

    pub(crate) fn submitted_by(&self) -> Option<JobId> {
        self.extra.as_ref()?.submitted_by
    }

    /// Returns the job that will wait for this one as its child.
    pub(crate) fn parent_id(&self) -> Option<JobId> {
        self.parent.filter(|_| self.submitted_by().is_none()).map(|parent| parent.job)
    }
}

impl Job {
    /// Checks whether [`Command::Correct`] applies. A step gets its parameters from its run, and a sender from the cluster.
    pub fn can_be_corrected(&self) -> bool {
        self.is_claimable()
            && self.has_process()
            && self.step().is_none()
            && !self.spec.action.starts_with(SENDER_PREFIX)
    }
}

impl Command {
    /// Names the user who submits the command's jobs, if it has any.
    pub fn set_submitter(&mut self, user: &str) {
        let user = Some(Arc::new(user.to_owned()));
        let set = |job: &mut NewJob| job.extra.get_or_insert_default().submitter.clone_from(&user);
        if let Self::Submit(job) = self {
            set(job);
        } else if let Self::SubmitAll(jobs) = self {
            jobs.iter_mut().for_each(set);
        } else if let Self::RunCron { options: Some(options), .. } = self {
            options.submitter = user;
        } else if let Self::Bulk(bulk) = self
            && let Bulk::Retry(jobs) = &mut **bulk
        {
            jobs.iter_mut().for_each(set);
        }
    }
}
