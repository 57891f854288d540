//! What a worker says and asks.

use std::pin::Pin;
use std::time::Duration;

use stint_core::{Command, JobId, Refusal, Reply, Retention, WorkerId};

use crate::Error;

/// A question on its way. It ends within a bounded time, and can be dropped.
pub type Call<'a, T> = Pin<Box<dyn Future<Output = Result<T, Error>> + Send + 'a>>;

/// How one worker reaches its cluster.
pub trait Reach: Send + Sync {
    /// The worker.
    fn me(&self) -> WorkerId;

    /// Has a command of this worker carried out.
    fn propose(&self, command: Command) -> Call<'_, Result<Reply, Refusal>>;

    /// Asks for one [`News::Offered`](crate::News::Offered), as soon as there is something.
    fn want(&self, want: Want);

    /// A page of the declared actions, from the name behind `after` on. Those that are not newer than
    /// `known` come without their definitions.
    fn declared(&self, known: u64, after: String) -> Call<'_, Catalog>;

    /// What belongs into the message of a notification that this worker holds.
    fn background(&self, job: JobId) -> Call<'_, Background>;

    /// Has some of the history removed that the settings do not keep, for a compaction that this worker holds.
    fn compact(&self, job: JobId) -> Call<'_, Compacted>;

    /// Where clients reach the replicas, the best one first.
    fn addresses(&self) -> Vec<String>;

    /// The replica that the worker is part of, if it is.
    fn host(&self) -> Option<&dyn Host>;
}

/// What only the worker of a replica has: the disk beside it.
pub trait Host: Send + Sync {
    /// For how long the disk has not taken what was written, if it seems to hang.
    fn disk_hangs_for(&self) -> Option<Duration>;

    /// Has the replica's status warn of this, in the place of the last warning.
    fn warn(&self, warning: Option<String>);
}

/// What a worker has room for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Want {
    /// Any job.
    Jobs,
    /// It is full, which is just when people are to be told that jobs are late.
    Notifications,
}

/// Declared actions in the order of their names.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Catalog {
    /// None is older than at this number.
    pub number: u64,
    /// The actions.
    pub actions: Vec<Listed>,
    /// Whether more come behind them.
    pub has_more: bool,
}

/// One declared action.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Listed {
    /// Its name.
    pub name: String,
    /// Its text, unless the worker knows that.
    pub definition: Option<String>,
    /// It is declared no more, but has jobs that are not over.
    pub is_leaving: bool,
    /// Its `where` leaves this worker out.
    pub is_for_others: bool,
}

/// What the job of a notification does not say itself.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Background {
    /// The note with which the output of its earlier attempts ends.
    pub last_note: Option<String>,
    /// Whether its subject is failing now, if that is known.
    pub is_failing: Option<bool>,
    /// The last lines of the job that it tells of; `None` if they cannot be read now.
    pub output: Option<String>,
    /// The cluster's id in hexadecimal; `None` below the sixth level, where older workers still send.
    pub cluster: Option<String>,
}

/// One step of a compaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Compacted {
    /// What history is to keep; `None` if it is not compacted.
    pub rule: Option<Retention>,
    /// Nothing when all is done.
    pub removed: Removed,
}

/// What has gone from history.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Removed {
    /// Jobs.
    pub jobs: u64,
    /// What was left of deleted jobs.
    pub tombstones: u64,
    /// Lines of their output.
    pub lines: u64,
    /// Bytes of their records.
    pub bytes: u64,
}
