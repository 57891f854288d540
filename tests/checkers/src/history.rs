//! The plain records that the checkers read. A test fills them in from a real or simulated cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use stint_core::{
    Backfill, CapacityMap, DeclaredRule, Ending, Epoch, Event, Job, JobId, LeaseId, State, Status,
    Storm, Timestamp, Worker, WorkerId, WorkerStatus, Workflow,
};

use crate::{SecretRead, SecretWrite};

/// The job parameter that identifies the submission which created the job.
pub const KEY: &str = "key";

/// Everything that a test observed.
#[derive(Debug, Clone, Default)]
pub struct History {
    /// The wall-clock time at the start of the test.
    pub epoch: Timestamp,
    /// The minimum duration of a worker's lease, measured from when a renewal is in the log.
    pub lease: Duration,
    pub entries: BTreeMap<u64, Entry>,
    pub calls: Vec<Call>,
    /// The submission keys of each batch. Each job of a batch also has its own call.
    pub batches: Vec<Vec<String>>,
    pub secret_writes: Vec<SecretWrite>,
    pub secret_reads: Vec<SecretRead>,
    pub runs: Vec<ObservedRun>,
    pub final_jobs: Vec<FinalJob>,
    /// The graph of each workflow run, if the entries came from a watch, whose events do not include it.
    pub graphs: BTreeMap<JobId, Arc<Workflow>>,
    /// The names that actions were renamed to, which the graphs of unfinished runs follow.
    pub new_names: BTreeSet<String>,
    /// The index of the last entry at the time all faults were healed.
    pub healed_at_index: Option<u64>,
    /// When the final check of every job on every member finished.
    pub audited_at: Option<Duration>,
    /// The known members, all of which must become idle.
    pub members: BTreeSet<String>,
    /// Hosts whose wall clock was wrong at any point.
    pub skewed_hosts: BTreeSet<String>,
    /// Whether the entries came from a watch stream. Such entries arrive after their commit, contain no
    /// output, and show a pending cancellation or deletion only through the job's status.
    pub is_from_watch: bool,
    /// Whether jobs are allowed to fail.
    pub may_fail: bool,
    /// Whether the tombstone of a deleted job may disappear.
    pub may_drop_tombstones: bool,
}

impl History {
    /// Returns the jobs that got a 202 response, with the time of the first such response.
    pub fn accepted(&self) -> BTreeMap<JobId, Duration> {
        let mut all = BTreeMap::new();
        let submits = self.calls.iter().filter(|call| {
            matches!((&call.kind, &call.result), (CallKind::Submit(_), CallResult::Success(_)))
        });
        for call in submits {
            let Some(job) = call.job else { continue };
            let ended = all.entry(job).or_insert(call.ended);
            *ended = call.ended.min(*ended);
        }
        all
    }

    /// Returns all events in log order, each with its entry and index.
    pub fn events(&self) -> impl Iterator<Item = (u64, &Entry, &Event)> {
        self.entries
            .iter()
            .flat_map(|(index, entry)| entry.events.iter().map(move |event| (*index, entry, event)))
    }

    /// Returns the jobs that can be canceled without a request that names them: steps and items, skipped dependants,
    /// and the jobs of backfills. Their own checkers verify the cause.
    pub(crate) fn indirectly_cancelable(&self) -> BTreeSet<JobId> {
        let jobs = self.events().filter_map(|(_, _, event)| event.job());
        let is_skipped = |job: &Job| job.after().is_some() && job.end_reason().is_some();
        let jobs = jobs.filter(|job| job.step().is_some() || is_skipped(job) || job.is_backfill());
        jobs.map(|job| job.id).collect()
    }

    /// Returns the first try of the work of each job in the log. A cancellation or deletion may name any try.
    pub(crate) fn first_tries(&self) -> BTreeMap<JobId, JobId> {
        let mut firsts = BTreeMap::new();
        for job in self.events().filter_map(|(_, _, event)| event.job()) {
            let first = firsts.get(&job.retry_from).copied().unwrap_or(job.retry_from);
            firsts.entry(job.id).or_insert(first);
        }
        firsts
    }

    /// Returns whether some entries were not observed.
    pub fn has_gap(&self) -> bool {
        self.entries.values().any(|entry| entry.follows_gap)
    }

