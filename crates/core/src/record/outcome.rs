//! What applying a command answers, refuses and announces.

use std::sync::Arc;

use thiserror::Error;

use crate::record::{
    CronKey, Epoch, Event, Job, JobId, LeaseId, MachinesRefusal, MembersRefusal, RuleKey,
    Timestamp, TokenId, WorkerId,
};

/// All that applying one command gives.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Outcome {
    /// The answer to whoever proposed it.
    pub reply: Result<Reply, Refusal>,
    /// What happened, in order, for whoever follows.
    pub events: Vec<Event>,
}

/// What a command is answered.
pub(crate) type Answer = Result<Reply, Refusal>;

/// What happens while a command is applied, in order.
pub(crate) type Events = Vec<Event>;

/// A command was carried out.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Reply {
    /// Done, and there is nothing to say of it.
    Ok,
    /// The job was created, or is the one that an equal submission created before; one of another
    /// id is the live one with the same unique key, and then nothing was created.
    Submitted(Arc<Job>),
    /// An equal submission created the job before, and it is over: history has it.
    SubmittedBefore(JobId),
    /// The worker lives, in this epoch.
    Registered {
        /// The life that has begun.
        epoch: Epoch,
    },
    /// The worker's lease is renewed after a lapse.
    Reconnected {
        /// The last lease granted so far. The worker must not start a run up to this one: it may hear of a
        /// claim before it hears that the claim expired.
        last_lease: LeaseId,
    },
    /// Jobs were claimed; also announced as [`Event::Claimed`], which is what a worker acts on.
    Claimed {
        /// How many.
        count: u32,
    },
    /// The lines are part of the output.
    LinesAppended {
        /// How many lines the job has now.
        line_count: u64,
    },
    /// One answer for each run of the command, in its order.
    Finished(Vec<Result<(), Refusal>>),
    /// One answer for each job of a [`crate::Bulk`], in its order: the job that was changed or
    /// created, or the live one with the same unique key.
    Bulk(Vec<Result<JobId, Refusal>>),
    /// One answer for each worker of a [`crate::Command::Renew`], in its order.
    Renewed(Vec<Result<(), Refusal>>),
    /// One answer for each job of a [`crate::Command::SubmitAll`], in its order.
    SubmittedAll(Vec<Accepted>),
}

/// What became of one job of a batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Accepted {
    /// Its id, or that of the live job with the same unique key.
    pub id: JobId,
    /// Whether this entry has created it.
    pub is_new: bool,
}

