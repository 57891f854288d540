//! What happened, as plain records: all that the checkers look at. Whoever watched a cluster, real or
//! simulated, fills in what it has seen.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use stint_core::{
    CapacityMap, DeclaredRule, Epoch, Event, Job, JobId, LeaseId, State, Status, Storm, Timestamp,
    Worker, WorkerId, WorkerStatus,
};

/// The parameter of a job that names the submission it is from.
pub const KEY: &str = "key";

/// All that was seen.
#[derive(Debug, Clone, Default)]
pub struct History {
    /// What the clocks said when it began.
    pub epoch: Timestamp,
    /// How long a worker has its lease at least, from when a renewal is in the log.
    pub lease: Duration,
    pub entries: BTreeMap<u64, Entry>,
    pub calls: Vec<Call>,
    pub runs: Vec<Run>,
    pub finals: Vec<Final>,
    /// The last entry when all was mended.
    pub rest_from: Option<u64>,
    /// When every job that there was had been looked at, on every member.
    pub audited_at: Option<Duration>,
    /// Who has to come to rest: the members, as far as they are known to be.
    pub members: BTreeSet<String>,
    /// Whose wall clocks were ever wrong.
    pub astray: BTreeSet<String>,
    /// Whether the entries are what a watch has told: later than they were committed, without output, and of
    /// a job that is to end only its status.
    pub is_told: bool,
    /// Whether jobs may fail by themselves.
    pub may_fail: bool,
    /// Whether nothing may be left of a job that was deleted.
    pub forgets: bool,
}

impl History {
    /// The jobs that were answered with 202, and when first.
    pub fn accepted(&self) -> BTreeMap<JobId, Duration> {
        let mut all = BTreeMap::new();
        let submits = self
            .calls
            .iter()
            .filter(|call| matches!((&call.ask, &call.answer), (Ask::Submit(_), Answer::Done(_))));
        for call in submits {
            let Some(job) = call.job else { continue };
            let ended = all.entry(job).or_insert(call.ended);
            *ended = call.ended.min(*ended);
        }
        all
    }

    /// All that happened, by the entry.
    pub fn events(&self) -> impl Iterator<Item = (u64, &Entry, &Event)> {
        self.entries
            .iter()
            .flat_map(|(index, entry)| entry.events.iter().map(move |event| (*index, entry, event)))
    }

    /// Whether some of what happened is not known.
    pub fn has_gap(&self) -> bool {
        self.entries.values().any(|entry| entry.follows_gap)
    }

    /// The last status that the log gives each job.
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

/// The job that an event is about, and its status then.
pub fn status_of(event: &Event) -> Option<(JobId, Status)> {
    match event {
        Event::Deleted(job) => Some((*job, Status::Deleted)),
        other => other.job().map(|job| (job.id, job.status)),
    }
}

/// One request of a client, with what came of it.
#[derive(Debug, Clone)]
pub struct Call {
    /// Who was asked.
    pub by: String,
    pub began: Duration,
    pub ended: Duration,
    /// What it is about; nothing, if it is a submission that nobody knows of.
    pub job: Option<JobId>,
    pub ask: Ask,
    pub answer: Answer,
}

/// What a client wants.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Ask {
    /// A job, under this key.
    Submit(String),
    Read,
    Cancel,
    Delete,
    /// What no limit allows.
    TooMuch,
    /// A page of so many jobs at the most.
    Page(usize),
}

/// What it is told.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Answer {
    /// It is done, or will be; with the job as it is, if that was told.
    Done(Option<Shown>),
    /// So many jobs.
    Listed(usize),
    /// There is no such job.
    NotFound,
    /// No, with this code: nothing was changed.
    Refused(u16),
    /// Nothing, or that nobody knows.
    Unknown,
}

/// A job as it is shown to clients.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Shown {
    /// Its name, as it is written.
    pub status: String,
    /// When it got that.
    pub updated: Timestamp,
    pub attempt: u32,
}

/// One run, from its start to its end.
#[derive(Debug, Clone)]
pub struct Run {
    pub job: JobId,
    pub lease: LeaseId,
    pub worker: WorkerId,
    pub began: Duration,
    pub ended: Option<Duration>,
    /// The code that it ended with, if nobody ended it.
    pub code: Option<i32>,
}

