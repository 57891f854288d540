//! Moves output from the databases of periods to segments.
//!
//! A database is removed only after its copy is durable, and reads consult both. An interrupted migration therefore
//! loses nothing, and the next one skips the batches that it has copied.

use std::thread;
use std::time::Instant;

use super::periods::bytes_below;
use super::segments::IsKept;
use super::{Append, Output};
use crate::Error;
use crate::directory::lock_mutex;
use crate::limits::{OUTPUT_STEP_BYTES, SWEEP_JOBS};

/// The next job and line to copy.
#[derive(Default)]
struct MigrationCursor {
    /// The last job that is complete.
    after: Option<[u8; 16]>,
    /// A job that is partly copied, and its next line.
    partial: Option<([u8; 16], u64)>,
    /// The free space that the next copy needs: the size of the period, until its first batch is copied.
    needed_bytes: u64,
}

impl Output {
    /// Moves the output of a period's jobs that `filter` keeps to the segments.
    /// Returns `false` if `filter` stopped the migration by returning `None`.
    ///
    /// # Errors
    /// [`Error::DiskFull`] if a copy of the period would leave too little space for new work. It stays readable.
    pub fn migrate(
        &self,
        period: u32,
        filter: impl Fn(&[[u8; 16]]) -> Result<Option<Vec<bool>>, Error>,
    ) -> Result<bool, Error> {
        let inner = &*self.inner;
        let _replacing = lock_mutex(&inner.replacing);
        if !inner.periods.numbers().contains(&period) {
            return Ok(true);
        }
        let bytes = bytes_below(&inner.ledger.period_dir(period))?;
        let mut cursor = MigrationCursor { needed_bytes: bytes, ..MigrationCursor::default() };
        loop {
            let start = Instant::now();
            let jobs = inner.periods.jobs(period, cursor.after, SWEEP_JOBS)?;
            if jobs.is_empty() {
                break;
            }
            if !self.migrate_step(period, &jobs, &mut cursor, &filter)? {
                return Ok(false);
            }
            // Sleep as long as the step took, to leave disk and CPU time for other work.
            thread::sleep(start.elapsed());
        }
        inner.segments.sync()?;
        inner.periods.remove(period)?;
        Ok(true)
    }

    fn migrate_step(
        &self,
        period: u32,
        jobs: &[[u8; 16]],
        cursor: &mut MigrationCursor,
        filter: &IsKept<'_>,
    ) -> Result<bool, Error> {
        let periods = &self.inner.periods;
        // A deletion between the read and the write would be undone.
        let _writing = lock_mutex(&self.inner.queue.writing);
        let Some(kept) = filter(jobs)? else { return Ok(false) };
        let mut appends = Vec::new();
        let mut bytes = 0;
        'jobs: for (&job, is_kept) in jobs.iter().zip(kept) {
            let mut next = match cursor.partial {
                Some((partial, line)) if partial == job => line,
                Some(_) | None => 0,
            };
            while is_kept
                && let Some(first) =
                    periods.next_line(period, &job, next)?.filter(|it| *it < u64::MAX)
            {
                if bytes >= OUTPUT_STEP_BYTES {
                    cursor.partial = Some((job, first));
                    break 'jobs;
                }
                // A batch that was only partly written has a first line, but cannot be read.
                next = first.saturating_add(1);
                for batch in periods.read(period, &job, first, OUTPUT_STEP_BYTES)? {
                    next = next.max(batch.end());
                    bytes += batch.bytes.len();
                    appends.push(Append { period, job, batch, is_new: false });
                }
            }
            cursor.after = Some(job);
        }
        // A period whose jobs are all gone needs no space, so retention can free a full disk.
        if appends.is_empty() {
            return Ok(true);
        }
        self.inner.segments.check_upkeep_space(std::mem::take(&mut cursor.needed_bytes))?;
        self.inner.segments.writer()?.append(appends.iter().collect())?;
        Ok(true)
    }
}
