//! Gives a process that gets no further job the time to run its exit hooks.
//!
//! All its jobs have ended, so no job can overlap with it. Its guardian still enforces the worker's lease, and its record
//! stays until it is gone, which keeps a new epoch from starting.
//!
//! Processes take turns. An interpreter's exit costs CPU time, and in a fork it copies the shared memory. After a burst,
//! hundreds of simultaneous exits would all miss their timeout.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use stint_guardian::wire::{Order, Report};
use tokio::net::unix::pipe::Receiver;
use tokio::runtime::Handle;
use tokio::sync::{Notify, Semaphore};
use tokio::time::{sleep, timeout};

use super::handle::{Descendants, OrderSink as _, Process, clean_up};
use super::lease::Lease;
use super::start::Guardian;
use crate::host::admission::is_active;
use crate::host::orphans::RunRecords;
use crate::host::wait::blocking;
use crate::limits::{
    READ_BYTES, WARM_EXIT_CHECK_PAUSE, WARM_EXIT_TIMEOUT, WARM_EXIT_WAIT_MAX,
    WARM_EXITS_AT_ONCE_MAX,
};
use crate::output::{Pipes, pipes};

/// The warm and preloaded processes of a worker that are exiting.
pub(crate) struct Retiring {
    lease: Arc<Lease>,
    records: Arc<RunRecords>,
    count: AtomicUsize,
    exited: Notify,
    turns: Semaphore,
}

impl Retiring {
    pub(crate) fn new(lease: &Arc<Lease>, records: &Arc<RunRecords>) -> Arc<Self> {
        Arc::new(Self {
            lease: Arc::clone(lease),
            records: Arc::clone(records),
            count: AtomicUsize::new(0),
            exited: Notify::new(),
            turns: Semaphore::new(WARM_EXITS_AT_ONCE_MAX),
        })
    }

    /// Lets a process exit in the background, and discards its output. The caller closes its input.
    pub(crate) fn add(self: &Arc<Self>, guardian: Guardian, pipes: Option<Pipes>) {
        // Without a runtime the worker has stopped, and dropping the guardian kills the process.
        let Ok(runtime) = Handle::try_current() else { return };
        guardian.subscription.detach();
        self.count.fetch_add(1, Ordering::Relaxed);
        let retiring = Arc::clone(self);
        runtime.spawn(async move {
            retiring.end(guardian, pipes).await;
            retiring.count.fetch_sub(1, Ordering::Relaxed);
            retiring.exited.notify_one();
        });
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.count.load(Ordering::Relaxed) == 0
    }

    /// Waits until another process is gone. Cancel safe.
    pub(crate) async fn next_exit(&self) {
        self.exited.notified().await;
    }

    async fn end(&self, guardian: Guardian, pipes: Option<Pipes>) {
        let process = guardian.process;
        if self.lease.is_valid() {
            let (out, err) = pipes.map(|pipes| (pipes.out, pipes.err)).unzip();
            let exit = async {
                while !matches!(process.next_report().await, Some(Report::Ended(_)) | None) {}
            };
            tokio::select! {
                () = exit => {}
                () = discard(out) => {}
                () = discard(err.flatten()) => {}
                () = self.resume_in_turn(&process) => {
                    let first_job = guardian.run_id.job;
                    tracing::warn!(%first_job, "a retired warm process did not exit in time; killing it");
                }
            }
        }
        process.kill();
        clean_up(process, Descendants::Ending, Arc::clone(&self.records), guardian.run_id).await;
    }

    /// Resumes a process, and returns when its time to exit is over. Its turn ends early if it waits for the network.
    async fn resume_in_turn(&self, process: &Process) {
        let turn = timeout(WARM_EXIT_WAIT_MAX, self.turns.acquire()).await;
        if !self.lease.is_valid() {
            return;
        }
        process.link().send_order(&Order::Resume);
        let (root, expired) = (process.guardian(), sleep(WARM_EXIT_TIMEOUT));
        let asleep = async {
            sleep(WARM_EXIT_CHECK_PAUSE).await;
            while blocking(move || is_active(root)).await {
                sleep(WARM_EXIT_CHECK_PAUSE).await;
            }
        };
        timeout(WARM_EXIT_TIMEOUT, asleep).await.ok();
        drop(turn);
        expired.await;
    }
}

/// Keeps a pipe from filling up. Never returns.
async fn discard(pipe: Option<Arc<Receiver>>) {
    if let Some(pipe) = pipe {
        let mut buffer = vec![0; READ_BYTES];
        while pipes::read(&pipe, &mut buffer).await.is_ok_and(|count| count > 0) {}
    }
    std::future::pending::<()>().await;
}
