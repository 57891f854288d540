//! The options of a submission that most jobs do not use.

use std::sync::Arc;

use crate::record::{
    After, Bulk, Command, Job, JobId, NewJob, Parameters, Replace, SENDER_PREFIX, Span, Start,
    Timestamp,
};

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
    /// Whether that user may change only their own jobs.
    pub is_restricted: bool,
    /// The unfinished parent of the canceled job that this one retries. The retry takes that child's place.
    pub returns_to: Option<JobId>,
    pub replace: Option<Replace>,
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

    /// Returns when the job would be due if it were created at `now`, unless that depends on other jobs.
    pub(crate) fn due_at(&self, now: Timestamp) -> Option<Timestamp> {
        let waits = matches!(self.start.as_deref(), Some(Start::After(_)));
        (!waits).then(|| self.start_time(now).unwrap_or(now))
    }

    /// Checks whether its submitter may move the job that holds its unique key. A job may move only what it has submitted.
    pub(crate) fn may_move(&self, twin: &Job) -> bool {
        if self.parent.is_some() {
            return (twin.extra().parent, twin.extra().submitted_by)
                == (self.parent_id(), self.submitted_by());
        }
        self.extra
            .as_ref()
            .is_none_or(|extra| !extra.is_restricted || extra.submitter == twin.submitter)
    }

    pub(crate) fn is_only_retry(&self) -> bool {
        self.extra.as_ref().is_some_and(|extra| extra.is_only_retry)
    }

    pub(crate) fn submitted_by(&self) -> Option<JobId> {
        self.extra.as_ref()?.submitted_by
    }

    /// Returns the job that will wait for this one as its child.
    pub(crate) fn parent_id(&self) -> Option<JobId> {
        let submitter = self.parent.filter(|_| self.submitted_by().is_none());
        submitter.map(|parent| parent.job).or_else(|| self.returns_to())
    }

    /// Returns [`NewJobExtra::returns_to`], which counts only for a retry that no run submits.
    pub(crate) fn returns_to(&self) -> Option<JobId> {
        self.retry_from.filter(|_| self.parent.is_none()).and(self.extra.as_ref()?.returns_to)
    }
}

impl Job {
    /// Returns the value with which a [`Command::Update`] replaces exactly its present parameters.
    pub fn parameters_fingerprint(&self) -> u64 {
        self.spec.parameters.as_ref().unwrap_or(&Parameters::new()).fingerprint()
    }

    /// Checks whether [`Command::Correct`] applies.
    pub fn can_be_corrected(&self) -> bool {
        self.is_claimable() && self.has_own_parameters()
    }

    /// Checks whether [`Command::Update`] applies. A blocked step starts when its run releases it.
    pub fn can_move(&self) -> bool {
        self.is_claimable() || self.is_blocked() && self.step().is_none()
    }

    /// Checks whether a client may change its parameters. A step gets them from its run, and a sender from the cluster.
    pub fn has_own_parameters(&self) -> bool {
        self.has_process() && self.step().is_none() && !self.spec.action.starts_with(SENDER_PREFIX)
    }

    /// Returns the predecessors of a job that was never released. A tick waits only for the order of its schedule.
    pub fn awaited(&self) -> Option<&After> {
        let flow = self.extra().flow.as_ref()?;
        flow.after.as_ref().filter(|_| flow.is_blocked && self.extra().cron.is_none())
    }
}

impl Command {
    /// Names the user who submits the command's jobs, if it has any.
    pub fn set_submitter(&mut self, user: &str, is_restricted: bool) {
        let user = Some(Arc::new(user.to_owned()));
        let set = |job: &mut NewJob| {
            let extra = job.extra.get_or_insert_default();
            extra.submitter.clone_from(&user);
            extra.is_restricted = is_restricted;
        };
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
