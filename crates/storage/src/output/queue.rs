//! The batches and deletions that are visible but not yet written, so that the caller need not wait for the disk.
//!
//! A change leaves the queue only after it is written, and readers check the queue first, so they find it in at least
//! one place. A crash loses the queue, like all other output since the last sync.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Mutex, OnceLock};
use std::thread;

use rustix::io::Errno;
use stint_failpoint::failpoint;

use super::{Append, Output};
use crate::Error;
use crate::directory::lock_mutex;
use crate::error::fits;
use crate::limits::{
    BATCH_BYTES_MAX, OPEN_RETRY_DELAY, OPEN_TRIES, OUTPUT_QUEUE_BYTES_MAX,
    OUTPUT_QUEUE_CHANGES_MAX, OUTPUT_STEP_BYTES, OUTPUT_STEP_CHANGES,
};

#[derive(Default)]
pub(super) struct WriteQueue {
    /// Never locked during disk I/O.
    waiting: Mutex<Waiting>,
    /// Held while changes are written.
    pub(super) writing: Mutex<()>,
    /// The first error other than a full disk. Every later step returns it, so that it reaches the caller that stops
    /// the replica, even if a backup or a migration met it first.
    failure: OnceLock<Error>,
}

#[derive(Default)]
struct Waiting {
    changes: VecDeque<Change>,
    bytes: usize,
    /// The number of changes that have left the queue.
    written: usize,
}

#[derive(Clone)]
enum Change {
    Append(Arc<Append>),
    Delete { period: Option<u32>, job: [u8; 16] },
}

/// The queued changes of one job.
#[derive(Default)]
pub(super) struct QueuedOutput {
    /// Whether its stored output is obsolete. A later job may have the same ID.
    pub(super) is_deleted: bool,
    /// Its batches since then, oldest first.
    pub(super) appends: Vec<Arc<Append>>,
}

impl Output {
    /// Makes a batch readable without touching the disk. The next [`Output::write_queued`] or [`Output::sync`] writes
    /// it. The caller must limit [`Output::queue_percent`].
    pub fn enqueue(&self, append: Append) {
        let mut waiting = lock_mutex(&self.inner.queue.waiting);
        waiting.bytes += append.batch.bytes.len();
        waiting.changes.push_back(Change::Append(Arc::new(append)));
    }

    /// Hides a job's output without touching the disk. It is later erased from the segments, and stays hidden in the
    /// database of `period`.
    pub fn enqueue_deletion(&self, period: Option<u32>, job: &[u8; 16]) {
        let change = Change::Delete { period, job: *job };
        lock_mutex(&self.inner.queue.waiting).changes.push_back(change);
    }

    /// Returns how full the queue is. It accepts changes beyond 100.
    pub fn queue_percent(&self) -> usize {
        let waiting = lock_mutex(&self.inner.queue.waiting);
        let by_count = waiting.changes.len() * 100 / OUTPUT_QUEUE_CHANGES_MAX;
        by_count.max(waiting.bytes * 100 / OUTPUT_QUEUE_BYTES_MAX)
    }

    /// Stores batches now. They are durable after the next [`Output::sync`].
    pub fn write(&self, appends: &[Append]) -> Result<(), Error> {
        let _writing = lock_mutex(&self.inner.queue.writing);
        self.write_appends(appends.iter().collect())
    }

    /// Writes the changes that were queued before this call. After an error, the unwritten ones stay queued.
    pub fn write_queued(&self) -> Result<(), Error> {
        let waiting = || lock_mutex(&self.inner.queue.waiting);
        let end = waiting().end();
        while waiting().written < end {
            self.write_step()?;
        }
        Ok(())
    }

