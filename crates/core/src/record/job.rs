//! The job record, which lives in the state until the job finishes and in history afterwards.

use std::borrow::Borrow;
use std::collections::BTreeSet;
use std::sync::Arc;

use crate::record::bounds::count;
use crate::record::{
    ActionName, ActionTraits, Alarm, CapacityMap, Children, CronId, Debounce, DefaultedField,
    DefaultedFields, Detail, Ending, Epoch, Flow, JobId, JobOptions, JobResult, LastError, LeaseId,
    Names, NewJob, OnWorkerLoss, Parameters, Policy, ReportedProgress, ScheduledTime, SeriesPlace,
    Span, Status, Timeout, Timestamp, TokenHash, TraceContext, Usage, WorkerId, WorkflowRun,
};

/// The submitter's description of the work to run.
#[derive(Debug, Clone, PartialEq, Eq, GetSize)]
pub struct JobSpec {
    /// The name of the action.
    pub action: ActionName,
    /// The parameters for the command. `None` if none were set.
    pub parameters: Option<Parameters>,
    /// The worker capacity that the job needs. `None` if it was not set.
    pub capacity_map: Option<CapacityMap>,
    /// The time from the start of the process to SIGTERM.
    pub deadline: Option<Timeout>,
    /// The time from SIGTERM to SIGKILL.
    pub stop_timeout: Option<Timeout>,
}

impl JobSpec {
    /// Creates a spec that sets only the action.
    pub fn of(action: impl Into<ActionName>) -> Self {
        let (parameters, capacity_map, deadline, stop_timeout) = (None, None, None, None);
        Self { action: action.into(), parameters, capacity_map, deadline, stop_timeout }
    }
}

/// A job in the replicated state.
///
/// Every replica may hold hundreds of thousands of queued jobs. Fields that most of them do not use are in
/// [`JobExtra`], which is allocated on demand.
#[derive(Debug, Clone, PartialEq, Eq, GetSize)]
pub struct Job {
    pub id: JobId,
    /// The job that this one retries, or its own id if it is not a retry.
    pub retry_from: JobId,
    pub spec: JobSpec,
    pub policy: Policy,
    pub status: Status,
    /// The creation order, which breaks ties between jobs with the same `scheduled_at`.
    pub sequence: u64,
    /// The log time of its creation.
    pub created_at: Timestamp,
    /// The earliest time at which it can be claimed.
    pub scheduled_at: Timestamp,
    /// Whether `scheduled_at` is a delay after `created_at`, and not a time that the client chose.
    pub is_delayed: bool,
    /// The time of the last status change.
    pub last_updated: Timestamp,
    pub retries_left: u32,
    /// The number of retries that the original submission allowed.
    pub retries_total: u32,
    /// The names of the parameters that came from the action's defaults or config.
    pub from_config: Names,
    /// The other fields that follow the action's defaults. So does every unset field of `spec`.
    pub defaulted: DefaultedFields,
    /// The user who submitted it, if a client did. Automatic retries and steps inherit it.
    pub submitter: Option<Arc<String>>,
    /// The rarely used fields. Access them with [`Job::extra()`] and [`Job::extra_mut`].
    pub extra: LazyExtra,
}