    /// Returns each job's last status in the log.
    pub fn statuses(&self) -> BTreeMap<JobId, Status> {
        let mut all = BTreeMap::new();
        for (_, _, event) in self.events() {
            if let Some((job, status)) = status_of(event) {
                all.insert(job, status);
            }
        }
        all
    }
}

/// Returns the job that an event refers to and its status after the event.
pub fn status_of(event: &Event) -> Option<(JobId, Status)> {
    match event {
        Event::Deleted(job) => Some((*job, Status::Deleted)),
        other => other.job().map(|job| (job.id, job.status)),
    }
}

/// Checks whether a call names a try of the same work as `job`. `firsts` is from [`History::first_tries`].
pub(crate) fn names_work_of(call: &Call, job: JobId, firsts: &BTreeMap<JobId, JobId>) -> bool {
    let first = |id| firsts.get(&id).copied().unwrap_or(id);
    call.job.map(first) == Some(first(job))
}

/// A client request and its outcome.
#[derive(Debug, Clone)]
pub struct Call {
    /// The replica that received the request.
    pub via: String,
    pub started: Duration,
    pub ended: Duration,
    /// The affected job, or `None` for a submission whose job ID is unknown.
    pub job: Option<JobId>,
    pub kind: CallKind,
    pub result: CallResult,
}

/// The operation that a client requested.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CallKind {
    /// Submits a job with this key.
    Submit(String),
    Read,
    Cancel,
    Delete,
    /// A request that exceeds a size limit.
    Oversized,
    /// Lists at most this many jobs.
    Page(usize),
}

/// The response that a client received.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CallResult {
    /// The request succeeded or was accepted. Contains the job if the response did.
    Success(Option<JobResponse>),
    /// The number of jobs in the returned page.
    Listed(usize),
    /// There is no such job.
    NotFound,
    /// The request was rejected with this HTTP status and changed nothing.
    Rejected(u16),
    /// There was no response, or the response left the outcome unknown.
    Unknown,
}

/// A job as it appears in an API response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JobResponse {
    /// The status name used by the API.
    pub status: String,
    /// When the job entered this status.
    pub updated: Timestamp,
    pub attempt: u32,
}

/// One execution of a job.
#[derive(Debug, Clone)]
pub struct ObservedRun {
    pub job: JobId,
    pub lease: LeaseId,
    pub worker: WorkerId,
    pub started: Duration,
    pub ended: Option<Duration>,
    /// The exit code, if the run exited by itself.
    pub code: Option<i32>,
}

/// The effects of a log entry, as seen by the first replica that applied it.
#[derive(Debug, Clone, Default)]
pub struct Entry {
    /// When the entry was first applied on any replica, or received from a watch.
    pub at: Duration,
    /// Whether unobserved entries may precede this one.
    pub follows_gap: bool,
    pub term: u64,
    /// A hash of the command's bytes, or `None` if the entry is not a command.
    pub command: Option<u64>,
    /// The log time after this entry.
    pub time: Timestamp,
    pub events: Arc<[Event]>,
    /// A hash of the whole state after this entry.
    pub state: u64,
    /// All active leases after this entry.
    pub leases: Vec<HeldLease>,
    /// Each worker's status, capacity and usage.
    pub workers: Vec<WorkerSnapshot>,
    /// The live jobs that this entry changed. May also include unchanged jobs.
    pub jobs: Vec<JobSnapshot>,
    /// The declared rules after this entry, if the state was observed.
    pub rules: Vec<Arc<DeclaredRule>>,
    pub storms: Vec<Storm>,
    /// The running or most recent backfill of each cron.
    pub backfills: Vec<Arc<Backfill>>,
    /// Whether the entry used up its budget, so that releases and cancellations continue in the next one.
    pub has_pending_work: bool,
    pub sizes: Sizes,
}

impl Entry {
    pub(crate) fn is_borrowed(&self, job: JobId) -> bool {
        self.leases.iter().any(|held| held.job == job && held.is_borrowed)
    }