    /// Writes the oldest queued changes, with a bounded number of syncs. Returns whether any remain.
    pub fn write_step(&self) -> Result<bool, Error> {
        let queue = &self.inner.queue;
        let _writing = lock_mutex(&queue.writing);
        if let Some(error) = queue.failure.get() {
            return Err(error.clone());
        }
        let (step, bytes) = lock_mutex(&queue.waiting).next_step();
        match wait_for_descriptors(|| self.write_changes(&step)) {
            Ok(()) => {}
            Err(full @ Error::DiskFull { .. }) => return Err(full),
            Err(error) => return Err(queue.failure.get_or_init(|| error).clone()),
        }
        let mut waiting = lock_mutex(&queue.waiting);
        waiting.changes.drain(..step.len());
        waiting.written += step.len();
        waiting.bytes -= bytes;
        Ok(!waiting.changes.is_empty())
    }

    /// Writes the queue for a caller that continues on a full disk, and returns whether there was space.
    pub(super) fn write_queued_if_space(&self) -> Result<bool, Error> {
        match self.write_queued() {
            Err(Error::DiskFull { .. }) => Ok(false),
            other => other.map(|()| true),
        }
    }

    /// Writes all deletions, and then the batches that no deletion follows. This is safe to repeat.
    fn write_changes(&self, changes: &[Change]) -> Result<(), Error> {
        let mut deleted = BTreeSet::new();
        let mut by_period = BTreeMap::<u32, Vec<_>>::new();
        let mut appends = Vec::new();
        for change in changes.iter().rev() {
            match change {
                Change::Append(append) if deleted.contains(&append.job) => {}
                Change::Append(append) => appends.push(&**append),
                Change::Delete { period, job } => {
                    deleted.insert(*job);
                    if let Some(period) = period {
                        by_period.entry(*period).or_default().push(*job);
                    }
                }
            }
        }
        for (period, jobs) in by_period {
            self.inner.periods.delete(period, &jobs)?;
        }
        self.inner.segments.writer()?.erase(&deleted)?;
        appends.reverse();
        self.write_appends(appends)
    }

    fn write_appends(&self, appends: Vec<&Append>) -> Result<(), Error> {
        if appends.is_empty() {
            return Ok(());
        }
        for append in &appends {
            fits("an output batch", &append.batch.bytes, BATCH_BYTES_MAX)?;
        }
        failpoint!("storage::output::append")?;
        self.inner.segments.writer()?.append(appends)
    }
}

impl Waiting {
    /// Returns the number of changes that were ever queued.
    fn end(&self) -> usize {
        self.written + self.changes.len()
    }

    /// Returns the oldest changes and their size.
    fn next_step(&self) -> (Vec<Change>, usize) {
        let mut step = Vec::new();
        let mut bytes = 0;
        for change in self.changes.iter().take(OUTPUT_STEP_CHANGES) {
            step.push(change.clone());
            if let Change::Append(append) = change {
                bytes += append.batch.bytes.len();
            }
            if bytes >= OUTPUT_STEP_BYTES {
                break;
            }
        }
        (step, bytes)
    }
}

impl WriteQueue {
    pub(super) fn of_job(&self, period: u32, id: &[u8; 16]) -> QueuedOutput {
        let mut queued = QueuedOutput::default();
        for change in &lock_mutex(&self.waiting).changes {
            match change {
                Change::Append(append) if append.job == *id && append.period == period => {
                    queued.appends.push(Arc::clone(append));
                }
                Change::Delete { job, .. } if job == id => {
                    queued = QueuedOutput { is_deleted: true, appends: Vec::new() };
                }
                Change::Append(_) | Change::Delete { .. } => {}
            }
        }
        queued
    }
}

/// Repeats `work` while the process is out of file descriptors, which clients can cause.
pub(super) fn wait_for_descriptors(work: impl Fn() -> Result<(), Error>) -> Result<(), Error> {
    for _ in 1..OPEN_TRIES {
        match work() {
            Err(Error::Io { source, .. })
                if matches!(Errno::from_io_error(&source), Some(Errno::MFILE | Errno::NFILE)) =>
            {
                thread::sleep(OPEN_RETRY_DELAY);
            }
            done => return done,
        }
    }
    work()
}
