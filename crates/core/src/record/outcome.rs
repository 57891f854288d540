//! The results of applying a command: replies and refusals.

use std::sync::Arc;

use thiserror::Error;

use crate::record::{
    CronKey, Epoch, Event, Job, JobId, LeaseId, MembersRefusal, Quota, RemoteWorkerRefusal,
    RuleKey, SecretRefusal, StepError, Timestamp, TokenId, WorkerId,
};

/// The result of applying one command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Outcome {
    /// The response to the proposer.
    pub reply: Result<Reply, Refusal>,
    /// The emitted events, in order.
    pub events: Vec<Event>,
}

/// The response to a command.
pub(crate) type Answer = Result<Reply, Refusal>;

/// The events that a command emits, in order.
pub(crate) type Events = Vec<Event>;

/// The response to a successful command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Reply {
    /// The command succeeded and returns no data.
    Ok,
    /// The new job, or the one that an identical submission created. If the id differs from the request, this
    /// is the live job with the same unique key, and nothing was created.
    Submitted(Arc<Job>),
    /// An identical submission already created the job, which has finished and is in history.
    SubmittedBefore(JobId),
    /// The worker is registered.
    Registered {
        /// The new epoch.
        epoch: Epoch,
    },
    /// The worker's lease is renewed after a lapse.
    Reconnected {
        /// The last lease granted so far. The worker must not start a run up to this one: it may hear of a
        /// claim before it hears that the claim expired.
        last_lease: LeaseId,
    },
    /// Jobs were claimed. The worker acts on the [`Event::Claimed`] events and not on this reply.
    Claimed { count: u32 },
    /// The lines were appended.
    LinesAppended {
        /// The job's total number of lines.
        line_count: u64,
    },
    Finished {
        /// One result for each run in the command, in order.
        runs: Vec<Result<(), Refusal>>,
        /// The number of leases that its claim has granted.
        claimed: u32,
    },
    /// One result for each job in a [`crate::Bulk`], in order: the changed or created job, or the live job
    /// with the same unique key.
    Bulk(Vec<Result<JobId, Refusal>>),
    /// One result for each worker in a [`crate::Command::Renew`], in order.
    Renewed(Vec<Result<(), Refusal>>),
    /// One result for each job in a [`crate::Command::SubmitAll`], in order.
    SubmittedAll(Vec<Accepted>),
    /// The number of each submission in a [`crate::Command::NumberChildren`], in order.
    Numbered(Vec<u32>),
    /// The job of a [`crate::Command::ReportLateStart`] must not begin, and its worker gives it back.
    TooLate,
}

/// The result for one job of a batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Accepted {
    /// The job's id, or the id of the live job with the same unique key.
    pub id: JobId,
    /// Whether this entry created the job.
    pub is_new: bool,
}

