//! A job: the record that the state keeps while it is not over, and history afterwards.

use std::ops::{Deref, DerefMut};
use std::sync::Arc;

use crate::record::bounds::count;
use crate::record::{
    ActionTraits, Alarm, AllLeftOut, CapacityMap, Children, CronId, Ending, Epoch, JobId,
    JobResult, LeaseId, LeftOut, Names, NewJob, OnWorkerLoss, Parameters, Policy, Span, Status,
    Timeout, Timestamp, TokenHash, WorkerId,
};

/// What is to be run: the part of a job that its submitter wrote.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JobSpec {
    /// The operator's command to run.
    pub action: String,
    /// What the command is told; `None` if nobody set any.
    pub parameters: Option<Parameters>,
    /// What the job takes of its worker's capacity; `None` if nobody set any.
    pub capacity_map: Option<CapacityMap>,
    /// This long after its start the process gets SIGTERM.
    pub deadline: Option<Timeout>,
    /// This long after SIGTERM it gets SIGKILL.
    pub stop_timeout: Option<Timeout>,
}

impl JobSpec {
    /// Runs this action, of which nothing else is said.
    pub fn of(action: impl Into<String>) -> Self {
        let (parameters, capacity_map, deadline, stop_timeout) = (None, None, None, None);
        Self { action: action.into(), parameters, capacity_map, deadline, stop_timeout }
    }
}

/// A job as it stands in the log.
///
/// Hundreds of thousands may wait, on every replica: what hardly any of them has is apart, and costs
/// nothing where it is not there.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Job {
    /// Its name.
    pub id: JobId,
    /// The job that this one retries; a first run has its own id here.
    pub retry_from: JobId,
    /// What is to be run.
    pub spec: JobSpec,
    /// How it is treated while it waits.
    pub policy: Policy,
    /// Where it is in its life.
    pub status: Status,
    /// The order of creation, the tie-breaker among jobs of one `scheduled_at`.
    pub sequence: u64,
    /// When it was created, in log time. The day of it is the period of its output.
    pub created_at: Timestamp,
    /// From when on it can be claimed.
    pub scheduled_at: Timestamp,
    /// When its record last changed its status.
    pub last_updated: Timestamp,
    /// Retries that are left after a failure.
    pub retries_left: u32,
    /// Retries that were asked for.
    pub retries_total: u32,
    /// The names of the parameters that its submitter did not write: its action, or the config of
    /// it, gave them.
    pub from_config: Names,
    /// What else its submitter did not write, and its action gave.
    pub left_out: AllLeftOut,
    /// The rest, which reads and writes as if it stood here.
    pub more: MaybeMore,
}

/// What a job has that has been claimed, or has not come from a client alone.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct More {
    /// Who runs it, or ran it last; nobody while it waits for its first claim.
    pub worker: Option<WorkerId>,
    /// Delete it as soon as its worker has ended it.
    pub delete_requested: bool,
    /// Cancel it as soon as its worker confirms that nothing of it runs.
    pub cancel_requested: bool,
    /// Whether it ended because nobody had claimed it in time: [`Policy::expires_at`].
    pub is_expired: bool,
    /// The job that retries it, once there is one; only what is over is retried.
    pub retried_by: Option<JobId>,
    /// What was tried before it; `None` if it begins a line of retries.
    pub former: Option<Former>,
    /// How often it lost its worker to death.
    pub reclaims: u32,
    /// How many attempts there were.
    pub attempt_count: u32,
    /// All of them, oldest first: at most [`ATTEMPTS_MAX`](crate::limits::ATTEMPTS_MAX).
    pub attempts: Vec<Attempt>,
    /// How many output lines it has, of all attempts.
    pub line_count: u64,
    /// The job whose process submitted it, if one did.
    pub parent: Option<JobId>,
    /// The jobs that its own process submitted.
    pub children: Children,
    /// What it ends as when the last of its children is over; `None` if it waits for none.
    pub ending: Option<Ending>,
    /// The token of its current run, if that was given one.
    pub token: Option<TokenHash>,
    /// The cron that it comes from; `None` if a client has submitted it. A retry has what the job
    /// had that it retries.
    pub cron: Option<CronLink>,
    /// By when it is to start or, once it runs, to end.
    pub alarm: Alarm,
    /// How long each of its runs may take before that is told.
    pub slow: Option<Span>,
    /// What its run has handed back.
    pub result: Option<Arc<JobResult>>,
}

/// What was tried before a job that retries another.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Former {
    /// The first job of the line.
    pub first: JobId,
    /// The attempts of all jobs of the line before this one.
    pub attempts: u32,
}