/// What an entry of the log led to, as the first replica that applied it saw it.
#[derive(Debug, Clone, Default)]
pub struct Entry {
    /// When it was first applied anywhere, or told of.
    pub at: Duration,
    /// Whether there may be entries before it that nobody has told of.
    pub follows_gap: bool,
    pub term: u64,
    /// A digest of its bytes; nothing, if it is no command.
    pub command: Option<u64>,
    /// What the log says of the time after it.
    pub time: Timestamp,
    pub events: Arc<[Event]>,
    /// A digest of the whole state after it.
    pub state: u64,
    /// All leases that live after it.
    pub holds: Vec<Hold>,
    /// What the workers have, and what the state counts as in use.
    pub workers: Vec<Having>,
    /// The live jobs that are not what they were before it, and perhaps others.
    pub jobs: Vec<Shape>,
    /// What is declared after it, if the state was seen.
    pub rules: Vec<Arc<DeclaredRule>>,
    pub storms: Vec<Storm>,
    pub sizes: Sizes,
}

impl Entry {
    /// What an entry has led to, and left.
    pub fn after(state: &State, events: &[Event]) -> Self {
        Self {
            time: state.now(),
            events: events.into(),
            holds: Hold::all_of(state.jobs()),
            workers: state.workers().map(|worker| Having::of(worker)).collect(),
            rules: state.rules().cloned().collect(),
            storms: state.storms().cloned().collect(),
            ..Self::default()
        }
    }
}

/// What is to be seen of a job.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Shape {
    pub job: JobId,
    pub status: Status,
    /// Of a tombstone nobody says it.
    pub updated: Option<Timestamp>,
    pub attempt: u32,
    pub is_to_cancel: bool,
    pub is_to_go: bool,
}

impl Shape {
    pub fn of(job: &Job) -> Self {
        Self {
            job: job.id,
            status: job.status,
            updated: Some(job.last_updated),
            attempt: job.attempt_count,
            is_to_cancel: job.cancel_requested,
            is_to_go: job.delete_requested || job.status == Status::Deleted,
        }
    }

    /// What is left of a job that was deleted.
    pub fn tombstone(job: JobId) -> Self {
        let status = Status::Deleted;
        Self { job, status, updated: None, attempt: 0, is_to_cancel: false, is_to_go: true }
    }
}

/// A job that somebody has the right to run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Hold {
    pub job: JobId,
    pub lease: LeaseId,
    pub worker: WorkerId,
    pub need: CapacityMap,
    /// Whether the run has a `disconnect_timeout`.
    pub outlives_lease: bool,
}

impl Hold {
    /// Each attempt that has no end.
    pub fn all_of<'a>(jobs: impl Iterator<Item = &'a Arc<Job>>) -> Vec<Self> {
        let open = jobs.flat_map(|job| {
            let open = job.attempts.iter().filter(|attempt| attempt.end.is_none());
            open.map(|attempt| Self {
                job: job.id,
                lease: attempt.lease,
                worker: attempt.worker,
                need: job.need(),
                outlives_lease: attempt.traits.disconnect_timeout.is_some(),
            })
        });
        open.collect()
    }
}

/// A worker: whether it lives, and what it has.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Having {
    pub worker: WorkerId,
    pub status: WorkerStatus,
    pub epoch: Epoch,
    /// The number of its last renewal.
    pub renewal: u64,
    pub capacity: CapacityMap,
    /// What the state counts as in use, and under which leases, if the state was seen.
    pub counted: Option<(CapacityMap, BTreeMap<JobId, LeaseId>)>,
}

impl Having {
    fn of(worker: &Worker) -> Self {
        Self {
            worker: worker.id,
            status: worker.status,
            epoch: worker.epoch,
            renewal: worker.renewal,
            capacity: worker.capacity().clone(),
            counted: Some((worker.capacity_in_use.clone(), worker.runs.clone())),
        }
    }
}

/// How large the state is.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Sizes {
    pub live: usize,
    pub parameter_bytes: u64,
    pub recently_ended: usize,
    pub tick_records: usize,
    /// All of it as text, but for the jobs that have ended lately, which have a bound of their own.
    pub text: usize,
}

/// What a replica says of a job at the end.
#[derive(Debug, Clone)]
pub struct Final {
    pub host: String,
    pub job: JobId,
    /// Its status; nothing, if there is no such job.
    pub status: Option<String>,
    /// The submission that it is from, if that is shown.
    pub key: Option<String>,
    /// All that is said of it, if somebody has kept that.
    pub record: Option<String>,
    /// Its lines, with their numbers, if somebody has read them.
    pub lines: Option<Vec<(u64, String)>>,
}