/// The reason why the state machine rejected a command. It is the same on every replica, and the command had
/// no effect.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum Refusal {
    /// No live job has this id. A finished job may be in history.
    #[error("job {0}: no such job")]
    NoSuchJob(JobId),
    #[error("worker {0}: no such worker")]
    NoSuchWorker(WorkerId),
    /// The action is not built in, declared or offered by a worker.
    #[error(
        "action \"{0}\": no worker of this cluster offers it; check the name, or add the action to a \
         replica's configuration"
    )]
    NoSuchAction(String),
    /// A parameter violates the action's declaration.
    #[error("action \"{action}\": the parameter {parameter:?} {problem}")]
    BadParameter {
        action: String,
        parameter: String,
        /// The violated rule, as a phrase to follow the parameter's name.
        problem: String,
    },
    #[error("job {0}: another job already has this id")]
    IdTaken(JobId),
    /// The submission was in flight for too long to rule out a duplicate.
    #[error("job {0}: the submission took too long to reach the log; submit it again")]
    SubmitTooLate(JobId),
    /// There are too many unfinished jobs.
    #[error("the queue is full: {limit} jobs are unfinished; wait, or cancel some of them")]
    QueueFull {
        /// [`crate::limits::LIVE_JOBS_MAX`].
        limit: usize,
    },
    /// The parameters of all unfinished jobs are too large.
    #[error(
        "the queue is full: the parameters of all unfinished jobs would exceed {limit} bytes; wait, or \
         cancel some jobs"
    )]
    QueueTooLarge {
        /// [`crate::limits::LIVE_PARAMETER_BYTES_MAX`].
        limit: u64,
    },
    /// The action's unfinished jobs have too many distinct capacity maps and placements.
    #[error(
        "action \"{action}\": its jobs already use {limit} different combinations of capacity and `where`; use fewer"
    )]
    TooManyShapes {
        action: String,
        /// [`crate::limits::SHAPES_PER_ACTION_MAX`].
        limit: usize,
    },
    /// A value exceeds one of the [`crate::limits`].
    #[error("{}: {got} exceeds the limit of {limit}", reworded(what))]
    OverLimit {
        /// A description of the value.
        what: std::borrow::Cow<'static, str>,
        got: u64,
        limit: u64,
    },
    /// A worker registered with a lease that is too short to renew in time.
    #[error("a lease of {got} ms is too short: the minimum is {limit} ms")]
    LeaseTooShort {
        /// The length of the lease in milliseconds.
        got: u64,
        /// [`crate::limits::TTL_MIN`] in milliseconds.
        limit: u64,
    },
    /// The caller does not hold the job's current lease.
    #[error("job {job}: lease {lease} is not the current lease")]
    StaleLease {
        job: JobId,
        /// The lease that the caller presented.
        lease: LeaseId,
    },
    /// The worker's epoch has ended: it was declared dead, shut down or registered again.
    #[error("worker {worker}: epoch {epoch} has ended; register again")]
    StaleEpoch {
        worker: WorkerId,
        /// The epoch that the caller presented.
        epoch: Epoch,
    },
    /// An expiry is out of date, because the worker has renewed its lease.
    #[error("worker {worker}: it has renewed its lease since renewal {renewal}")]
    Renewed {
        worker: WorkerId,
        /// The renewal that the leader saw last.
        renewal: u64,
    },
    /// The worker must first confirm that no process from its previous epoch is running.
    #[error(
        "worker {0}: it has not yet confirmed that the processes from its previous epoch have exited"
    )]
    NotConfirmed(WorkerId),
    #[error("the cluster has reached the limit of {limit} workers; remove some")]
    TooManyWorkers {
        /// [`crate::limits::WORKERS_MAX`].
        limit: usize,
    },
    /// The parent of a new job is being canceled.
    #[error("job {0}: cannot add a child job because it is being canceled")]
    NoMoreChildren(JobId),
    /// A job has too many unfinished descendants.
    #[error(
        "job {root}: reached the limit of {limit} unfinished descendants; wait for some to finish"
    )]
    TooManyChildren {
        /// The top-level job.
        root: JobId,
        /// [`crate::limits::DESCENDANTS_MAX`].
        limit: usize,
    },
    /// The appended lines would leave a gap in the output.
    #[error("job {job}: expected output line {expected}, got line {got}")]
    LineGap {
        job: JobId,
        /// The number of the next line.
        expected: u64,
        /// The number that was sent.
        got: u64,
    },
    /// The output exceeds the limit per job or per entry.
    #[error("job {job}: too many output lines")]
    TooManyLines { job: JobId },
    /// The job would expire before it could start.
    #[error(
        "job {job}: it would expire at {} ms, before it is due at {} ms",
        expires_at.as_ms(),
        due_at.as_ms()
    )]
    ExpiresTooEarly {
        job: JobId,
        expires_at: Timestamp,
        /// The earliest time at which it could be claimed.
        due_at: Timestamp,
    },
    /// Only a finished job can be retried.
    #[error("job {0}: cannot retry a job that has not finished")]
    NotFinished(JobId),
    #[error("job {0} was already retried or dismissed")]
    AlreadyHandled(JobId),
    #[error("reached the limit of {limit} paused queues; resume some")]
    TooManyPausedQueues {
        /// [`crate::limits::PAUSED_QUEUES_MAX`].
        limit: usize,
    },
    #[error("action \"{}\": it has no {}", .0.action, .0)]
    NoSuchCron(CronKey),
    #[error("{0:?} is not a valid schedule name: use 1 to 64 letters, digits, `.`, `_` or `-`")]
    BadCronName(String),
    /// The list of undecided ticks is out of date: some were processed, or more became due.
    #[error(
        "action \"{}\": the ticks of its {} changed during the request; try again",
        .0.action, .0
    )]
    TicksChanged(CronKey),
    #[error(
        "action \"{}\": a backfill of its {} is still running; wait for it or cancel it",
        .0.action, .0
    )]
    BackfillRunning(CronKey),
    /// No set declares this team.
    #[error(
        "team \"{0}\": no such team; a cluster administrator declares it as [teams.{0}] with `stint apply`"
    )]
    NoSuchTeam(String),
    /// A team has reached its `max_waiting`.
    #[error(
        "the team \"{team}\" would exceed its max_waiting of {limit} jobs; wait, or cancel some of them"
    )]
    TeamQueueFull { team: String, limit: usize },
    /// A team has used up its part of a shared resource.
    #[error(
        "the team \"{team}\" would exceed its quota {quota} ({needed} of {limit}); free some, or ask a cluster \
         administrator to set quotas.{quota} in [teams.{team}]. See `stint team status`"
    )]
    OverQuota { team: String, quota: Quota, needed: u64, limit: u64 },
    /// A team's declaration refers to something that the team may not use.
    #[error("{what} does not belong to the team \"{team}\", so its sets cannot use it")]
    OutsideTeam { team: String, what: String },
    /// The declarations changed after the proposer computed its changes.
    #[error(
        "the declarations changed during the request and are now at revision {revision}; try again"
    )]
    DeclarationsChanged {
        /// [`crate::State::revision`].
        revision: u64,
    },
    /// One change in a `Declare` failed, so none was applied.
    #[error("{}: {refusal}", reworded(of))]
    Change {
        /// A description of the changed item.
        of: String,
        refusal: Box<Refusal>,
    },
    /// A cron refers to an unknown calendar.
    #[error(
        "action \"{}\": its {cron} uses the calendar \"{calendar}\", which does not exist; declare it first",
        cron.action
    )]
    NoSuchCalendar { calendar: String, cron: CronKey },
    /// A calendar cannot be removed while a cron refers to it.
    #[error("calendar \"{calendar}\": the {cron} of \"{}\" still uses it", cron.action)]
    CalendarInUse {
        calendar: String,
        /// The first cron that refers to it.
        cron: CronKey,
    },
    /// There is no such notifier, shared limit or check.
    #[error("{0} is not declared; check its name, or declare it with `stint apply`")]
    Undeclared(RuleKey),
    /// A declared action has the name of a built-in one.
    #[error("action \"{0}\": it is built in; choose another name")]
    BuiltInAction(String),
    #[error("action \"{0}\": it has no action config")]
    NoSuchActionConfig(String),
    #[error("reached the limit of {limit} schedules; delete some")]
    TooManyCrons {
        /// [`crate::limits::CRONS_MAX`].
        limit: usize,
    },
    #[error("reached the limit of {limit} action configs; delete some")]
    TooManyActionConfigs {
        /// [`crate::limits::ACTION_CONFIGS_MAX`].
        limit: usize,
    },
    /// The proposer did not compute the cron's next run from its anchor.
    #[error(
        "a schedule's next run at {} ms is not after its anchor at {} ms; compute it again",
        next_run.as_ms(),
        anchor.as_ms()
    )]
    NextRunTooEarly { next_run: Timestamp, anchor: Timestamp },
    /// The retention settings changed after the jobs to remove were selected.
    #[error("the job history settings have changed, or compaction was disabled")]
    RetentionChanged,
    /// A reset of log time was planned for another log time, or would not move it back.
    #[error("log time is still advancing; correct the clocks of all replicas, and try again")]
    LogTimeChanged,
    /// The token does not exist or was revoked.
    #[error("token {0}: no such token")]
    NoSuchToken(TokenId),
    /// Another token has the same secret.
    #[error("token {0}: a different token with this secret already exists; generate a new secret")]
    TokenTaken(TokenId),
    #[error(
        "the token or key was revoked or replaced, and cannot be used again; generate a new one"
    )]
    CredentialRetired,
    #[error("reached the limit of {limit} tokens; revoke some")]
    TooManyTokens {
        /// [`crate::limits::TOKENS_MAX`].
        limit: usize,
    },
    /// Revoking this token would eventually leave no way to manage tokens.
    #[error(
        "token {0}: cannot revoke the last admin token that never expires; create another one first"
    )]
    LastAdmin(TokenId),
    /// The new token's expiry is in the past.
    #[error(
        "the token's expiry ({} ms) is not after the current time ({} ms)",
        expires_at.as_ms(),
        now.as_ms()
    )]
    TokenExpiresTooEarly {
        expires_at: Timestamp,
        /// The cluster's time.
        now: Timestamp,
    },
    #[error("user {0:?}: the name must not be empty or contain a colon or control characters")]
    BadUser(String),
    /// A person has signed in whose groups have no role.
    #[error("user {0:?} has no role in this cluster")]
    NoRole(String),
    /// Tokens cannot be created in an open cluster, where they would protect nothing.
    #[error(
        "the cluster is open and accepts requests without a token; set `admin_token_hash` in a replica's \
         configuration first"
    )]
    ClusterIsOpen,
    #[error(transparent)]
    Members(#[from] MembersRefusal),
    #[error(transparent)]
    RemoteWorkers(#[from] RemoteWorkerRefusal),
    #[error(transparent)]
    Secrets(#[from] SecretRefusal),
    /// A remote worker registers while its previous epoch may still be running elsewhere.
    #[error(
        "worker {0}: this id is in use on another machine, or by a process that ended less than \
         lease_ttl ago; if this persists, stop that worker, or join with a new identity"
    )]
    WorkerInUse(WorkerId),
    /// An administrator states that a host is off, but its worker's lease has not expired.
    #[error(
        "worker {0} still has its lease; if its host is off, wait until `stint worker list` shows it as dead"
    )]
    WorkerAlive(WorkerId),
    /// The error message from [`crate::check_labels`].
    #[error("{0}")]
    BadLabels(String),
    /// An `everywhere` cron was run manually, but no worker is available.
    #[error(
        "action \"{0}\": no available worker offers it and matches its `where`; see: stint worker list"
    )]
    NoWorkerFor(String),
    /// A workflow does not fit the other declarations.
    #[error("workflow \"{workflow}\": {error}")]
    BadStep { workflow: String, error: Box<StepError> },
    /// A submission does not suit a workflow or needs one, or a rename is not possible.
    #[error("action \"{action}\": {problem}")]
    BadRun { action: String, problem: String },
    /// A new job may not wait for this job.
    #[error("cannot wait for job {job}: {problem}")]
    BadPredecessor { job: JobId, problem: String },
    /// The job to wait for is no longer live. The proposer has to look up its conclusion in history.
    #[error("job {0} finished while a job that waits for it was submitted; submit that job again")]
    PredecessorEnded(JobId),
    #[error("job {0} is not waiting for an approval")]
    NotAwaitingApproval(JobId),
    /// Two runs that resume the same one would run its remaining steps twice at once.
    #[error("the run is already being resumed as {0}; wait for that run, or cancel it")]
    BeingResumed(JobId),
    /// One job of a batch was refused, so none was created.
    #[error("jobs[{index}]: {refusal}")]
    InBatch {
        /// The job's index in the batch, from 0.
        index: usize,
        refusal: Box<Refusal>,
    },
}

/// Rewords a description for people. Its encoded form must stay that of released versions. Quoted names are kept.
fn reworded(text: &str) -> String {
    let (words, names) = text.split_at(text.find('"').unwrap_or(text.len()));
    words.replace("cron", "schedule") + names
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusals_call_a_cron_a_schedule() {
        let refusal =
            Box::new(Refusal::OverLimit { what: "bytes of all crons".into(), got: 2, limit: 1 });
        assert_eq!(
            Refusal::Change { of: "the cron of \"cron\"".to_owned(), refusal }.to_string(),
            "the schedule of \"cron\": bytes of all schedules: 2 exceeds the limit of 1"
        );
    }
}
