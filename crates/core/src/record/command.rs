//! The commands that the log can hold. This file is a good overview of the crate.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::record::{
    ActionConfig, ActionName, ActionOffer, BackfillChange, CapacityMap, ChildSubmission,
    ClaimScope, Compaction, CronKey, Decision, Declare, DeclaredOffer, DefaultedFields, Disconnect,
    Epoch, Firing, Incarnation, JobId, JobResult, JobSpec, LeaseId, Level, LineBatch,
    MaintenanceId, MembersChange, NewCron, NewJobExtra, NewLines, NewMaintenance, NewToken, Origin,
    Parameters, Parent, Policy, Previous, Profile, Progress, RemoteWorkersChange, Report,
    RetryChain, RunOptions, RunWait, Saturation, SecretsChange, SettingsChange, Span, Start,
    TeamName, TimeReset, Timestamp, TokenHash, TokenId, Usage, WorkerId,
};

mod level;

/// A change proposed to the cluster. Every replica applies it once it is committed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Command {
    /// Only advances the clock. The leader proposes it when a deadline is reached.
    Tick,
    /// Submits a job.
    Submit(NewJob),
    /// Submits up to [`crate::limits::BATCH_MAX`] jobs atomically.
    SubmitAll(Vec<NewJob>),
    /// Replaces the parameters of a queued job, and ends its snooze.
    Correct { job: JobId, parameters: Parameters },
    /// Changes a job that is waiting. It keeps its parameters or its time if those are not given.
    Update {
        job: JobId,
        parameters: Option<Parameters>,
        at: Option<Timestamp>,
        /// The time from this entry until the job is due. It replaces `at`.
        delay: Option<Span>,
        /// The [`Parameters::fingerprint`] of those that the proposer has read. If the job has others, it is refused.
        replaces: Option<u64>,
        /// The id of the request's idempotency key. A repeat changes nothing.
        key: Option<JobId>,
        /// Further options that follow the defaults of its action from now on. With any, the command changes nothing
        /// else, and also applies to a running job.
        defaulted: DefaultedFields,
    },
    /// Cancels a queued or running job.
    Cancel { job: JobId },
    /// Cancels a job and all its descendants, including the steps of a workflow that always run.
    ForceCancel { job: JobId },
    /// Approves or rejects an approval step.
    Decide { job: JobId, decision: Box<Decision> },
    /// Lets up to [`crate::limits::BULK_MAX`] `wait_for` steps succeed. The leader has found the work that they wait for.
    EndWaits(Vec<JobId>),
    /// Names all teams that are at their `storage_bytes`, as the leader has measured it.
    ReportFullTeams(BTreeSet<TeamName>),
    /// Cancels, deletes, retries or dismisses several jobs. Rare commands are boxed to keep the enum small.
    Bulk(Box<Bulk>),
    /// Stops claims for an action. Its jobs can still be submitted.
    PauseQueue {
        action: ActionName,
        /// The user's name, or empty if the caller is anonymous.
        by: String,
        /// The operator's explanation.
        reason: String,
    },
    /// Allows claims for an action again.
    ResumeQueue { action: ActionName },
    /// Holds the jobs and ticks of some actions for a time.
    StartMaintenance(Box<NewMaintenance>),
    /// Ends maintenance early. Ignored if it is not in progress.
    EndMaintenance { id: MaintenanceId },
    /// Deletes a job and its output. A running job is canceled first.
    Delete {
        /// The job, which may already have finished.
        job: JobId,
    },
    /// Overrides a worker's capacity. The override survives re-registration.
    SetCapacity { worker: WorkerId, capacity: CapacityMap },
    /// Stops a worker from claiming jobs, even after it restarts.
    Drain {
        worker: WorkerId,
        /// The time after which its running jobs are stopped. `None` lets them finish.
        limit: Option<Span>,
    },
    /// Lets a draining worker claim jobs again.
    Resume { worker: WorkerId },
    /// Starts a new epoch of a worker, which has stopped the runs of its previous epoch.
    Register(Registration),
    /// Updates the capacity and actions of a registered worker, without affecting its runs.
    Offer(Box<Offer>),
    /// Confirms that no process from the worker's earlier epochs is still running.
    Confirm { worker: WorkerId, epoch: Epoch },
    /// Renews a worker's lease, which covers all its runs.
    Heartbeat { worker: WorkerId, epoch: Epoch },
    /// Renews the leases of several workers. A refused renewal does not affect the others.
    Renew(Vec<(WorkerId, Epoch)>),
    /// Requests jobs for a worker.
    Claim { worker: WorkerId, epoch: Epoch, scope: ClaimScope },
    /// Appends output to a running job.
    AppendLines {
        worker: WorkerId,
        epoch: Epoch,
        job: JobId,
        lease: LeaseId,
        /// The number of the first line.
        first: u64,
        lines: LineBatch,
    },
    /// Replaces the progress of a running job.
    ReportProgress {
        worker: WorkerId,
        epoch: Epoch,
        job: JobId,
        lease: LeaseId,
        progress: Progress,
    },
    /// Counts a run against its rates again, because it has had to wait for its process since the claim.
    ReportLateStart { worker: WorkerId, epoch: Epoch, job: JobId, lease: LeaseId },
    /// Registers the token with which a job's process can submit children.
    GiveToken {
        worker: WorkerId,
        epoch: Epoch,
        job: JobId,
        lease: LeaseId,
        hash: TokenHash,
        /// The actions that the run may submit as independent jobs.
        submits: BTreeSet<String>,
    },
    /// Numbers a run's submissions of the same work from 0, so that each takes the place of another earlier child.
    NumberChildren { run: Parent, submissions: Vec<ChildSubmission> },
    /// Reports up to [`crate::limits::LOANS_PER_ENTRY_MAX`] runs that wait for other jobs. Ended runs are ignored.
    ReportWaits(Vec<RunWait>),
    /// Reports the outcomes of a worker's runs.
    Finish {
        worker: WorkerId,
        epoch: Epoch,
        runs: Vec<Finished>,
        /// The scope of a [`Self::Claim`] that follows in the same entry. A refused one claims nothing.
        claim: Option<ClaimScope>,
    },
    /// Reports that a worker's host is saturated, or no longer is.
    ReportSaturation {
        worker: WorkerId,
        epoch: Epoch,
        /// The reason; `None` withdraws the last report.
        report: Option<Saturation>,
    },
    /// Reports a worker's graceful shutdown. Other workers may claim its remaining jobs.
    Leave { worker: WorkerId, epoch: Epoch },
    /// Declares a worker dead after the leader saw no renewal for a full lease. Refused if it has renewed
    /// since.
    Expire {
        worker: WorkerId,
        epoch: Epoch,
        /// The last renewal that the leader saw.
        renewal: u64,
    },
    /// A disconnected worker returns, or the wait for its runs ends.
    Disconnect(Disconnect),
    /// Creates or replaces the cron with the same action and name.
    PutCron(Box<NewCron>),
    /// Deletes a cron.
    DeleteCron {
        cron: CronKey,
        /// The cron's due ticks that were neither fired nor skipped. See `change/cron/undecided.rs`.
        undecided: Option<Box<Firing>>,
    },
    /// Processes due ticks, as computed by the leader. A firing is ignored if its cron has changed since.
    Fire(Vec<Firing>),
    /// Pauses a cron.
    PauseCron { cron: CronKey },
    /// Resumes a paused cron.
    ResumeCron { cron: CronKey },
    /// Creates a job from a cron immediately.
    RunCron {
        cron: CronKey,
        /// The id for the new job, generated by the gateway.
        job: JobId,
        /// See [`NewJob::id_sequence`].
        id_sequence: u64,
        options: Option<Box<RunOptions>>,
    },
    /// Starts, extends or cancels the backfill of a cron.
    Backfill(Box<BackfillChange>),
    /// Creates or replaces the extra parameters for all jobs of an action.
    PutActionConfig(ActionConfig),
    /// Deletes the config of an action.
    DeleteActionConfig { action: ActionName },
    /// Updates the declared actions, crons, action configs, calendars and rules, all or none.
    Declare(Box<Declare>),
    /// Reports the start or outcome of a check's external job.
    Report {
        check: String,
        report: Report,
        /// The id that matches the end of a run with its start; `None` below the sixth level.
        run: Option<String>,
    },
    /// The leader reports all current conditions of the cluster: the description of each, by its title.
    ReportConditions(BTreeMap<String, String>),
    /// Sets or replaces the secret in a check's URL.
    SetCheckSecret {
        check: String,
        /// The hash of the secret.
        hash: TokenHash,
    },
    /// Sends a test message through a notifier.
    TestNotifier {
        notifier: String,
        /// The id for the new job, generated by the gateway.
        job: JobId,
        /// See [`NewJob::id_sequence`].
        id_sequence: u64,
    },
    /// Updates some of the cluster settings.
    PutSettings(SettingsChange),
    /// Removes finished jobs from history, on behalf of a [`crate::COMPACTION_ACTION`] job.
    Compact(Box<Compaction>),
    /// Closes the cluster to anonymous callers by creating the first admin token from an initial member's
    /// configuration. Ignored if the cluster has ever had a token.
    Close {
        /// The hash of the first token.
        hash: TokenHash,
    },
    /// Adds an admin token that an operator generated in a replica's data directory after losing all admin
    /// secrets.
    ResetAdmin {
        /// The hash of the token.
        hash: TokenHash,
    },
    /// Resets the cluster after a restore or repair, which invalidates all leases and invitations. The
    /// recovery tools write it as the first entry of the new cluster. The log format and the audit log call it
    /// `Refound`.
    ResetAfterRecovery,
    /// Moves log time back, after the clocks were ahead and have been corrected.
    ResetTime(Box<TimeReset>),
    /// Corrects the times of up to [`crate::limits::COMPACTED_PER_ENTRY_MAX`] jobs in history that end after log time.
    /// The leader proposes it after a reset.
    RedateJobs(Vec<JobId>),
    /// Creates an API token.
    CreateToken(Box<NewToken>),
    /// Revokes an API token.
    RevokeToken { id: TokenId },
    /// Sets or deletes a stored secret, or replaces the key that encrypts them.
    Secrets(Box<SecretsChange>),
    /// Invites, admits or removes a replica.
    Members(Box<MembersChange>),
    /// Invites, admits or revokes a remote worker.
    RemoteWorkers(Box<RemoteWorkersChange>),
    /// Raises the feature level. The leader proposes it once all members support the level. Idempotent.
    RaiseLevel { to: Level },
}