    /// Builds an entry from its events and the resulting state.
    pub fn after(state: &State, events: &[Event]) -> Self {
        let mut leases = HeldLease::collect_from(state.jobs());
        for held in &mut leases {
            held.is_borrowed = state.loans().any(|loan| loan.borrowers.contains(&held.job));
        }
        Self {
            time: state.now(),
            events: events.into(),
            leases,
            workers: state.workers().map(|worker| WorkerSnapshot::of(worker)).collect(),
            rules: state.rules().cloned().collect(),
            storms: state.storms().cloned().collect(),
            has_pending_work: state.has_pending_work(),
            backfills: state
                .crons()
                .filter_map(|cron| state.backfill(&cron.key()))
                .cloned()
                .collect(),
            ..Self::default()
        }
    }
}

/// The externally visible state of a job.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct JobSnapshot {
    pub job: JobId,
    pub status: Status,
    /// `None` for a tombstone.
    pub updated: Option<Timestamp>,
    pub attempt: u32,
    pub is_canceling: bool,
    pub is_deleting: bool,
}

impl JobSnapshot {
    pub fn of(job: &Job) -> Self {
        // A run that has not started keeps its status until its steps have ended, which can take several entries.
        let ends_as = |status| job.extra().ending == Some(Ending::Final(status));
        Self {
            job: job.id,
            status: job.status,
            updated: Some(job.last_updated),
            attempt: job.extra().attempt_count,
            is_canceling: job.extra().cancel_requested || ends_as(Status::Cancel),
            is_deleting: job.extra().delete_requested
                || ends_as(Status::Deleted)
                || job.status == Status::Deleted,
        }
    }

    /// Returns the state of a deleted job.
    pub fn tombstone(job: JobId) -> Self {
        let status = Status::Deleted;
        Self { job, status, updated: None, attempt: 0, is_canceling: false, is_deleting: true }
    }
}

/// A worker's lease on a job.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HeldLease {
    pub job: JobId,
    pub lease: LeaseId,
    pub worker: WorkerId,
    pub need: CapacityMap,
    /// Whether the run has a `disconnect_timeout`.
    pub outlives_lease: bool,
    /// The first lease of its series, or else its own. Leases with the same value share a slot.
    pub slot: LeaseId,
    /// Whether the job has started in the place of one that waits for it, and so shares what that one holds.
    pub is_borrowed: bool,
}

impl HeldLease {
    /// Returns the lease of every unfinished attempt.
    pub fn collect_from<'a>(jobs: impl Iterator<Item = &'a Arc<Job>>) -> Vec<Self> {
        let open = jobs.flat_map(|job| {
            let open = job.extra().attempts.iter().filter(|attempt| attempt.end.is_none());
            open.map(|attempt| Self {
                job: job.id,
                lease: attempt.lease,
                worker: attempt.worker,
                need: job.need(),
                outlives_lease: attempt.traits.disconnect_timeout.is_some(),
                slot: job.extra().series.map_or(attempt.lease, |place| place.first),
                is_borrowed: false,
            })
        });
        open.collect()
    }
}

/// A worker's status and capacity after an entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WorkerSnapshot {
    pub worker: WorkerId,
    pub status: WorkerStatus,
    pub epoch: Epoch,
    /// The sequence number of the worker's last lease renewal.
    pub renewal: u64,
    pub capacity: CapacityMap,
    /// The state's usage counters and leases for this worker, if the state was observed.
    pub usage: Option<(CapacityMap, BTreeMap<JobId, LeaseId>)>,
}

impl WorkerSnapshot {
    fn of(worker: &Worker) -> Self {
        Self {
            worker: worker.id,
            status: worker.status,
            epoch: worker.epoch,
            renewal: worker.renewal,
            capacity: worker.capacity().clone(),
            usage: Some((worker.capacity_in_use.clone(), worker.runs.clone())),
        }
    }
}

/// Size measurements of the state.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Sizes {
    pub live: usize,
    pub parameter_bytes: u64,
    pub recently_ended: usize,
    pub tick_records: usize,
    /// The length of the state's debug output, excluding recently ended jobs, which have their own limit.
    pub debug_bytes: usize,
}

/// A job as one replica reports it at the end of a test.
#[derive(Debug, Clone)]
pub struct FinalJob {
    pub host: String,
    pub job: JobId,
    /// The status, or `None` if the job was not found.
    pub status: Option<String>,
    /// The submission key, if the response included it.
    pub key: Option<String>,
    /// The full response body, if the test kept it.
    pub record: Option<String>,
    /// The numbered output lines, if the test read them.
    pub lines: Option<Vec<(u64, String)>>,
}
