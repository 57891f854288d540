//! Job output: batches of lines keyed by job and line number, in one database per period (a day).
//!
//! A crash may lose output, but the loss is always detected and reported. Every replica has the same lines,
//! so they can be fetched again.

mod ledger;
mod manifest;
mod period;
mod piece;
mod queue;
mod sweep;

#[cfg(test)]
mod fuzz;
#[cfg(test)]
mod tests;

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::{fs, io};

use stint_failpoint::failpoint;

use crate::Error;
use crate::directory::reserve;
use crate::directory::{DirLock, check_free_space, create_dir, io_error, lock_mutex, names};
use crate::error::fits;
use crate::limits::{BATCH_BYTES_MAX, PERIODS_OPEN_MAX};

use self::ledger::Ledger;
use self::period::{CHUNKS, Period, PeriodError};
use self::queue::WriteQueue;

pub use self::{ledger::Loss, piece::Batch, piece::Layout, sweep::Swept};

/// The directory of the databases.
const DATA: &str = "output";

/// The directory of the manifests, which record which databases must exist.
const MANIFESTS: &str = "periods";

/// How often an operation is tried when it finds its period corrupt or just replaced. Each retry uses a new
/// database.
const TRIES: usize = 4;

/// The output of all jobs. Clones share it, and all methods may run concurrently.
#[derive(Clone)]
pub struct Output {
    inner: Arc<Inner>,
}

struct Inner {
    ledger: Ledger,
    open: Mutex<Open>,
    queue: WriteQueue,
    /// The total file size at the last measurement.
    bytes: AtomicU64,
    _lock: Arc<DirLock>,
}

/// The open periods.
#[derive(Default)]
struct Open {
    /// Ordered from least to most recently used.
    periods: Vec<Arc<Period>>,
    /// The permanent failure, if any.
    failure: Option<Error>,
}

impl Output {
    /// Creates the directories that [`Output::open`] requires.
    pub(crate) fn create(dir: &Path) -> Result<(), Error> {
        create_dir(&dir.join(DATA))?;
        create_dir(&dir.join(MANIFESTS))
    }

    /// Returns whether no period was ever created.
    pub(crate) fn is_blank(dir: &Path) -> Result<bool, Error> {
        let manifests = dir.join(MANIFESTS);
        Ok(!manifests.is_dir() || names(&manifests)?.is_empty())
    }

    /// Opens the output. The newest periods are opened now, so that power cut damage is found early, and the
    /// others on first use.
    pub(crate) fn open(dir: &Path, lock: Arc<DirLock>) -> Result<Self, Error> {
        let (data, manifests) = (dir.join(DATA), dir.join(MANIFESTS));
        if !manifests.is_dir() {
            return Err(Error::Missing { path: manifests });
        }
        // If this directory was missing, every period with a manifest is reported as lost.
        create_dir(&data)?;
        let ledger = Ledger::open(&data, &manifests)?;
        let newest = ledger.periods()?.into_iter().rev().take(PERIODS_OPEN_MAX);
        let newest = newest.collect::<Vec<_>>();
        let (open, bytes) = (Mutex::default(), AtomicU64::new(0));
        let inner = Inner { ledger, open, queue: WriteQueue::default(), bytes, _lock: lock };
        let output = Self { inner: Arc::new(inner) };
        for number in newest {
            output.period(number, Absent::Skip)?;
        }
        output.measure()?;
        Ok(output)
    }

    /// Returns the total file size as of the last [`Output::measure`].
    pub fn bytes(&self) -> u64 {
        self.inner.bytes.load(Ordering::Relaxed)
    }

    /// Measures the total file size. This visits several files for each period, so it is too slow for every
    /// metrics scrape.
    pub fn measure(&self) -> Result<(), Error> {
        let bytes = bytes_below(self.inner.ledger.data())?;
        self.inner.bytes.store(bytes, Ordering::Relaxed);
        Ok(())
    }

    /// Stores a batch of `line_count` lines of a job, starting at `first_line`. `period` is the day since the
    /// Unix epoch under which the job's output is kept. Storing the same batch again does nothing. The batch
    /// is durable after the next [`Output::sync`].
    pub fn append(
        &self,
        period: u32,
        job: &[u8; 16],
        first_line: u64,
        line_count: u32,
        batch: &[u8],
    ) -> Result<(), Error> {
        let batch = Batch { first_line, line_count, bytes: batch.to_vec() };
        self.write(period, job, &batch, Layout::Pieces)
    }