impl Command {
    /// Returns the number of lines if the command only appends output, and otherwise zero.
    pub fn line_count(&self) -> usize {
        if let Self::AppendLines { lines, .. } = self { lines.line_count() } else { 0 }
    }
}

/// An operation on up to [`crate::limits::BULK_MAX`] jobs. A refusal for one job does not affect the others.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Bulk {
    /// Applies [`Command::Cancel`] to each job.
    Cancel(Vec<JobId>),
    /// Applies [`Command::Delete`] to each job.
    Delete(Vec<JobId>),
    /// Applies [`Command::Submit`] to each job. Each has [`NewJob::retry_from`] set.
    Retry(Vec<NewJob>),
    /// Gives up on the failed work of each finished job.
    Dismiss(Vec<JobId>),
}

impl Bulk {
    /// Returns the number of jobs.
    pub fn len(&self) -> usize {
        match self {
            Self::Cancel(jobs) | Self::Delete(jobs) | Self::Dismiss(jobs) => jobs.len(),
            Self::Retry(jobs) => jobs.len(),
        }
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

/// A job submission.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewJob {
    /// Generated by the gateway, or derived there from the client's idempotency key.
    pub id: JobId,
    /// The value of [`crate::State::sequence`] on the gateway's replica when it generated the id. For a
    /// derived id, the value from before the gateway checked that no live or finished job has it.
    ///
    /// The submission is refused if more than [`crate::limits::RECENTLY_ENDED_MAX`] jobs have finished since,
    /// because the state could no longer detect a duplicate.
    pub id_sequence: u64,
    pub spec: JobSpec,
    /// The earliest time at which the job can be claimed. `None` means now.
    pub scheduled_at: Option<Timestamp>,
    /// The number of retries after a failure. `None` uses the action's default.
    pub retries: Option<u32>,
    /// The parent, if another job's process submits this one.
    pub parent: Option<Parent>,
    pub policy: Policy,
    /// The finished job that this one repeats, if this is a manual retry.
    pub retry_from: Option<JobId>,
    /// The earlier tries of a manual retry. See [`crate::JobExtra::retry_chain`].
    pub retry_chain: Option<RetryChain>,
    /// The jobs that it waits for, or the steps that it takes over from the run in `retry_from`.
    pub start: Option<Box<Start>>,
    /// The cron and scheduled time of a job that a cron creates, or that a manual retry keeps.
    pub origin: Option<Box<Origin>>,
    pub extra: Option<Box<NewJobExtra>>,
}

impl NewJob {
    /// Creates a submission that is due immediately and uses all defaults.
    pub fn new(id: JobId, id_sequence: u64, spec: JobSpec) -> Self {
        let (scheduled_at, retries, parent) = (None, None, None);
        let (policy, retry_from, retry_chain) = (Policy::default(), None, None);
        Self {
            id,
            id_sequence,
            spec,
            scheduled_at,
            retries,
            parent,
            policy,
            retry_from,
            retry_chain,
            start: None,
            extra: None,
            origin: None,
        }
    }
}

/// A worker's request to start a new epoch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Registration {
    pub worker: WorkerId,
    /// A random number that identifies this registration.
    pub incarnation: Incarnation,
    /// The worker's capacity, unless an operator has overridden it.
    pub capacity: CapacityMap,
    /// The actions that it offers.
    pub actions: BTreeMap<ActionName, ActionOffer>,
    /// The duration of its lease after each renewal.
    pub ttl: Span,
    /// Evidence that its earlier runs have ended.
    pub previous: Previous,
    pub profile: Option<Arc<Profile>>,
}