/// The fields that a plain queued job does not need.
#[derive(Debug, Clone, PartialEq, Eq, Default, GetSize)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub struct JobExtra {
    /// The current or last worker. `None` before the first claim.
    pub worker: Option<WorkerId>,
    /// Whether to delete the job once its worker has stopped it.
    pub delete_requested: bool,
    /// Whether to cancel the job once its worker confirms that none of its processes is running.
    pub cancel_requested: bool,
    /// Whether the job ended because it was not claimed before [`Policy::expires_at`].
    pub is_expired: bool,
    /// The job's retry, if any. Only finished jobs are retried.
    pub retried_by: Option<JobId>,
    /// `None` after a success.
    pub last_error: Option<Arc<LastError>>,
    /// Whether a user has given up on its failed work, or on repeating its run from before a restore.
    pub is_dismissed: bool,
    /// Whether it was given another time while it waited.
    pub is_moved: bool,
    /// The earlier tries in its retry chain. `None` for the first job of a chain.
    pub retry_chain: Option<RetryChain>,
    /// The number of times that its worker died while running it.
    pub reclaims: u32,
    pub attempt_count: u32,
    /// The revision of its action's set at its last claim or, for a workflow run, at its submission. 0 if unknown.
    pub revision: u64,
    /// All attempts, oldest first, at most [`ATTEMPTS_MAX`](crate::limits::ATTEMPTS_MAX).
    pub attempts: Vec<Attempt>,
    /// Its place in a series, while it has a lease as part of one.
    pub series: Option<SeriesPlace>,
    /// The number of output lines over all attempts.
    pub line_count: u64,
    /// The size of its output and, once it has finished, of its record. Only the jobs of teams count this.
    pub stored_bytes: u64,
    /// The lease of the last attempt during which the job left its team. That attempt has no valid token.
    pub disowned_lease: Option<LeaseId>,
    /// The job whose process submitted this one, if any.
    pub parent: Option<JobId>,
    pub children: Children,
    /// The outcome that applies once its last child finishes. `None` if it is not waiting for children.
    pub ending: Option<Ending>,
    /// The hash of the current run's token, if it has one.
    pub token: Option<TokenHash>,
    /// The actions that this token may submit as independent jobs.
    pub submits: BTreeSet<String>,
    /// For a follow-up, the first job of the retry chain that submitted it. A retry inherits this.
    pub submitted_by: Option<JobId>,
    /// The submitter's trace context. Retries and steps inherit it.
    pub trace: Option<Arc<TraceContext>>,
    /// The end of its last snooze, or the new time of a job that has run or is for a tick. History finds such a job by
    /// `scheduled_at`, so that cannot change.
    pub snoozed_until: Option<Timestamp>,
    /// The cron that created the job, or `None` if a client submitted it. A retry inherits this.
    pub cron: Option<CronLink>,
    /// The moment that the job runs for, if it cannot be derived. Read it with [`Job::scheduled_time`].
    pub scheduled: Option<ScheduledTime>,
    /// The deadline for starting or, once running, for finishing.
    pub alarm: Alarm,
    /// The run time after which a `slow` notification is sent.
    pub slow: Option<Span>,
    pub result: Option<Arc<JobResult>>,
    /// How to read the result. A job can have this without a result, if its handler has returned nothing.
    pub result_encoding: Option<Arc<str>>,
    /// Its predecessors and its place in a workflow, if it has either.
    pub flow: Option<Box<Flow>>,
    /// The last report of the latest attempt.
    pub progress: Option<Arc<ReportedProgress>>,
    /// The day of `created_at` before a reset of log time changed it. Read it with [`Job::output_day`].
    pub first_day: Option<u32>,
    pub debounce: Option<Box<Debounce>>,
}

/// A summary of the earlier jobs in a retry chain.
#[derive(Debug, Clone, Copy, PartialEq, Eq, GetSize)]
pub struct RetryChain {
    /// The first job of the chain.
    pub first: JobId,
    /// The total number of attempts by the earlier jobs.
    pub attempts: u32,
}

impl JobExtra {
    /// The default value, as a constant.
    const NONE: Self = Self {
        worker: None,
        delete_requested: false,
        cancel_requested: false,
        is_expired: false,
        retried_by: None,
        last_error: None,
        is_dismissed: false,
        is_moved: false,
        retry_chain: None,
        reclaims: 0,
        attempt_count: 0,
        revision: 0,
        attempts: Vec::new(),
        series: None,
        line_count: 0,
        stored_bytes: 0,
        disowned_lease: None,
        parent: None,
        children: Children { total: 0, left: 0, failed: 0 },
        ending: None,
        token: None,
        submits: BTreeSet::new(),
        submitted_by: None,
        trace: None,
        snoozed_until: None,
        cron: None,
        scheduled: None,
        alarm: Alarm::Off,
        slow: None,
        result: None,
        result_encoding: None,
        flow: None,
        progress: None,
        first_day: None,
        debounce: None,
    };
}

