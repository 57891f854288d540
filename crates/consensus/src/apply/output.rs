//! Stores output off the apply path.
//!
//! The applier only queues a batch or a deletion, which makes it visible before the entry is published. A background
//! task writes the queue. Until a checkpoint has synced the output, the log keeps its entries, and a start replays them.
//! If the disk falls behind, the proposals that would add to the queue wait (`requests/output_queue.rs`).

use std::io;
use std::sync::Arc;

use stint_codec::{add_batch_time, encode_batch, encode_lines};
use stint_core::{Job, LineBatch, Timestamp};
use stint_storage::{Append, Batch, Error as StorageError};
use tokio::time::sleep;

use crate::apply::applied::Applied;
use crate::blocking::{blocking, in_place};
use crate::limits::DISK_FULL_RETRY_DELAY;
use crate::limits::output::{OUTPUT_BATCH_LINES_MAX, OUTPUT_QUEUE_PERCENT_MAX, OUTPUT_WRITE_DELAY};

impl Applied {
    /// Queues a job's lines, which are numbered from `first` and were appended at `at`.
    pub(super) fn queue_output(
        &self,
        job: &Job,
        mut first: u64,
        lines: &LineBatch,
        at: Timestamp,
    ) -> Result<(), io::Error> {
        let is_new = !self.is_replaying();
        let mut enqueue = |count: usize, mut bytes: Vec<u8>| {
            add_batch_time(&mut bytes, at);
            let line_count = u32::try_from(count).unwrap_or(u32::MAX);
            let batch = Batch { first_line: first, line_count, bytes };
            let (period, job) = (job.output_day(), job.id.to_bytes());
            self.store().output.enqueue(Append { period, job, batch, is_new });
            first += u64::from(line_count);
        };
        if let LineBatch::Plain(lines) = lines {
            for lines in lines.chunks(OUTPUT_BATCH_LINES_MAX) {
                enqueue(lines.len(), encode_lines(lines));
            }
        } else {
            enqueue(lines.line_count(), encode_batch(lines));
        }
        self.wake_output_writer()
    }

    /// Queues the deletion of a job's output, also from the database of `period` if there is one.
    pub(super) fn queue_deletion(&self, period: Option<u32>, job: &[u8; 16]) -> io::Result<()> {
        self.store().output.enqueue_deletion(period, job);
        self.wake_output_writer()
    }

    /// Returns whether an earlier process may have applied the current entries.
    pub(super) fn is_replaying(&self) -> bool {
        *self.progress.borrow() < self.last_index_at_start
    }

    /// Blocks only if waiting proposals could not limit the queue, as in a replay, and then for one step.
    fn wake_output_writer(&self) -> io::Result<()> {
        let output = &self.store().output;
        self.output_queued.notify_one();
        while output.queue_percent() >= OUTPUT_QUEUE_PERCENT_MAX {
            in_place(|| self.retry_while_full("output", || output.write_step()))?;
        }
        Ok(())
    }
}

/// Writes queued output until the task is aborted or the disk fails.
pub(crate) async fn run(applied: Arc<Applied>) {
    loop {
        applied.output_queued.notified().await;
        sleep(OUTPUT_WRITE_DELAY).await;
        let output = applied.store().output.clone();
        match blocking(move || output.write_queued()).await {
            Ok(Ok(())) => {}
            Ok(Err(StorageError::DiskFull { .. })) => {
                sleep(DISK_FULL_RETRY_DELAY).await;
                applied.output_queued.notify_one();
            }
            Ok(Err(error)) => return drop(applied.fail("output", &error)),
            Err(_) => return,
        }
    }
}