/// A correct "no": the same on every replica, and nothing has changed.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum Refusal {
    /// No live job has this id. It may be over: history knows.
    #[error("job {0}: no such job")]
    NoSuchJob(JobId),
    /// The cluster has never had this worker.
    #[error("worker {0}: no such worker")]
    NoSuchWorker(WorkerId),
    /// No worker of the cluster offers this action, and it is not built in.
    #[error(
        "action \"{0}\": no worker of this cluster offers it; check its name, or add it to the configuration of a replica"
    )]
    NoSuchAction(String),
    /// A parameter is not as the action declares it.
    #[error("action \"{action}\": the parameter {parameter:?} {problem}")]
    BadParameter {
        /// The action.
        action: String,
        /// The name of the parameter.
        parameter: String,
        /// The rule that it breaks, in words that follow the name.
        problem: String,
    },
    /// The id is taken by a different job.
    #[error("job {0}: another job has this id already")]
    IdTaken(JobId),
    /// The submission was under way for too long.
    #[error("job {0}: its submission took too long to reach the log; send it again")]
    SubmitTooLate(JobId),
    /// Too many jobs are not over.
    #[error("the queue is full: {limit} jobs are not over; wait, or cancel some")]
    QueueFull {
        /// [`crate::limits::LIVE_JOBS_MAX`].
        limit: usize,
    },
    /// The jobs that are not over have too many bytes of parameters in all.
    #[error(
        "the queue is full: the parameters of the jobs that are not over may have {limit} bytes in all; \
         wait, or cancel some"
    )]
    QueueTooLarge {
        /// [`crate::limits::LIVE_PARAMETER_BYTES_MAX`].
        limit: u64,
    },
    /// Too many different capacity maps among the jobs that are not over.
    #[error(
        "action \"{action}\": its jobs already have {limit} different capacity maps and `where`s; use fewer kinds"
    )]
    TooManyShapes {
        /// The action.
        action: String,
        /// [`crate::limits::SHAPES_PER_ACTION_MAX`].
        limit: usize,
    },
    /// More than a bound of [`crate::limits`] allows.
    #[error("{what} has {got}, more than the limit of {limit}")]
    OverLimit {
        /// What is too large.
        what: std::borrow::Cow<'static, str>,
        /// How large it is.
        got: u64,
        /// How large it may be.
        limit: u64,
    },
    /// A worker registers with a lease that it could not renew in time.
    #[error("a lease of {got} ms is too short: the shortest is {limit} ms")]
    LeaseTooShort {
        /// The length of the lease in milliseconds.
        got: u64,
        /// [`crate::limits::TTL_MIN`] in milliseconds.
        limit: u64,
    },
    /// The speaker does not hold the job's current lease.
    #[error("job {job}: lease {lease} is not its current one")]
    StaleLease {
        /// The job.
        job: JobId,
        /// The lease that the speaker holds.
        lease: LeaseId,
    },
    /// The speaker's life is over: it was declared dead, said goodbye, or has begun another.
    #[error("worker {worker}: its epoch {epoch} is over; register again")]
    StaleEpoch {
        /// The worker.
        worker: WorkerId,
        /// The epoch that the speaker claims.
        epoch: Epoch,
    },
    /// The worker has renewed its lease since.
    #[error("worker {worker}: it has renewed its lease since renewal {renewal}")]
    Renewed {
        /// The worker.
        worker: WorkerId,
        /// The renewal that the leader saw last.
        renewal: u64,
    },
    /// The worker must first confirm that nothing of its former life runs.
    #[error("worker {0}: it has not confirmed yet that nothing of its former life runs")]
    NotConfirmed(WorkerId),
    /// The cluster knows too many workers.
    #[error("the cluster knows {limit} workers already; remove some")]
    TooManyWorkers {
        /// [`crate::limits::WORKERS_MAX`].
        limit: usize,
    },
    /// Its parent is being canceled.
    #[error("job {0}: it is being canceled, and takes no more children")]
    NoMoreChildren(JobId),
    /// Too many jobs descend from one.
    #[error("job {root}: {limit} jobs that descend from it are not over; wait for some")]
    TooManyChildren {
        /// The job from which they descend.
        root: JobId,
        /// [`crate::limits::DESCENDANTS_MAX`].
        limit: usize,
    },
    /// Output lines would be missing.
    #[error("job {job}: line {got} was sent, line {expected} is next")]
    LineGap {
        /// The job.
        job: JobId,
        /// The number of the next line.
        expected: u64,
        /// The number that was sent.
        got: u64,
    },
    /// More output than a job may have, or than an entry may hold.
    #[error("job {job}: too many output lines")]
    TooManyLines {
        /// The job.
        job: JobId,
    },
    /// No attempt of the job could begin in time.
    #[error(
        "job {job}: it would expire at {} ms, before it is due at {} ms",
        expires_at.as_ms(),
        due_at.as_ms()
    )]
    ExpiresTooEarly {
        /// The job.
        job: JobId,
        /// When it was to expire.
        expires_at: Timestamp,
        /// When it could be claimed first.
        due_at: Timestamp,
    },
    /// A job that is not over is not retried.
    #[error("job {0}: it is not over yet, and is only retried when it is")]
    NotOver(JobId),
    /// Too many queues are paused.
    #[error("{limit} queues are paused already; resume some")]
    TooManyPausedQueues {
        /// [`crate::limits::PAUSED_QUEUES_MAX`].
        limit: usize,
    },
    /// The action has no cron, or none of this name.
    #[error("action \"{}\": it has no {}", .0.action, .0)]
    NoSuchCron(CronKey),
    /// No cron can have this name.
    #[error("{0:?} is no name for a cron: that has 1 to 64 letters, digits, `.`, `_` or `-`")]
    BadCronName(String),
    /// Ticks of a cron that is to go were decided meanwhile, or more have come due than were named.
    #[error(
        "action \"{}\": the ticks of its {} are others than when this was asked for; ask again",
        .0.action, .0
    )]
    OtherTicks(CronKey),
    /// What the changes were worked out from is not what is declared any more.
    #[error(
        "what the cluster declares was changed meanwhile, and has number {revision}; ask again"
    )]
    OtherDeclarations {
        /// [`crate::State::revision`].
        revision: u64,
    },
    /// One of many changes cannot be made, and so none was.
    #[error("{of}: {refusal}")]
    Change {
        /// What it is about.
        of: String,
        /// Why not.
        refusal: Box<Refusal>,
    },
    /// A cron names a calendar that is not there.
    #[error(
        "action \"{}\": its {cron} names the calendar \"{calendar}\", and there is none; declare it first",
        cron.action
    )]
    NoSuchCalendar {
        /// The calendar.
        calendar: String,
        /// The cron.
        cron: CronKey,
    },
    /// A calendar cannot go as long as a cron names it.
    #[error("calendar \"{calendar}\": the {cron} of \"{}\" names it, and so it stays", cron.action)]
    CalendarInUse {
        /// The calendar.
        calendar: String,
        /// The first of those crons.
        cron: CronKey,
    },
    /// There is no such notifier, shared limit or check.
    #[error("{0} is not declared; check its name, or declare it with `stint apply`")]
    Undeclared(RuleKey),
    /// Every worker has this action already.
    #[error("action \"{0}\": it is built in; give yours another name")]
    BuiltInAction(String),
    /// The action has no config.
    #[error("action \"{0}\": it has no action config")]
    NoSuchActionConfig(String),
    /// There are too many crons.
    #[error("there are {limit} crons already; delete some")]
    TooManyCrons {
        /// [`crate::limits::crons_max`].
        limit: usize,
    },
    /// Too many actions have a config.
    #[error("{limit} actions have an action config already; delete some")]
    TooManyActionConfigs {
        /// [`crate::limits::ACTION_CONFIGS_MAX`].
        limit: usize,
    },
    /// Whoever proposed a cron has not worked out its next run from its anchor.
    #[error(
        "a cron's next run at {} ms is not after its anchor at {} ms; work it out anew",
        next_run.as_ms(),
        anchor.as_ms()
    )]
    NextRunTooEarly {
        /// The next run that was proposed.
        next_run: Timestamp,
        /// The instant that it has to be after.
        anchor: Timestamp,
    },
    /// The settings have changed since the jobs that were to go were chosen.
    #[error("the settings of the job history have changed, or it is not compacted any more")]
    OtherRetention,
    /// There is no such token, or it has been revoked.
    #[error("token {0}: no such token")]
    NoSuchToken(TokenId),
    /// Another token has the same secret.
    #[error("token {0}: it was created before, and not like this; draw another secret")]
    TokenTaken(TokenId),
    /// There are too many tokens.
    #[error("there are {limit} tokens already; revoke some")]
    TooManyTokens {
        /// [`crate::limits::TOKENS_MAX`].
        limit: usize,
    },
    /// Without this token nobody could manage tokens any more, at the latest some day.
    #[error(
        "token {0}: it is the last one with the role admin that does not expire; create another first"
    )]
    LastAdmin(TokenId),
    /// Whoever creates a token has it expire in the past.
    #[error(
        "a token cannot expire at {} ms: it is {} ms already",
        expires_at.as_ms(),
        now.as_ms()
    )]
    TokenExpiresTooEarly {
        /// When it was to expire.
        expires_at: Timestamp,
        /// The cluster's time.
        now: Timestamp,
    },
    /// The name cannot be a user's.
    #[error(
        "user {0:?}: a user's name is not empty, and has neither a colon nor control characters"
    )]
    BadUser(String),
    /// A token would promise what is not so.
    #[error(
        "the cluster is open: anybody may call it, with a token or without; close it first, by \
         `admin_token_hash` in the configuration of a replica"
    )]
    ClusterIsOpen,
    /// The membership stays as it is.
    #[error(transparent)]
    Members(#[from] MembersRefusal),
    /// The machines stay as they are.
    #[error(transparent)]
    Machines(#[from] MachinesRefusal),
    /// A machine registers while its previous epoch may still be running elsewhere.
    #[error(
        "worker {0}: this id is in use on another machine, or by a process that ended less than lease_ttl ago; if this persists, stop that worker, or let this one join with an identity of its own"
    )]
    WorkerInUse(WorkerId),
    /// An administrator states that a host is off, but its worker's lease has not expired.
    #[error(
        "worker {0} still has its lease; if its host is off, wait until `stint worker list` shows it as dead"
    )]
    WorkerAlive(WorkerId),
    /// What [`crate::check_labels`] says.
    #[error("{0}")]
    BadLabels(String),
    /// A cron of `everywhere` is to be run at once, and there is nowhere.
    #[error(
        "action \"{0}\": no worker that offers it and matches its `where` takes jobs now; see: stint worker list"
    )]
    NoWorkerFor(String),
    /// One job of a batch is refused, and so none was created.
    #[error("jobs[{index}]: {refusal}")]
    InBatch {
        /// Which, counted from 0.
        index: usize,
        /// Why.
        refusal: Box<Refusal>,
    },
}
