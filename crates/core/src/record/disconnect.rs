//! Types for runs that continue while their worker has no contact with the cluster.

use crate::record::{Epoch, JobId, LeaseId, Span, WorkerId};

/// The longest `disconnect_timeout`. A job whose host never returns is blocked for this long.
pub const DISCONNECT_TIMEOUT_MAX: Span = Span::from_ms(7 * 24 * 3_600_000);

/// The `disconnect_timeout` of a job that can run on only one worker, unless its action sets one. It covers
/// a cluster upgrade or a network repair.
pub const DISCONNECT_TIMEOUT_PINNED: Span = Span::from_ms(3_600_000);

/// A command about the runs of a disconnected worker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Disconnect {
    /// A worker renews a lease that has lapsed, and continues in the same epoch.
    Reconnect { worker: WorkerId, epoch: Epoch },
    /// The leader has seen this run disconnected for longer than its timeout. Refused if it was reconnected.
    Expire(DisconnectedRun),
    /// An administrator states that the worker's host is off, so its disconnected runs have ended.
    ConfirmOff { worker: WorkerId },
}

/// One period in which a run is disconnected. It compares unequal to any later period of the same run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct DisconnectedRun {
    pub job: JobId,
    /// The run's lease.
    pub lease: LeaseId,
    /// The worker's last renewal, or 0 if the run is from an earlier epoch and cannot reconnect.
    pub renewal: u64,
}

/// A registering worker's evidence that its earlier runs have ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Previous {
    /// The last epoch of this same process, whose runs it has killed. 0 for a new process.
    pub epoch: Epoch,
    /// The last epoch that is recorded in its data directory.
    pub recorded_epoch: Epoch,
    /// How many claims it had sent in that epoch. A copy of the directory lacks the claims sent after it was made.
    pub recorded_claims: u64,
}

/// The claims of a remote worker in its current epoch, to compare with [`Previous::recorded_claims`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, GetSize)]
pub struct Claims {
    /// How many were applied.
    pub applied: u64,
    /// How many had been applied when it last got a run with a `disconnect_timeout`.
    pub at_last_timeout: u64,
}