/// A [`JobExtra`] that is allocated on the first write.
#[derive(Debug, Clone, Default, GetSize)]
pub struct LazyExtra(Option<Box<JobExtra>>);

impl LazyExtra {
    fn get(&self) -> &JobExtra {
        static NONE: JobExtra = JobExtra::NONE;
        self.0.as_deref().unwrap_or(&NONE)
    }
}

impl From<JobExtra> for LazyExtra {
    fn from(extra: JobExtra) -> Self {
        Self((extra != JobExtra::NONE).then(|| Box::new(extra)))
    }
}

impl PartialEq for LazyExtra {
    /// Compares by value, so an allocated default equals an unallocated one.
    fn eq(&self, other: &Self) -> bool {
        self.get() == other.get()
    }
}

impl Eq for LazyExtra {}

impl Borrow<JobExtra> for LazyExtra {
    fn borrow(&self) -> &JobExtra {
        self.get()
    }
}

/// The cron and tick that created a job.
#[derive(Debug, Clone, Copy, PartialEq, Eq, GetSize)]
pub struct CronLink {
    /// The cron, which may have been replaced or deleted since.
    pub id: CronId,
    /// `None` if the cron was run manually.
    pub tick: Option<Timestamp>,
}

/// One run of a job under one lease.
#[derive(Debug, Clone, PartialEq, Eq, GetSize)]
pub struct Attempt {
    /// The attempt number, from 1.
    pub number: u32,
    pub worker: WorkerId,
    /// The worker's host name at the time of the claim. Empty if it had none.
    pub host: String,
    pub epoch: Epoch,
    /// The fencing token.
    pub lease: LeaseId,
    /// The action's settings at the time of the claim.
    pub traits: ActionTraits,
    /// When the claim was committed.
    pub started_at: Timestamp,
    /// The end time and outcome. `None` while it runs.
    pub end: Option<(Timestamp, AttemptEnd)>,
    /// `None` while it runs, and if its worker did not measure it.
    pub usage: Option<Usage>,
}

/// The outcome of an attempt.
#[derive(Debug, Clone, PartialEq, Eq, GetSize)]
pub enum AttemptEnd {
    /// The process exited with this code.
    Exited(i32),
    /// The process was killed by a signal that stint did not send.
    Signaled(i32),
    /// The worker stopped it at its deadline.
    DeadlineExceeded,
    /// The worker stopped it because the job was canceled.
    Canceled,
    /// The process could not be started, for the given reason.
    CouldNotStart(String),
    /// The process asked to run again after this delay.
    Snoozed(Span),
    /// The process succeeded, but its result cannot be kept, for the given reason.
    BadResult(Detail),
    /// The worker's lease expired, or the worker restarted.
    WorkerDead,
    /// The worker shut down gracefully.
    WorkerShutdown,
    /// Its shared process ended first. The job's later attempts run alone.
    Interrupted,
}

impl Job {
    /// Returns the rarely used fields, which have their defaults until the first write.
    pub fn extra(&self) -> &JobExtra {
        self.extra.get()
    }

    /// Returns the rarely used fields for writing. The first call allocates them.
    pub fn extra_mut(&mut self) -> &mut JobExtra {
        self.extra.0.get_or_insert_default()
    }

    /// Returns the size of the parameter names and values, plus the results that it holds for its steps
    /// or while waiting for children, and its `tracestate`.
    pub(crate) fn parameter_bytes(&self) -> u64 {
        let result = self.extra().result.as_deref().map_or(0, JobResult::text_bytes)
            + self.extra().result_encoding.as_deref().map_or(0, str::len);
        let of_steps = self.workflow_run().map_or(0, WorkflowRun::result_bytes);
        let trace = self.extra().trace.as_ref().map_or(0, |trace| trace.state.len());
        self.spec.parameters.as_ref().map_or(0, Parameters::bytes)
            + count(result + of_steps + trace)
    }

    /// Returns the first job of its retry chain, which may be this job.
    pub fn first(&self) -> JobId {
        self.extra().retry_chain.as_ref().map_or(self.id, |chain| chain.first)
    }

