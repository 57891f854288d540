//! Stores output off the apply path.
//!
//! The applier only queues a batch, which makes it readable before the entry is published. A background task writes
//! the queue. Until a checkpoint has synced the output, the log keeps its entries, and a start replays them. If the
//! disk falls behind, the applier writes the queue itself, which slows down the workers.

use std::io;
use std::sync::Arc;

use stint_codec::{encode_batch, encode_lines, is_chunk};
use stint_core::{Job, LineBatch};
use stint_storage::{Batch, Error as StorageError, Layout};
use tokio::time::sleep;

use crate::apply::applied::Applied;
use crate::blocking::{blocking, in_place};
use crate::limits::DISK_FULL_RETRY_DELAY;
use crate::limits::output::{OUTPUT_BATCH_LINES_MAX, OUTPUT_WRITE_DELAY};

impl Applied {
    /// Queues a job's lines, which are numbered from `first`. Blocks only if the queue is full.
    pub(super) fn queue_output(
        &self,
        job: &Job,
        mut first: u64,
        lines: &LineBatch,
    ) -> Result<(), io::Error> {
        let output = &self.store().output;
        let mut enqueue = |count: usize, bytes: Vec<u8>| {
            let (line_count, layout) =
                (u32::try_from(count).unwrap_or(u32::MAX), layout_of(&bytes));
            let batch = Batch { first_line: first, line_count, bytes };
            output.enqueue(job.output_day(), &job.id.to_bytes(), batch, layout);
            first += u64::from(line_count);
        };
        if let LineBatch::Plain(lines) = lines {
            for lines in lines.chunks(OUTPUT_BATCH_LINES_MAX) {
                enqueue(lines.len(), encode_lines(lines));
            }
        } else {
            enqueue(lines.line_count(), encode_batch(lines));
        }
        self.output_queued.notify_one();
        if output.is_queue_full() {
            in_place(|| self.retry_while_full("output", || output.write_queued()))?;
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

/// Returns the layout for an encoded batch. Only chunks are stored whole: they need feature level 7, so no version
/// that lacks this layout opens their directory.
pub(crate) fn layout_of(batch: &[u8]) -> Layout {
    if is_chunk(batch) { Layout::Whole } else { Layout::Pieces }
}