impl More {
    /// That of a job that has none of it.
    const NONE: Self = Self {
        worker: None,
        delete_requested: false,
        cancel_requested: false,
        is_expired: false,
        retried_by: None,
        former: None,
        reclaims: 0,
        attempt_count: 0,
        attempts: Vec::new(),
        line_count: 0,
        parent: None,
        children: Children { total: 0, left: 0, failed: 0 },
        ending: None,
        token: None,
        cron: None,
        alarm: Alarm::Off,
        slow: None,
        result: None,
    };
}

/// [`More`], which takes room only once something of it was written.
#[derive(Debug, Clone, Default)]
pub struct MaybeMore(Option<Box<More>>);

impl From<More> for MaybeMore {
    fn from(more: More) -> Self {
        Self((more != More::NONE).then(|| Box::new(more)))
    }
}

impl PartialEq for MaybeMore {
    /// What was written and is as if it had not been is the same.
    fn eq(&self, other: &Self) -> bool {
        **self == **other
    }
}

impl Eq for MaybeMore {}

impl Deref for MaybeMore {
    type Target = More;

    fn deref(&self) -> &More {
        static NONE: More = More::NONE;
        self.0.as_deref().unwrap_or(&NONE)
    }
}

impl DerefMut for MaybeMore {
    fn deref_mut(&mut self) -> &mut More {
        self.0.get_or_insert_default()
    }
}

impl Deref for Job {
    type Target = More;

    fn deref(&self) -> &More {
        &self.more
    }
}

impl DerefMut for Job {
    fn deref_mut(&mut self) -> &mut More {
        &mut self.more
    }
}

/// Where a job of a cron comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CronLink {
    /// The cron, which may have been replaced or deleted since.
    pub id: CronId,
    /// The tick that it carries out; `None` if a client wanted the cron run at once.
    pub tick: Option<Timestamp>,
}

/// One run of a job under one lease.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Attempt {
    /// Counted from 1.
    pub number: u32,
    /// Who ran it.
    pub worker: WorkerId,
    /// In which of its lives.
    pub epoch: Epoch,
    /// The right to run it: the fencing token.
    pub lease: LeaseId,
    /// How its action wanted it treated when it was claimed.
    pub traits: ActionTraits,
    /// When the claim was committed.
    pub started_at: Timestamp,
    /// When and how it ended; `None` while it runs.
    pub end: Option<(Timestamp, AttemptEnd)>,
}

/// How an attempt ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AttemptEnd {
    /// The process ended by itself with this exit code.
    Exited(i32),
    /// A signal that we did not send ended the process.
    Signaled(i32),
    /// It ran longer than its deadline and was ended.
    DeadlineExceeded,
    /// It was canceled and ended by its worker.
    Canceled,
    /// It was never started, for this reason.
    CouldNotStart(String),
    /// Its worker's lease expired, or the worker started anew.
    WorkerDead,
    /// Its worker was stopped gracefully.
    WorkerShutdown,
}

impl Job {
    /// Bytes of its parameters, names included, and of the result that it has while it waits for children.
    pub(crate) fn parameter_bytes(&self) -> u64 {
        let result = self.result.as_deref().map_or(0, JobResult::text_bytes);
        self.spec.parameters.as_ref().map_or(0, Parameters::bytes) + count(result)
    }

    /// The first job of the line of retries that it is in, which is itself if it retries none.
    pub fn first(&self) -> JobId {
        self.former.as_ref().map_or(self.id, |former| former.first)
    }

    /// Which attempt of its whole line one of its own is, counted from 1.
    pub fn attempt_in_line(&self, attempt: &Attempt) -> u32 {
        let before = self.former.as_ref().map_or(0, |former| former.attempts);
        before.saturating_add(attempt.number)
    }

    /// What was tried before a job that retries this one.
    pub fn tried(&self) -> Former {
        let before = self.former.as_ref().map_or(0, |former| former.attempts);
        Former { first: self.first(), attempts: before.saturating_add(self.attempt_count) }
    }

    /// The current run, if a worker runs the job. Of a job that waits for its children it is over.
    pub fn run(&self) -> Option<&Attempt> {
        self.attempts.last().filter(|run| self.status.is_running() && run.end.is_none())
    }

    /// The lease under which it runs, if it does.
    pub fn lease(&self) -> Option<LeaseId> {
        self.run().map(|run| run.lease)
    }

    /// What it takes of a worker's capacity.
    pub fn need(&self) -> CapacityMap {
        self.spec.capacity_map.clone().unwrap_or_default()
    }

