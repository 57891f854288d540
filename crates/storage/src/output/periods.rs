//! Reads the output format of earlier releases: one database for each period, of which only a few are open.
//!
//! No batch is ever added or removed. A deleted job is listed in a file next to its database, and its output leaves the
//! disk with the database, after `migration` has copied the rest. A damaged database is reported as a loss, and stays
//! in use for what can still be read.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::Write as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::{fs, io};

use super::ledger::Ledger;
use super::manifest::Synced;
use super::period::{CHUNKS, Period, PeriodError};
use super::piece::Batch;
use super::segments::SEGMENTS;
use crate::Error;
use crate::directory::{io_error, lock_mutex, sync_dir};
use crate::error::is_full;
use crate::limits::PERIODS_OPEN_MAX;

/// The file in a database's directory that has the IDs of its deleted jobs.
const DELETED: &str = "deleted";

/// The databases of all periods.
pub(super) struct Periods {
    ledger: Arc<Ledger>,
    /// The deleted jobs of each period that has a database.
    deleted: Mutex<BTreeMap<u32, BTreeSet<[u8; 16]>>>,
    open: Mutex<Open>,
}

#[derive(Default)]
struct Open {
    /// Ordered from least to most recently used.
    periods: Vec<(u32, Arc<Period>)>,
    /// The periods that this process has verified.
    verified: BTreeSet<u32>,
}

impl Periods {
    pub(super) fn open(ledger: Arc<Ledger>) -> Result<Self, Error> {
        let deleted = |number| {
            let bytes = fs::read(ledger.period_dir(number).join(DELETED)).unwrap_or_default();
            (number, bytes.as_chunks().0.iter().copied().collect())
        };
        let deleted = Mutex::new(ledger.periods()?.into_iter().map(deleted).collect());
        Ok(Self { ledger, deleted, open: Mutex::default() })
    }

    /// Returns the periods that have a database, in order.
    pub(super) fn numbers(&self) -> Vec<u32> {
        lock_mutex(&self.deleted).keys().copied().collect()
    }

    pub(super) fn read(
        &self,
        period: u32,
        job: &[u8; 16],
        from_line: u64,
        bytes_max: usize,
    ) -> Result<Vec<Batch>, Error> {
        let mut batches = Vec::new();
        if self.may_have(period, job) {
            self.with_period(period, |it| it.read(job, from_line, bytes_max, &mut batches))?;
        }
        Ok(batches)
    }

    pub(super) fn next_line(
        &self,
        period: u32,
        job: &[u8; 16],
        from_line: u64,
    ) -> Result<Option<u64>, Error> {
        if !self.may_have(period, job) {
            return Ok(None);
        }
        Ok(self.with_period(period, |it| it.next_line(job, from_line))?.flatten())
    }

    /// Returns up to `limit` of a period's jobs after `after`, in order.
    pub(super) fn jobs(
        &self,
        period: u32,
        after: Option<[u8; 16]>,
        limit: usize,
    ) -> Result<Vec<[u8; 16]>, Error> {
        let mut jobs = Vec::new();
        self.with_period(period, |it| {
            while jobs.len() < limit
                && let Some(job) = it.next_job(jobs.last().copied().or(after))?
            {
                jobs.push(job);
            }
            Ok(())
        })?;
        Ok(jobs)
    }

    /// Hides the output of jobs from later ones with the same ID. That is durable unless the disk is full, where the
    /// deletions that free space must not wait for it.
    pub(super) fn delete(&self, period: u32, jobs: &[[u8; 16]]) -> Result<(), Error> {
        // The lock keeps the directory in place.
        let _open = lock_mutex(&self.open);
        match lock_mutex(&self.deleted).get_mut(&period) {
            Some(deleted) => deleted.extend(jobs),
            None => return Ok(()),
        }
        let dir = self.ledger.period_dir(period);
        let append = || {
            let mut file = File::options().append(true).create(true).open(dir.join(DELETED))?;
            file.set_len(file.metadata()?.len() / 16 * 16)?;
            file.write_all(jobs.as_flattened())?;
            file.sync_data()
        };
        match append() {
            Ok(()) => sync_dir(&dir),
            Err(error) if is_full(&error) => Ok(()),
            Err(error) => Err(io_error("write", &dir.join(DELETED), error)),
        }
    }

