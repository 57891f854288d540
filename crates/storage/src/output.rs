//! Job output: batches of lines, keyed by job, period and line number. The period is the day on which the job was
//! created.
//!
//! Changes wait in `queue`, and are written to `segments`. `periods` is the format of earlier releases, which
//! `migration` converts. Damage may lose output, but the loss is reported. Every replica has the same lines, so they
//! can be fetched again.

mod ledger;
mod manifest;
mod migration;
mod period;
mod periods;
mod piece;
mod queue;
mod segments;
mod sled_file;

#[cfg(test)]
mod fuzz;
#[cfg(test)]
mod tests;

use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use crate::Error;
use crate::directory::{DirLock, create_dir, names};

use self::ledger::Ledger;
use self::periods::{Periods, bytes_below};
use self::queue::{WriteQueue, wait_for_descriptors};
use self::segments::Segments;

pub use self::ledger::{ANY_PERIOD, Loss};
pub use self::piece::{Append, Batch};
pub use self::segments::LineRange;

/// The directory of the segments and databases.
const DATA: &str = "output";

/// The directory of the files that record which segments and databases must exist.
const MANIFESTS: &str = "periods";

/// The output of all jobs. Clones share it, and all methods may run concurrently.
#[derive(Clone)]
pub struct Output {
    inner: Arc<Inner>,
}

struct Inner {
    ledger: Arc<Ledger>,
    queue: WriteQueue,
    segments: Segments,
    periods: Periods,
    /// Held while a period's database is migrated.
    replacing: Mutex<()>,
    /// The total file size at the last measurement.
    bytes: AtomicU64,
    _lock: Arc<DirLock>,
}

impl Output {
    /// Creates the directories that [`Output::open`] requires.
    pub(crate) fn create(dir: &Path) -> Result<(), Error> {
        create_dir(&dir.join(DATA))?;
        create_dir(&dir.join(MANIFESTS))
    }

    /// Returns whether no output was ever written.
    pub(crate) fn is_blank(dir: &Path) -> Result<bool, Error> {
        let manifests = dir.join(MANIFESTS);
        Ok(!manifests.is_dir() || names(&manifests)?.is_empty())
    }

    pub(crate) fn open(dir: &Path, lock: Arc<DirLock>) -> Result<Self, Error> {
        let (data, manifests) = (dir.join(DATA), dir.join(MANIFESTS));
        if !manifests.is_dir() {
            return Err(Error::Missing { path: manifests });
        }
        // If this directory was missing, all output is reported as lost.
        create_dir(&data)?;
        let ledger = Arc::new(Ledger::open(&data, &manifests)?);
        let inner = Inner {
            queue: WriteQueue::default(),
            segments: Segments::open(&manifests, Arc::clone(&ledger))?,
            periods: Periods::open(Arc::clone(&ledger))?,
            ledger,
            replacing: Mutex::default(),
            bytes: AtomicU64::new(0),
            _lock: lock,
        };
        let output = Self { inner: Arc::new(inner) };
        output.measure()?;
        Ok(output)
    }

    /// Returns the total file size as of the last [`Output::measure`].
    pub fn bytes(&self) -> u64 {
        self.inner.bytes.load(Ordering::Relaxed)
    }

    /// Measures the total file size. This visits several files for each period's database, so it is too slow for every
    /// metrics scrape.
    pub fn measure(&self) -> Result<(), Error> {
        let bytes = bytes_below(self.inner.ledger.data())? + self.inner.segments.bytes();
        self.inner.bytes.store(bytes, Ordering::Relaxed);
        Ok(())
    }

    /// Stores a batch of `line_count` lines of a job in a segment, starting at `first_line`. Storing the same batch
    /// again does nothing. The batch is durable after the next [`Output::sync`].
    pub fn append(
        &self,
        period: u32,
        job: &[u8; 16],
        first_line: u64,
        line_count: u32,
        batch: &[u8],
    ) -> Result<(), Error> {
        let batch = Batch { first_line, line_count, bytes: batch.to_vec() };
        self.write(&[Append { period, job: *job, batch, is_new: false }])
    }

    /// Reads a job's consecutive batches, starting with the one that contains `from_line`. Returns those that
    /// fit `bytes_max` but at least one, or nothing if that line is missing.
    pub fn read(
        &self,
        period: u32,
        job: &[u8; 16],
        from_line: u64,
        bytes_max: usize,
    ) -> Result<Vec<Batch>, Error> {
        let queued = self.inner.queue.of_job(period, job);
        let mut batches = Vec::new();
        if !queued.is_deleted {
            batches = self.read_stored(period, job, from_line, bytes_max)?;
        }
        let mut bytes: usize = batches.iter().map(|batch| batch.bytes.len()).sum();
        for batch in queued.appends.iter().map(|queued| &queued.batch) {
            let follows = match batches.last() {
                Some(last) => {
                    last.end() == batch.first_line && bytes + batch.bytes.len() <= bytes_max
                }
                None => (batch.first_line..batch.end()).contains(&from_line),
            };
            if follows {
                bytes += batch.bytes.len();
                batches.push(batch.clone());
            }
        }
        Ok(batches)
    }