    /// Returns the number of an attempt within the whole retry chain, from 1.
    pub fn attempt_in_chain(&self, attempt: &Attempt) -> u32 {
        let before = self.extra().retry_chain.as_ref().map_or(0, |chain| chain.attempts);
        before.saturating_add(attempt.number)
    }

    /// Returns the retry-chain summary for a retry of this job.
    pub fn chain_for_retry(&self) -> RetryChain {
        let before = self.extra().retry_chain.as_ref().map_or(0, |chain| chain.attempts);
        RetryChain {
            first: self.first(),
            attempts: before.saturating_add(self.extra().attempt_count),
        }
    }

    /// Returns the running attempt. A job that is waiting for its children has none.
    pub fn running_attempt(&self) -> Option<&Attempt> {
        self.extra().attempts.last().filter(|run| self.status.is_running() && run.end.is_none())
    }

    /// Returns the lease of the running attempt.
    pub fn lease(&self) -> Option<LeaseId> {
        self.running_attempt().map(|attempt| attempt.lease)
    }

    /// Returns the worker capacity that the job needs.
    pub fn need(&self) -> CapacityMap {
        self.spec.capacity_map.clone().unwrap_or_default()
    }

    /// Checks whether the job was submitted with `spec` and `retries`, ignoring values that came from
    /// defaults. The version parameter counts as one, because only some clients send it.
    pub(crate) fn is_submitted_as(&self, spec: &JobSpec, retries: Option<u32>) -> bool {
        let all = self.spec.parameters.iter().flatten();
        let is_value = |(name, _): &(&str, &str)| *name != Parameters::VERSION;
        let own = all.filter(|(name, _)| !self.from_config.contains(name)).filter(is_value);
        let has_version = |it: &JobSpec| {
            it.parameters.as_ref().is_some_and(|all| all.contains_key(Parameters::VERSION))
        };
        // Without a default, no retries and unspecified ones are the same.
        let given = |retries: Option<u32>| retries.filter(|it| *it > 0 || self.retries_total > 0);
        let options = self.own_options();
        own.eq(spec.parameters.iter().flatten().filter(is_value))
            && (!self.from_config.is_empty()
                || has_version(&self.spec)
                || has_version(spec)
                || self.spec.parameters.is_some() == spec.parameters.is_some())
            && self.spec.action == spec.action
            && spec.options(given(retries))
                == JobOptions { retries: given(options.retries), ..options }
    }

    /// Checks whether the field is set, by the submitter or by a default. Every job has a number of retries.
    pub(crate) fn has(&self, what: DefaultedField) -> bool {
        match what {
            DefaultedField::Deadline => self.spec.deadline.is_some(),
            DefaultedField::StopTimeout => self.spec.stop_timeout.is_some(),
            DefaultedField::CapacityMap => self.spec.capacity_map.is_some(),
            DefaultedField::Retries => true,
        }
    }

    /// Checks whether `new` describes this job, including its scheduled time.
    ///
    /// A submission without a time matches a job that was scheduled at its creation. Any time matches one that has moved.
    pub fn matches_submission(&self, new: &NewJob) -> bool {
        let at = new.start_time(self.created_at).unwrap_or(self.created_at);
        let has_moved = self.extra().is_moved || self.debounce().is_some();
        self.matches_ignoring_time(new) && (self.scheduled_at == at || has_moved)
    }

    /// Checks whether `new` describes this job, ignoring the scheduled time.
    pub(crate) fn matches_ignoring_time(&self, new: &NewJob) -> bool {
        self.has_merged_past(new)
            || self.is_submitted_as(&new.spec, new.retries)
                && self.extra().parent == new.parent_id()
                && self.policy == new.policy
                && self.retry_from == new.retry_from.unwrap_or(new.id)
    }