    /// Whether a submission of `spec` and `retries` has created it, whatever its action and the
    /// config of it have added.
    pub(crate) fn is_submitted_as(&self, spec: &JobSpec, retries: Option<u32>) -> bool {
        let has_own = if self.from_config.is_empty() {
            self.spec.parameters == spec.parameters
        } else {
            let all = self.spec.parameters.iter().flatten();
            let own = all.filter(|(name, _)| !self.from_config.contains(name));
            own.eq(spec.parameters.iter().flatten())
        };
        has_own
            && self.spec.action == spec.action
            && self.wrote(LeftOut::CapacityMap, self.spec.capacity_map.as_ref())
                == spec.capacity_map.as_ref()
            && self.wrote(LeftOut::Deadline, self.spec.deadline.as_ref()) == spec.deadline.as_ref()
            && self.wrote(LeftOut::StopTimeout, self.spec.stop_timeout.as_ref())
                == spec.stop_timeout.as_ref()
            && if self.left_out.contains(LeftOut::Retries) {
                retries.is_none()
            } else {
                self.retries_total == retries.unwrap_or(0)
            }
    }

    /// Whether the job has this, whoever has said so.
    pub(crate) fn has(&self, what: LeftOut) -> bool {
        match what {
            LeftOut::Deadline => self.spec.deadline.is_some(),
            LeftOut::StopTimeout => self.spec.stop_timeout.is_some(),
            LeftOut::CapacityMap => self.spec.capacity_map.is_some(),
            LeftOut::Retries => self.retries_total > 0,
        }
    }

    /// What the submitter wrote of what the job has.
    fn wrote<'a, T>(&self, what: LeftOut, has: Option<&'a T>) -> Option<&'a T> {
        has.filter(|_| !self.left_out.contains(what))
    }

    /// Whether `new` asks for what this job is, to be run from the same time on.
    ///
    /// A submission that names no time gives its job the time of its creation.
    pub fn is_asked_for_by(&self, new: &NewJob) -> bool {
        self.is_wanted_by(new) && self.scheduled_at == new.scheduled_at.unwrap_or(self.created_at)
    }

    /// The same, whenever it is to run.
    pub(crate) fn is_wanted_by(&self, new: &NewJob) -> bool {
        self.is_submitted_as(&new.spec, new.retries)
            && self.parent == new.parent.map(|parent| parent.job)
            && self.policy == new.policy
            && self.retry_from == new.retry_from.unwrap_or(new.id)
    }

    /// Whether it is over: nothing changes it any more but its deletion. A job that is over because
    /// its worker was lost has no claim to wait for.
    pub fn is_over(&self) -> bool {
        match self.status {
            Status::Done | Status::Error | Status::Cancel | Status::Deleted => true,
            Status::WorkerDead | Status::WorkerShutdown => self
                .attempts
                .last()
                .is_some_and(|run| run.traits.on_worker_loss == OnWorkerLoss::Abandon),
            Status::Waiting
            | Status::Running
            | Status::CancelRequest
            | Status::WorkerResurrection => false,
        }
    }

    /// Whether it waits for a claim: it is in the queue, due or not.
    pub fn is_claimable(&self) -> bool {
        matches!(self.status, Status::Waiting | Status::WorkerDead | Status::WorkerShutdown)
            && self.ending.is_none()
    }

    /// Whether somebody has asked for its end already, or it comes without that.
    pub(crate) fn is_unwanted(&self) -> bool {
        self.cancel_requested || self.ending.is_some_and(|ending| ending != Ending::Success)
    }

    /// Its place in the queue of its shape, of which the lowest comes first. A time that had passed
    /// when it was created is no head start.
    pub(crate) fn place(&self) -> (Timestamp, u64) {
        (self.policy.priority.place(self.scheduled_at.max(self.created_at)), self.sequence)
    }

    /// Whether it is too late for an attempt to begin.
    pub(crate) fn has_expired(&self, now: Timestamp) -> bool {
        self.policy.expires_at.is_some_and(|expires_at| expires_at <= now)
    }

    /// Whether it has failed for good: it ended in `error`, or is over because it has lost its worker,
    /// and nothing retries it.
    pub fn has_failed_for_good(&self) -> bool {
        let is_failure =
            matches!(self.status, Status::Error | Status::WorkerDead | Status::WorkerShutdown);
        is_failure && self.is_over() && self.retried_by.is_none()
    }

    /// Moves the job to `next`. A change that the table does not know is a bug.
    pub(crate) fn become_status(&mut self, next: Status, now: Timestamp) {
        assert!(
            self.status.may_become(next),
            "job {}: {} may not become {next}",
            self.id,
            self.status
        );
        self.status = next;
        self.last_updated = now;
    }

    pub(crate) fn begin_attempt(&mut self, attempt: Attempt) {
        self.worker = Some(attempt.worker);
        self.attempt_count = attempt.number;
        self.alarm = Alarm::after(attempt.started_at, self.slow);
        self.attempts.push(attempt);
    }

    pub(crate) fn end_attempt(&mut self, now: Timestamp, end: AttemptEnd) {
        let id = self.id;
        self.alarm = Alarm::Off;
        if let Some(attempt) = self.attempts.last_mut() {
            assert!(attempt.end.is_none(), "job {id}: its attempt ended twice");
            attempt.end = Some((now, end));
        }
    }
}