    fn read_stored(
        &self,
        period: u32,
        job: &[u8; 16],
        from_line: u64,
        bytes_max: usize,
    ) -> Result<Vec<Batch>, Error> {
        let Inner { segments, periods, .. } = &*self.inner;
        let mut batches = segments.read(period, job, from_line, bytes_max, Vec::new())?;
        if batches.is_empty() {
            // The segments may continue these batches, and a migration may just have moved them there.
            batches = periods.read(period, job, from_line, bytes_max)?;
            batches = segments.read(period, job, from_line, bytes_max, batches)?;
        }
        Ok(batches)
    }

    /// Passes the batches of many jobs to `visit` in storage order, each with its period and job. Returns the ranges
    /// that the caller must [`Output::read`] instead, in the order that is cheapest.
    pub fn read_many<E: From<Error>>(
        &self,
        mut ranges: Vec<LineRange>,
        visit: impl FnMut(u32, [u8; 16], Batch) -> Result<(), E>,
    ) -> Result<Vec<LineRange>, E> {
        if self.write_queued_if_space()? {
            ranges = self.inner.segments.read_many(ranges, visit)?;
        }
        ranges.sort_unstable_by_key(|range| (range.period, range.job, range.lines.start));
        Ok(ranges)
    }

    /// Returns the first line at or after `from_line` that starts a stored batch. Use this to skip a gap.
    pub fn next_line(
        &self,
        period: u32,
        job: &[u8; 16],
        from_line: u64,
    ) -> Result<Option<u64>, Error> {
        let queued = self.inner.queue.of_job(period, job);
        let mut starts: Vec<_> = queued.appends.iter().map(|it| it.batch.first_line).collect();
        if !queued.is_deleted {
            starts.extend(self.inner.periods.next_line(period, job, from_line)?);
            starts.extend(self.inner.segments.next_line(period, job, from_line)?);
        }
        Ok(starts.into_iter().filter(|line| *line >= from_line).min())
    }

    /// Removes the output of a job now.
    pub fn delete(&self, period: u32, job: &[u8; 16]) -> Result<(), Error> {
        self.enqueue_deletion(Some(period), job);
        self.write_queued()
    }

    /// Deletes the output of all jobs that `filter` rejects: from the segments if `period` is [`ANY_PERIOD`], or else by
    /// migrating the period's database. Returns `false` if `filter` stopped the sweep by returning `None`.
    pub fn sweep(
        &self,
        period: u32,
        filter: impl Fn(&[[u8; 16]]) -> Result<Option<Vec<bool>>, Error>,
    ) -> Result<bool, Error> {
        // A removed job may still have queued output.
        self.write_queued_if_space()?;
        if period == ANY_PERIOD {
            self.inner.segments.sweep(&filter)
        } else {
            self.migrate(period, filter)
        }
    }

    /// Returns whether [`Output::compact`] has work to do. This does not touch the disk.
    pub fn needs_compaction(&self) -> bool {
        self.inner.segments.needs_compaction()
    }

    /// Frees the space of deleted output and merges index files, for as long as `proceeds` returns true.
    pub fn compact(&self, proceeds: impl Fn() -> bool) -> Result<(), Error> {
        self.inner.segments.compact(&proceeds)
    }

    /// Returns the periods that have a database, oldest first.
    pub fn periods(&self) -> Vec<u32> {
        self.inner.periods.numbers()
    }

    /// Makes all earlier appends and deletions durable, including the queued ones.
    ///
    /// # Errors
    /// [`Error::DiskFull`] if they could not be written.
    pub fn sync(&self) -> Result<(), Error> {
        self.write_queued()?;
        wait_for_descriptors(|| self.inner.segments.sync())
    }

    /// Returns the periods that have lost output and are not yet recovered, oldest first. Output appended
    /// after a loss is intact.
    pub fn losses(&self) -> Vec<Loss> {
        self.inner.ledger.losses()
    }

    /// Clears a loss after its output was fetched again, and removes the quarantined files.
    pub fn recovered(&self, period: u32) -> Result<(), Error> {
        self.inner.ledger.clear_loss(period)
    }
}