    /// Removes a period's database. A record of lost output stays, because that output is still missing.
    pub(super) fn remove(&self, number: u32) -> Result<(), Error> {
        let mut open = lock_mutex(&self.open);
        open.periods.retain(|(one, _)| *one != number);
        lock_mutex(&self.deleted).remove(&number);
        self.ledger.retire(number)?;
        drop(open);
        self.ledger.remove_retired(number)
    }

    #[cfg(test)]
    pub(super) fn open_count(&self) -> usize {
        lock_mutex(&self.open).periods.len()
    }

    fn may_have(&self, period: u32, job: &[u8; 16]) -> bool {
        lock_mutex(&self.deleted).get(&period).is_some_and(|deleted| !deleted.contains(job))
    }

    /// Runs `work` on a period. Returns `None` if the period has no database, or if that is damaged.
    fn with_period<T>(
        &self,
        number: u32,
        work: impl FnOnce(&Period) -> Result<T, PeriodError>,
    ) -> Result<Option<T>, Error> {
        let done = self.period(number).and_then(|period| period.as_deref().map(work).transpose());
        let path = self.ledger.period_dir(number);
        done.or_else(|failure| match failure {
            PeriodError::Damaged(reason) => {
                self.ledger.report_damage(number, &reason).map(|()| None)
            }
            PeriodError::Full => Err(Error::DiskFull { path }),
            PeriodError::Broken(detail) => Err(Error::Failed { path, detail }),
        })
    }

    /// Returns a period, opening it if necessary.
    fn period(&self, number: u32) -> Result<Option<Arc<Period>>, PeriodError> {
        let mut open = lock_mutex(&self.open);
        let period = match open.periods.iter().position(|(one, _)| *one == number) {
            Some(at) => open.periods.remove(at).1,
            None if !lock_mutex(&self.deleted).contains_key(&number) => return Ok(None),
            None => {
                let period = self.open_database(number, !open.verified.contains(&number))?;
                open.verified.insert(number);
                Arc::new(period)
            }
        };
        // A period that is in use could not be opened again.
        let idle = open.periods.iter().position(|(_, period)| Arc::strong_count(period) == 1);
        if let Some(at) = idle.filter(|_| open.periods.len() >= PERIODS_OPEN_MAX) {
            open.periods.remove(at);
        }
        open.periods.push((number, Arc::clone(&period)));
        Ok(Some(period))
    }

    fn open_database(&self, number: u32, verifies: bool) -> Result<Period, PeriodError> {
        let (dir, manifest) = (self.ledger.period_dir(number), self.ledger.manifest(number));
        let Some(synced) = Synced::read(&manifest)? else {
            self.ledger.report_damage(number, "its manifest is corrupt")?;
            return Period::open(&dir, 0);
        };
        if synced.is_closed {
            // sled writes as soon as it opens, so the next process must verify it.
            Synced { is_closed: false, ..synced }.write(&manifest)?;
        }
        let period = Period::open(&dir, synced.number)?;
        match if verifies { period.verify(&dir, synced) } else { Ok(()) } {
            Err(PeriodError::Damaged(reason)) => self.ledger.report_damage(number, &reason)?,
            other => other?,
        }
        Ok(period)
    }
}

/// Returns the total size of the files under `dir`, without segments. Files removed during the scan count as empty.
pub(super) fn bytes_below(dir: &Path) -> Result<u64, Error> {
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
                    Ok(_) if entry.file_name() == SEGMENTS => {}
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
