//! The handle through which a replica proposes and reads. The other files of this module add its methods.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use stint_core::{JobId, Refusal, Reply, TeamName, WorkerId};
use stint_storage::{Counter, Ended, LatencyHistogram};
use tokio::sync::{Notify, mpsc, oneshot};
use tokio::time::Instant;

use crate::error::Error;
use crate::limits::FORWARD_QUEUE_MAX;
use crate::memory::{Gauge, Memory};
use crate::raft::node::Node;

/// A replica's Raft node, with the queues and limits of its requests.
pub(crate) struct Requests {
    pub(crate) node: Arc<Node>,
    /// Proposals that are batched and sent to the leader.
    pub(crate) forwards: mpsc::Sender<Forward>,
    /// The same for output, which must stay in order and must not delay other proposals.
    pub(crate) output_forwards: mpsc::Sender<Forward>,
    /// The claims that wait for a submission.
    pub(super) standing: Mutex<BTreeMap<WorkerId, (Forward, IsNext)>>,
    /// Notified when a request waits for a run token to be registered.
    pub(crate) wants_token: Notify,
    /// Reads that share one request for a read index.
    pub(crate) barriers: mpsc::Sender<Waiting>,
    /// Lookups that share one read of history.
    pub(super) job_lookups: mpsc::Sender<JobLookup>,
    /// The memory usage of this process.
    pub(crate) memory: Gauge,
    /// The bytes that each team stores, and when they were measured.
    pub(super) storage: Mutex<BTreeMap<TeamName, (u64, Instant)>>,
    /// The part of history that compaction need not read again. A step holds the lock while it selects its jobs.
    pub(crate) kept_history: Arc<tokio::sync::Mutex<KeptHistory>>,
    /// The latency of proposals that got a reply or a refusal.
    pub(crate) proposals: LatencyHistogram,
    /// The number of proposals that ended in an error.
    pub(crate) proposals_failed: Counter,
}

/// The jobs that earlier steps of compaction have read and kept.
#[derive(Default)]
pub(crate) struct KeptHistory {
    pub(crate) prefix: Option<ReservedPrefix>,
    /// The earlier tries of unfinished or unresolved work, each with the latest.
    pub(crate) tries: BTreeMap<JobId, JobId>,
}

/// The oldest jobs in history, as far as all of them are within the reserve of their owners.
pub(crate) struct ReservedPrefix {
    pub(crate) last: Ended,
    /// The owners of those jobs. The empty name is the cluster.
    pub(crate) owners: BTreeSet<TeamName>,
    /// The number of the declarations that gave them these owners.
    pub(crate) declared_number: u64,
}

/// The outcome of one proposal attempt.
#[derive(Debug, Clone)]
pub(crate) enum Proposed {
    /// The entry is committed at this index, and the leader has applied it.
    Answered(u64, Result<Reply, Refusal>),
    /// The entry is not in the log, because this replica is not the leader.
    NotLeader,
    /// The entry is not in the log, because of this error.
    Refused(Error),
    /// The entry may be in the log.
    Unknown(String),
}

/// A queued proposal.
pub(crate) struct Forward {
    pub(super) command: Bytes,
    pub(super) answer: oneshot::Sender<Proposed>,
}

/// Says whether it is a worker's turn to get a job of this action.
pub(crate) type IsNext = Box<dyn Fn(&str) -> bool + Send>;

/// The receivers of queued proposals.
pub(crate) struct ForwardQueues {
    pub(super) output: mpsc::Receiver<Forward>,
    pub(super) others: mpsc::Receiver<Forward>,
}

/// A caller that waits for a read index.
pub(crate) type Waiting = oneshot::Sender<Result<u64, Error>>;

/// A caller that asks whether history has a job.
pub(crate) struct JobLookup {
    pub(super) id: JobId,
    pub(super) exists: oneshot::Sender<bool>,
}

/// The receivers of queued reads.
pub(crate) struct ReadQueues {
    pub(crate) barriers: mpsc::Receiver<Waiting>,
    pub(crate) job_lookups: mpsc::Receiver<JobLookup>,
}

impl Requests {
    /// Creates the handle, and the receivers that `forward`, `answer_barriers` and `answer_job_lookups` serve.
    pub(crate) fn new(node: Arc<Node>, memory: Memory) -> (Self, ForwardQueues, ReadQueues) {
        let (output_forwards, output) = mpsc::channel(FORWARD_QUEUE_MAX);
        let (forwards, others) = mpsc::channel(FORWARD_QUEUE_MAX);
        let (barriers, barrier_queue) = mpsc::channel(FORWARD_QUEUE_MAX);
        let (job_lookups, lookup_queue) = mpsc::channel(FORWARD_QUEUE_MAX);
        let requests = Self {
            node,
            forwards,
            output_forwards,
            standing: Mutex::default(),
            wants_token: Notify::new(),
            barriers,
            job_lookups,
            memory: Gauge::new(memory),
            storage: Mutex::default(),
            kept_history: Arc::default(),
            proposals: LatencyHistogram::default(),
            proposals_failed: Counter::default(),
        };
        (
            requests,
            ForwardQueues { output, others },
            ReadQueues { barriers: barrier_queue, job_lookups: lookup_queue },
        )
    }
}