    /// Checks whether the job has finished, after which only deletion can change it. That includes a job that
    /// was abandoned after losing its worker.
    pub fn is_finished(&self) -> bool {
        match self.status {
            Status::Done | Status::Error | Status::Cancel | Status::Deleted => true,
            // A job that lost its worker while it was being canceled can still be waiting for its children.
            Status::WorkerDead | Status::WorkerShutdown if self.extra().ending.is_some() => false,
            Status::WorkerDead | Status::WorkerShutdown => self
                .extra()
                .attempts
                .last()
                .is_some_and(|run| run.traits.on_worker_loss == OnWorkerLoss::Abandon),
            Status::Waiting
            | Status::Running
            | Status::CancelRequest
            | Status::WorkerResurrection => false,
        }
    }

    /// Returns when the job finished. Deleting a finished job does not change that time.
    pub fn finished_at(&self) -> Option<Timestamp> {
        self.is_finished().then_some(self.last_updated)
    }

    /// Checks whether the job is waiting for a claim, whether or not it is due yet. For a run, the start takes the
    /// place of the claim.
    pub fn is_claimable(&self) -> bool {
        self.is_unstarted() && self.extra().flow.as_ref().is_none_or(|flow| flow.is_queued())
    }

    /// Checks whether the job is claimable, blocked or waiting for an approval. Nothing has to be stopped to end it.
    pub(crate) fn is_unstarted(&self) -> bool {
        matches!(self.status, Status::Waiting | Status::WorkerDead | Status::WorkerShutdown)
            && self.extra().ending.is_none()
    }

    /// Checks whether the job is being canceled, or is already bound to end without success.
    pub(crate) fn is_unwanted(&self) -> bool {
        self.extra().cancel_requested
            || self.extra().ending.is_some_and(|ending| ending != Ending::Success)
    }

    /// Checks whether the job has yet to be canceled when its parent is. A step that is about to fail has, or it would
    /// be retried.
    pub(crate) fn needs_cancel(&self) -> bool {
        if self.step().is_some() { !self.extra().cancel_requested } else { !self.is_unwanted() }
    }

    /// Returns the exit code of its last attempt, if that process exited.
    pub(crate) fn exit_code(&self) -> Option<i32> {
        let (_, end) = self.extra().attempts.last()?.end.as_ref()?;
        if let AttemptEnd::Exited(code) = end { Some(*code) } else { None }
    }

    /// Returns the earliest time of its next claim.
    pub fn claimable_at(&self) -> Timestamp {
        self.extra().snoozed_until.unwrap_or(self.scheduled_at)
    }

    /// Checks whether it is too late to start an attempt.
    pub(crate) fn has_expired(&self, now: Timestamp) -> bool {
        self.policy.expires_at.is_some_and(|expires_at| expires_at <= now)
    }

    /// Checks whether the job ended in `error` or was abandoned, and has no retry.
    pub fn has_failed_permanently(&self) -> bool {
        let is_failure =
            matches!(self.status, Status::Error | Status::WorkerDead | Status::WorkerShutdown);
        is_failure && self.is_finished() && self.extra().retried_by.is_none()
    }

    /// Changes the status. Panics if the transition table does not allow it.
    pub(crate) fn set_status(&mut self, next: Status, now: Timestamp) {
        assert!(
            self.status.may_become(next),
            "job {}: invalid status change from {} to {next}",
            self.id,
            self.status
        );
        self.status = next;
        self.last_updated = now;
    }

    pub(crate) fn begin_attempt(&mut self, attempt: Attempt) {
        self.extra_mut().worker = Some(attempt.worker);
        self.extra_mut().attempt_count = attempt.number;
        self.extra_mut().alarm = Alarm::after(attempt.started_at, self.extra().slow);
        self.extra_mut().progress = None;
        // Most jobs have one attempt, and a plain `push` would allocate four.
        self.extra_mut().attempts.reserve_exact(1);
        self.extra_mut().attempts.push(attempt);
    }

    pub(crate) fn end_attempt(&mut self, now: Timestamp, end: AttemptEnd) {
        let id = self.id;
        self.extra_mut().alarm = Alarm::Off;
        self.extra_mut().series = None;
        if let Some(attempt) = self.extra_mut().attempts.last_mut() {
            assert!(attempt.end.is_none(), "job {id}: its attempt ended twice");
            attempt.end = Some((now, end));
        }
    }
}
