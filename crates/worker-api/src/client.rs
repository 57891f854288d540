//! The calls that a worker can make to its cluster.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::time::Duration;

use stint_core::{Command, JobId, LeaseId, Line, LineBatch, Refusal, Reply, Retention, WorkerId};
use tokio::sync::Notify;

use crate::Error;

/// A pending call. It completes within a bounded time, and can be canceled by dropping it.
pub type Call<'a, T> = Pin<Box<dyn Future<Output = Result<T, Error>> + Send + 'a>>;

/// One worker's client for its cluster.
pub trait ClusterClient: Send + Sync {
    /// Returns the worker's ID.
    fn me(&self) -> WorkerId;

    /// Proposes a command as this worker, and returns its answer.
    fn propose(&self, command: Command) -> Call<'_, Result<Reply, Refusal>>;

    /// Asks for an offer, and leaves a claim with the leader, which commits it together with a submission. The answer is
    /// [`Reply::Ok`] if an offer came first, or if no job came in time.
    fn stand(&self, claim: Command) -> Call<'_, Result<Reply, Refusal>>;

    /// Compresses lines if they are large enough.
    fn compress(&self, lines: &[Line]) -> LineBatch;

    /// Requests one [`Update::Offered`](crate::Update::Offered) as soon as a job is available.
    fn want(&self, want: Want);

    /// Returns a page of the declared actions whose names sort after `after`. Definitions that have not
    /// changed since declaration number `known` are omitted.
    fn declared(&self, known: u64, after: String) -> Call<'_, ActionCatalog>;

    /// Returns the extra data needed to render the message of a notification job that this worker has claimed.
    fn notification_context(&self, job: JobId) -> Call<'_, NotificationContext>;

    /// Returns a page of the file for the input `parameter` of a job that this worker has claimed. The first
    /// page starts at 0.
    fn input(&self, job: JobId, parameter: String, from: u64) -> Call<'_, InputPage>;

    /// Returns those of these workflow runs that no longer need their workspaces. It checks at most
    /// [`stint_core::limits::BULK_MAX`].
    fn removed_runs(&self, runs: Vec<JobId>) -> Call<'_, Vec<JobId>>;

    /// Returns the values of stored secrets by name, for a job on which this worker holds `lease`. It omits those
    /// that do not exist or that the job does not name.
    fn secrets(
        &self,
        job: JobId,
        lease: LeaseId,
        names: Vec<String>,
    ) -> Call<'_, BTreeMap<String, String>>;

    /// Removes one batch of history beyond the retention settings, for a compaction job that this worker
    /// has claimed.
    fn compact(&self, job: JobId) -> Call<'_, Compacted>;

    /// Returns the replicas' client addresses, the preferred one first.
    fn addresses(&self) -> Vec<String>;

    /// Returns the replica that hosts this worker, or `None` for a remote worker.
    fn host(&self) -> Option<&dyn Host>;
}

/// A local worker's handle to the replica that hosts it. The two share a disk.
pub trait Host: Send + Sync {
    /// Returns the age of the oldest pending write, if the disk appears to hang.
    fn disk_hangs_for(&self) -> Option<Duration>;

    /// Returns whether the replica is the leader.
    fn is_leader(&self) -> bool;

    /// Returns the signal that a request waits for a run token to be registered.
    fn token_requests(&self) -> &Notify;

    /// Sets or clears this worker's warning in the replica's status.
    fn warn(&self, warning: Option<String>);
}

/// The kinds of jobs that a worker can accept.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Want {
    /// Any job.
    Jobs,
    /// The jobs that a busy worker does not hold back.
    Exempt {
        /// Whether this includes the first run of any action, and not only short jobs.
        has_first_runs: bool,
    },
    /// Only notification jobs. A full worker still takes these, since that is when alerts about late jobs are
    /// needed.
    Notifications,
}

/// One page of the cluster's declared actions, sorted by name.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ActionCatalog {
    /// The cluster's declaration number when this page was read.
    pub number: u64,
    /// The actions.
    pub actions: Vec<ActionCatalogEntry>,
    /// Whether more pages follow.
    pub has_more: bool,
    /// Whether the cluster's feature level excludes a rollback to the previous release.
    pub has_newest_level: bool,
}

/// One declared action.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ActionCatalogEntry {
    /// The action's name.
    pub name: String,
    /// The action's definition, unless the worker already has it.
    pub definition: Option<String>,
    /// Whether the action is no longer declared but still has unfinished jobs.
    pub is_leaving: bool,
    /// Whether the action's `where` selector excludes this worker.
    pub is_for_others: bool,
    /// The team that owns the action.
    pub team: Option<String>,
    /// The names of the stored secrets that its jobs receive.
    pub secrets: Vec<String>,
    /// The key under which history knows the action. A rename does not change it.
    pub identity: String,
    /// The set that declares the action.
    pub set: String,
    /// The other names whose submission runs the action: its workflows at any depth, and the aliases of these and of
    /// itself. Each has the [`parent_key`](crate::parent_key) of what it names.
    pub callers: BTreeMap<String, String>,
}

/// Extra data for a notification message, beyond the parameters of the notification job.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct NotificationContext {
    /// The final note in the output of the notification's earlier attempts.
    pub last_note: Option<String>,
    /// Whether the notification's subject is failing now, if known.
    pub is_failing: Option<bool>,
    /// The last output lines of the job that the notification is about, or `None` if they cannot be read now.
    pub output: Option<String>,
    /// The cluster ID in hexadecimal.
    pub cluster: Option<String>,
    /// Whether the job that the notification is about is a run of a workflow.
    pub is_run: bool,
    /// The replica's `public_url`. `None` for its own worker, which has the URL in its configuration.
    pub public_url: Option<String>,
}

/// One page of the gathered results of a `for_each` step. All pages together are one JSON array.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InputPage {
    /// The next part of the array's text.
    pub text: String,
    /// The encoding of each of the page's items, or an empty text for one without.
    pub encodings: Vec<String>,
    /// The start of the next page, or `None` after the last page.
    pub next: Option<u64>,
}

/// The result of one compaction step.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Compacted {
    /// The retention policy, or `None` if compaction is disabled.
    pub rule: Option<Retention>,
    /// The totals that this step removed. They are all zero when the compaction is complete.
    pub removed: Removed,
}

/// The totals that a compaction step removed from history.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Removed {
    /// The number of jobs.
    pub jobs: u64,
    /// The number of those jobs whose failure was unresolved.
    pub unresolved: u64,
    /// The number of tombstones of deleted jobs.
    pub tombstones: u64,
    /// The number of output lines.
    pub lines: u64,
    /// The total size of the records.
    pub bytes: u64,
}
