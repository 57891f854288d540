//! Rewrites a period without its removed jobs, while it stays in use.
//!
//! sled reuses the space of deleted data, but returns little of it to the file system. The remaining output
//! is therefore copied to a new generation of the database. All writes are mirrored to it during the copy, so
//! it is complete when it replaces the old one.

use std::sync::Arc;
use std::thread;

use super::{Period, PeriodError, Progress, lock_mutex};
use crate::Error;
use crate::limits::{OUTPUT_COPY_BYTES, OUTPUT_COPY_PIECES};
use crate::output::piece::{KEY_BYTES, key, parse};

impl Progress {
    /// Mirrors a write to the successor, if there is one. A failure only drops the successor, which the
    /// rewrite then notices.
    pub(super) fn mirror(&mut self, work: impl FnOnce(&Period) -> Result<(), PeriodError>) {
        if let Some(successor) = &self.successor
            && let Err(failure) = work(successor)
        {
            tracing::warn!(period = successor.number, ?failure, "aborting the rewrite of a period");
            self.successor = None;
        }
    }
}

impl Period {
    pub(in crate::output) fn generation(&self) -> u32 {
        self.generation
    }

    /// Returns up to `limit` jobs after `after` that have output, in order.
    pub(in crate::output) fn jobs(
        &self,
        after: Option<[u8; 16]>,
        limit: usize,
    ) -> Result<Vec<[u8; 16]>, PeriodError> {
        self.catch_panic(|db| {
            let mut from = after.map(|job| key_after(&job)).unwrap_or_default();
            let mut jobs = Vec::new();
            while jobs.len() < limit
                && let Some(entry) = db.range(from.as_slice()..).next()
            {
                let (found, _) = entry?;
                match found.first_chunk::<16>() {
                    Some(job) if found.len() == KEY_BYTES => {
                        jobs.push(*job);
                        from = key_after(job);
                    }
                    Some(_) | None => from = [found.as_ref(), &[0]].concat(),
                }
            }
            Ok(jobs)
        })
    }

    /// Starts mirroring all writes to `successor`.
    pub(in crate::output) fn begin_rewrite(
        &self,
        successor: &Arc<Self>,
    ) -> Result<(), PeriodError> {
        self.writable()?.successor = Some(Arc::clone(successor));
        Ok(())
    }

    /// Copies a job's current pieces to the successor in steps. Returns `false` if the successor was dropped.
    pub(in crate::output) fn copy(&self, job: &[u8; 16]) -> Result<bool, PeriodError> {
        let mut from = key(job, 0, 0).to_vec();
        loop {
            let mut progress = self.writable()?;
            if progress.successor.is_none() {
                return Ok(false);
            }
            // Read under the lock, so that a concurrent deletion is not undone.
            let mut pieces = Vec::new();
            let mut bytes = 0;
            self.catch_panic(|db| {
                for entry in db.range(from.as_slice()..key_after(job).as_slice()) {
                    let (key, value) = entry?;
                    let piece =
                        parse(&key, &value).map_or(Ok(None), |piece| self.chunks.load(piece))?;
                    bytes += piece.as_ref().map_or(0, |piece| piece.bytes.len());
                    pieces.push((key, piece));
                    if pieces.len() >= OUTPUT_COPY_PIECES || bytes >= OUTPUT_COPY_BYTES {
                        break;
                    }
                }
                Ok(())
            })?;
            let Some((last, _)) = pieces.last() else { return Ok(true) };
            from = [last.as_ref(), &[0]].concat();
            progress.mirror(|successor| {
                let mut progress = lock_mutex(&successor.progress);
                // Skip a corrupt piece instead of losing the rest. Readers will notice that it is missing.
                for (key, piece) in pieces {
                    if let Some(piece) = piece {
                        successor.put(&mut progress, &key, piece)?;
                    }
                }
                Ok(())
            });
            // Let waiting appends run.
            drop(progress);
            thread::yield_now();
        }
    }

    /// Syncs the successor and activates it with the callback, while writes are blocked. The callback's
    /// argument is whether the successor is empty. Returns `None` if the successor was dropped.
    pub(in crate::output) fn replace<T>(
        &self,
        activate: impl FnOnce(bool) -> Result<T, Error>,
    ) -> Result<Option<Result<T, Error>>, PeriodError> {
        let mut progress = self.writable()?;
        progress.mirror(Self::sync);
        let Some(successor) = progress.successor.clone() else { return Ok(None) };
        let is_empty = lock_mutex(&successor.progress).contents.is_empty();
        let done = activate(is_empty);
        progress.is_replaced = done.is_ok();
        progress.successor = None;
        Ok(Some(done))
    }

    /// Drops an unfinished successor.
    pub(in crate::output) fn cancel_rewrite(&self) {
        lock_mutex(&self.progress).successor = None;
    }
}

/// Returns the smallest key after all keys of a job.
fn key_after(job: &[u8; 16]) -> Vec<u8> {
    [key(job, u64::MAX, u16::MAX).as_slice(), &[0]].concat()
}