/// An update to a registered worker's capacity and actions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Offer {
    pub worker: WorkerId,
    pub epoch: Epoch,
    /// The sequence number of this offer within the epoch, from 1. An offer that arrives after a later one is
    /// ignored.
    pub number: u64,
    /// The worker's capacity, unless an operator has overridden it.
    pub capacity: CapacityMap,
    /// The actions that it offers.
    pub actions: BTreeMap<ActionName, ActionOffer>,
    /// The declared actions that it accepts, or `None` if it accepts none.
    pub declared: Option<DeclaredOffer>,
    pub profile: Option<Arc<Profile>>,
}

/// A worker's report that one run has ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finished {
    pub job: JobId,
    pub lease: LeaseId,
    pub exit: Exit,
    pub result: Option<Arc<JobResult>>,
    /// See [`crate::JobExtra::result_encoding`].
    pub result_encoding: Option<Arc<str>>,
    pub usage: Option<Usage>,
    /// The last lines of the run.
    pub output: Option<Box<NewLines>>,
    /// The line of output that best explains a failure.
    pub error_line: Option<String>,
}

/// The exit status of a run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Exit {
    pub cause: ExitCause,
    /// The exit code, if the process exited. Zero means success.
    pub code: i32,
    /// The signal that killed the process, if any.
    pub signal: Option<i32>,
}

