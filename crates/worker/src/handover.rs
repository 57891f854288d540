//! In-place upgrade: passes a worker's runs to a new executable that replaces this one in the same process.
//!
//! The process keeps its ID, so the guardians stay its children, and the worker keeps its epoch, so the cluster
//! only sees a pause between two renewals. Each run first saves its state and waits (`run::parking`). The agent then
//! queues that state (`format`) and the runs' descriptors in a socket that survives `exec` (`queue`).
//!
//! Fencing does not depend on any of this. The guardians keep their kill timers throughout, and if the process
//! dies, the kernel closes the queued sockets and each guardian kills its run.

use std::io;

use nix::sys::signal::{SigSet, Signal, raise};
use tokio::sync::oneshot;

use crate::error::Error;

pub(crate) mod format;
mod queue;
#[cfg(test)]
mod tests;

pub use queue::{Files, HandoverQueue};

/// The state and the runs of a worker, received from the previous executable. Dropping it kills the runs.
#[derive(Debug)]
pub struct Handover {
    pub(crate) worker: format::Worker,
    pub(crate) files: Files,
}

impl Handover {
    /// The version of the handover that this build writes and reads.
    pub const FORMAT: u32 = 3;

    /// Reads the section that [`Worker::hand_over`](crate::Worker::hand_over) added to `queue`.
    pub fn take(queue: &HandoverQueue) -> Result<Self, Error> {
        let (worker, files) = queue.take().map_err(Error::Handover)?;
        Ok(Self { worker, files })
    }
}

/// The outcome of adopting the runs of the previous executable.
#[derive(Debug)]
pub struct Adoption(pub(crate) oneshot::Receiver<usize>);

impl Adoption {
    /// Waits until the worker has renewed its lease and claims jobs again, and returns how many runs it adopted.
    /// Returns `None` if the lease expired first, which killed them.
    pub async fn confirmed(self) -> Option<usize> {
        self.0.await.ok()
    }
}

/// Blocks SIGTERM, SIGINT and SIGHUP in this thread, so that they stay pending across `exec` instead of killing
/// the new program before it has handlers.
pub fn block_signals() -> io::Result<()> {
    Ok(signals().thread_block()?)
}

/// Undoes [`block_signals`] in this thread. Pending signals are delivered.
pub fn unblock_signals() -> io::Result<()> {
    Ok(signals().thread_unblock()?)
}

/// Leaves SIGTERM pending for the new program. Call it after [`block_signals`].
pub fn forward_sigterm() -> io::Result<()> {
    Ok(raise(Signal::SIGTERM)?)
}

fn signals() -> SigSet {
    [Signal::SIGTERM, Signal::SIGINT, Signal::SIGHUP].into_iter().collect()
}