    /// Like [`Output::append`], with a choice of layout.
    pub fn write(
        &self,
        period: u32,
        job: &[u8; 16],
        batch: &Batch,
        layout: Layout,
    ) -> Result<(), Error> {
        fits("an output batch", &batch.bytes, BATCH_BYTES_MAX)?;
        check_free_space(self.inner.ledger.data())?;
        self.inner.ledger.data().parent().inspect(|dir| reserve::release_if_needed(dir));
        failpoint!("storage::output::append")?;
        self.with_period(period, Absent::Create, |period| period.append(job, batch, layout))?;
        Ok(())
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
        let batches = self
            .with_period(period, Absent::Skip, |period| period.read(job, from_line, bytes_max))?;
        let mut batches = batches.unwrap_or_default();
        let mut bytes: usize = batches.iter().map(|batch| batch.bytes.len()).sum();
        for batch in queued.iter().map(|queued| &queued.batch) {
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

    /// Returns the first line at or after `from_line` that starts a stored batch. Use this to skip a gap.
    pub fn next_line(
        &self,
        period: u32,
        job: &[u8; 16],
        from_line: u64,
    ) -> Result<Option<u64>, Error> {
        let queued = self.inner.queue.of_job(period, job);
        let found =
            self.with_period(period, Absent::Skip, |period| period.next_line(job, from_line))?;
        let starts = queued.iter().map(|queued| queued.batch.first_line);
        Ok(starts.filter(|line| *line >= from_line).chain(found.flatten()).min())
    }

    /// Removes the output of a job. This may use the reserve of a full disk.
    pub fn delete(&self, period: u32, job: &[u8; 16]) -> Result<(), Error> {
        let _writing = self.inner.queue.remove(period, job);
        self.with_period(period, Absent::Skip, |period| period.delete(&[*job]))?;
        Ok(())
    }

    /// Returns the stored periods, oldest first.
    pub fn periods(&self) -> Result<Vec<u32>, Error> {
        self.inner.ledger.periods()
    }

    /// Makes all earlier appends, queued batches and deletions durable.
    ///
    /// # Errors
    /// [`Error::DiskFull`] if a period could not be written. Its unsynced output is then reported as a loss.
    pub fn sync(&self) -> Result<(), Error> {
        self.write_queued()?;
        let periods = self.opened()?.periods.clone();
        for period in periods {
            if let Err(failure) = period.sync() {
                self.handle_failure(&period, failure)?;
            }
        }
        Ok(())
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

    /// Runs `work` on a period. If the period is corrupt, quarantines it and retries on a new database.
    fn with_period<T>(
        &self,
        number: u32,
        absent: Absent,
        work: impl Fn(&Period) -> Result<T, PeriodError>,
    ) -> Result<Option<T>, Error> {
        for _ in 0..TRIES {
            let Some(period) = self.period(number, absent)? else { return Ok(None) };
            match work(&period) {
                Ok(value) => return Ok(Some(value)),
                Err(PeriodError::Replaced) => {}
                Err(failure) => self.handle_failure(&period, failure)?,
            }
        }
        Err(Error::Damaged {
            path: self.inner.ledger.period_dir(number),
            detail: "newly created databases are repeatedly corrupt".into(),
        })
    }

    /// Returns a period, opening or creating it if necessary.
    fn period(&self, number: u32, absent: Absent) -> Result<Option<Arc<Period>>, Error> {
        let mut open = self.opened()?;
        if let Some(at) = open.periods.iter().position(|period| period.number() == number) {
            let period = open.periods.remove(at);
            open.periods.push(Arc::clone(&period));
            return Ok(Some(period));
        }
        let Some(period) = self.inner.ledger.open_period(number, absent == Absent::Create)? else {
            return Ok(None);
        };
        // Only close an idle period. One that is in use could be written to after its last sync.
        let idle = |period: &Arc<Period>| Arc::strong_count(period) == 1;
        if open.periods.len() >= PERIODS_OPEN_MAX
            && let Some(at) = open.periods.iter().position(idle)
        {
            let oldest = open.periods.remove(at);
            if let Err(failure) = oldest.sync() {
                self.apply_failure(&mut open, &oldest, failure)?;
            }
        }
        let period = Arc::new(period);
        open.periods.push(Arc::clone(&period));
        Ok(Some(period))
    }

    /// Takes a failed period out of use. Returns `Ok` if the operation can be retried on a new database.
    fn handle_failure(&self, period: &Arc<Period>, failure: PeriodError) -> Result<(), Error> {
        let mut open = self.opened()?;
        let before = open.periods.len();
        open.periods.retain(|one| !Arc::ptr_eq(one, period));
        if open.periods.len() == before {
            // Another thread has already handled this failure.
            return Ok(());
        }
        self.apply_failure(&mut open, period, failure)
    }

    fn apply_failure(
        &self,
        open: &mut Open,
        period: &Period,
        failure: PeriodError,
    ) -> Result<(), Error> {
        let ledger = &self.inner.ledger;
        let path = ledger.period_dir(period.number());
        match failure {
            PeriodError::Damaged(reason) => ledger.quarantine(period.number(), &reason),
            PeriodError::Full => {
                if period.has_unsynced() {
                    ledger
                        .record_loss(period.number(), "the disk filled up before it was synced")?;
                }
                Err(Error::DiskFull { path })
            }
            // The replacement is already in use.
            PeriodError::Replaced => Ok(()),
            PeriodError::Broken(detail) => {
                tracing::error!(path = %path.display(), detail, "output failed");
                let error = Error::Failed { path, detail };
                open.failure = Some(error.clone());
                Err(error)
            }
        }
    }

    fn opened(&self) -> Result<MutexGuard<'_, Open>, Error> {
        let open = lock_mutex(&self.inner.open);
        match &open.failure {
            Some(error) => Err(error.clone()),
            None => Ok(open),
        }
    }
}

/// Returns the total size of the files under `dir`. Files removed during the scan count as empty.
fn bytes_below(dir: &Path) -> Result<u64, Error> {
    let gone = |error: &io::Error| error.kind() == io::ErrorKind::NotFound;
    let measure_dir = |path: &Path| -> io::Result<u64> {
        let mut bytes = 0;
        let mut dirs = vec![path.to_owned()];
        while let Some(dir) = dirs.pop() {
            let entries = match fs::read_dir(&dir) {
                Err(error) if gone(&error) => continue,
                entries => entries?,
            };
            for entry in entries {
                let entry = entry?;
                match entry.metadata() {
                    Ok(found) if found.is_dir() => dirs.push(entry.path()),
                    // Deleted chunks leave holes.
                    Ok(found) if entry.file_name() == CHUNKS => bytes += found.blocks() * 512,
                    Ok(found) => bytes += found.len(),
                    Err(error) if gone(&error) => {}
                    Err(error) => return Err(error),
                }
            }
        }
        Ok(bytes)
    };
    measure_dir(dir).map_err(|error| io_error("measure the size", dir, error))
}

/// How to handle a period that does not exist.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Absent {
    Create,
    Skip,
}