/// The reason why a run ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ExitCause {
    /// The process exited or was killed without the worker's involvement.
    Own,
    /// Like `Own`, but the service that rejected the job's request asked for this delay before a retry. The
    /// backoff may be longer.
    AskedToWait(Span),
    /// Like `Own`, but a failure is not retried.
    NoRetry,
    /// Like `Own`, but the retry is due after this delay instead of the backoff.
    RetryAfter(Span),
    /// Like `RetryAfter`, and no job with one of its concurrency keys starts during the delay. Without
    /// [`crate::Feature::KeyTurns`] it is the same as `RetryAfter`, which is what older replicas decode.
    HoldKey(Span),
    /// The process asked to run again after this delay, without using a retry.
    Snooze(Span),
    /// The process succeeded, but its result cannot be kept, for the given reason. The job is not retried.
    BadResult(String),
    /// The worker stopped it because a client canceled the job.
    Canceled,
    /// The worker stopped it at its deadline.
    Deadline,
    /// The worker stopped it because the worker is shutting down.
    Shutdown,
    /// The worker killed it, or never started it, because the lease had lapsed.
    LeaseLost,
    /// The worker gives back a job that it has not started: a prefetched one, or one that is too late for its rate.
    Unstarted,
    /// Its shared process crashed, was killed because of another job, or could not start.
    Interrupted,
    /// The process could not be started, for the given reason.
    CouldNotStart(String),
}
