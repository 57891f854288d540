//! The batches that are readable but not yet written, so that the caller need not wait for the disk.
//!
//! A batch leaves the queue only after it is written, and readers check the queue first, so they find it in at least
//! one place. A crash loses the queue, like all other output since the last sync.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard};

use super::{Batch, Layout, Output};
use crate::Error;
use crate::directory::lock_mutex;
use crate::limits::{OUTPUT_QUEUE_BATCHES_MAX, OUTPUT_QUEUE_BYTES_MAX};

#[derive(Default)]
pub(super) struct WriteQueue {
    /// Never locked during disk I/O.
    waiting: Mutex<Waiting>,
    /// Held while the first batch is written, and while a job is deleted.
    writing: Mutex<()>,
}

#[derive(Default)]
struct Waiting {
    batches: VecDeque<Arc<QueuedBatch>>,
    bytes: usize,
}

pub(super) struct QueuedBatch {
    period: u32,
    job: [u8; 16],
    layout: Layout,
    pub(super) batch: Batch,
}

impl Output {
    /// Makes a batch readable without touching the disk. The next [`Output::write_queued`] or [`Output::sync`] writes
    /// it. The caller must run one of them when [`Output::is_queue_full`].
    pub fn enqueue(&self, period: u32, job: &[u8; 16], batch: Batch, layout: Layout) {
        let mut waiting = lock_mutex(&self.inner.queue.waiting);
        waiting.bytes += batch.bytes.len();
        waiting.batches.push_back(Arc::new(QueuedBatch { period, job: *job, layout, batch }));
    }

    /// Returns whether the queue has reached one of its limits.
    pub fn is_queue_full(&self) -> bool {
        let waiting = lock_mutex(&self.inner.queue.waiting);
        waiting.bytes >= OUTPUT_QUEUE_BYTES_MAX || waiting.batches.len() >= OUTPUT_QUEUE_BATCHES_MAX
    }

    /// Writes the batches that were queued before this call. After an error, the unwritten ones stay queued.
    pub fn write_queued(&self) -> Result<(), Error> {
        let queue = &self.inner.queue;
        let count = lock_mutex(&queue.waiting).batches.len();
        for _ in 0..count {
            let _guard = lock_mutex(&queue.writing);
            let Some(next) = lock_mutex(&queue.waiting).batches.front().cloned() else { break };
            self.write(next.period, &next.job, &next.batch, next.layout)?;
            let mut waiting = lock_mutex(&queue.waiting);
            waiting.batches.pop_front();
            waiting.bytes -= next.batch.bytes.len();
        }
        Ok(())
    }
}

impl WriteQueue {
    /// Returns a job's batches, oldest first.
    pub(super) fn of_job(&self, period: u32, job: &[u8; 16]) -> Vec<Arc<QueuedBatch>> {
        let waiting = lock_mutex(&self.waiting);
        waiting.batches.iter().filter(|it| (it.period, &it.job) == (period, job)).cloned().collect()
    }

    /// Drops a job's batches. No batch is written while the guard is held.
    pub(super) fn remove(&self, period: u32, job: &[u8; 16]) -> MutexGuard<'_, ()> {
        let guard = lock_mutex(&self.writing);
        let mut waiting = lock_mutex(&self.waiting);
        waiting.batches.retain(|it| (it.period, &it.job) != (period, job));
        waiting.bytes = waiting.batches.iter().map(|it| it.batch.bytes.len()).sum();
        guard
    }
}
