//! Opens sled, and classifies its errors and panics. No other file names the sled crate.

use std::ops::{Bound, RangeBounds as _};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::time::Duration;
use std::{io, thread};

pub(super) use sled::Db;
use sled::IVec;

use crate::Error;
use crate::database::panic_text;
use crate::error::is_full;
use crate::limits::{LOCK_TRIES, LOCK_WAIT_MS, PERIOD_CACHE_BYTES};

/// sled's error message when another handle has the database open.
const LOCKED: &str = "could not acquire lock";

/// A failure of a period's database.
#[derive(Debug)]
pub(super) enum PeriodError {
    /// The database is corrupt or has lost data. Other pieces may still be readable.
    Damaged(String),
    /// The disk is full.
    Full,
    /// The disk has failed, so nothing can be trusted.
    Broken(String),
}

impl PeriodError {
    pub(super) fn of_io(what: &str, error: &io::Error) -> Self {
        if is_full(error) { Self::Full } else { Self::Broken(format!("{what}: {error}")) }
    }
}

impl From<Error> for PeriodError {
    fn from(error: Error) -> Self {
        if matches!(error, Error::DiskFull { .. }) {
            Self::Full
        } else {
            Self::Broken(error.to_string())
        }
    }
}

impl From<sled::Error> for PeriodError {
    fn from(error: sled::Error) -> Self {
        let sled::Error::Io(cause) = &error else { return Self::Damaged(error.to_string()) };
        if is_full(cause) {
            return Self::Full;
        }
        let detail = error.to_string();
        classify(cause.raw_os_error().or_else(|| quoted_code(&detail)), detail)
    }
}

/// Tells a failing disk from damage. sled also reports undecodable bytes as I/O errors, but without an OS error code.
fn classify(code: Option<i32>, detail: String) -> PeriodError {
    match code.map(io::Error::from_raw_os_error) {
        _ if detail.contains(LOCKED) => PeriodError::Broken(detail),
        Some(error) if is_full(&error) => PeriodError::Full,
        Some(error) if error.kind() != io::ErrorKind::NotFound => {
            PeriodError::Broken(error.to_string())
        }
        _ => PeriodError::Damaged(detail),
    }
}

/// Returns the OS error code in a message. sled keeps only the `Debug` text of errors from its own threads.
fn quoted_code(detail: &str) -> Option<i32> {
    detail.split_once("Os { code: ")?.1.split_once(',')?.0.parse().ok()
}

/// Opens a database. Retries the lock, which a dropped handle's threads may hold for a while.
pub(super) fn open(dir: &Path) -> Result<Db, PeriodError> {
    let mut tries = 0;
    loop {
        let opened = catch_panic(|| {
            let config = sled::Config::new()
                .path(dir)
                .cache_capacity(PERIOD_CACHE_BYTES)
                .flush_every_ms(None);
            Ok(config.open()?)
        });
        match opened {
            Err(PeriodError::Broken(detail)) if detail.contains(LOCKED) => {
                tries += 1;
                if tries >= LOCK_TRIES {
                    return Err(PeriodError::Broken(detail));
                }
                thread::sleep(Duration::from_millis(LOCK_WAIT_MS));
            }
            opened => return opened,
        }
    }
}

/// Iterates over a key range with a separate lookup for each entry. sled only evicts on every 64th access to
/// one of its 256 cache shards, and an iterator accesses each page once, so a plain scan of many pages would
/// keep them all in memory.
pub(super) fn range_lazily<K: AsRef<[u8]>>(
    db: &Db,
    first: K,
    last: K,
) -> impl Iterator<Item = Result<(IVec, IVec), PeriodError>> {
    let mut from = Bound::Included(IVec::from(first.as_ref()));
    std::iter::from_fn(move || {
        let entry = db.range((from.clone(), Bound::Included(IVec::from(last.as_ref())))).next()?;
        Some(entry.map_err(PeriodError::from).and_then(|(key, value)| {
            // An iteration over a corrupt database could loop.
            if !(from.as_ref(), Bound::Unbounded).contains(&key) {
                return Err(PeriodError::Damaged("its keys are out of order".into()));
            }
            from = Bound::Excluded(key.clone());
            Ok((key, value))
        }))
    })
}

/// Returns whether a file is a snapshot that sled was killed while writing. sled cannot open while one
/// exists.
pub(super) fn is_unfinished_snapshot(name: &str) -> bool {
    name.starts_with("snap.") && name.ends_with(".generating")
}

/// Runs `work`, and converts a panic to an error. sled panics on some kinds of corruption and on some I/O errors.
pub(super) fn catch_panic<T>(
    work: impl FnOnce() -> Result<T, PeriodError>,
) -> Result<T, PeriodError> {
    catch_unwind(AssertUnwindSafe(work)).unwrap_or_else(|panic| {
        let detail = format!("sled panicked: {}", panic_text(panic.as_ref()));
        Err(classify(quoted_code(&detail), detail))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns what callers see of one I/O error: itself, sled's copies of it, and a panic that it causes.
    fn reports(error: io::Error) -> [PeriodError; 4] {
        let error = sled::Error::Io(error);
        let copy = error.clone();
        let panic = catch_panic::<()>(|| panic!("cannot write: {copy:?}")).expect_err("no panic");
        [error.into(), copy.clone().into(), copy.into(), panic]
    }

    #[test]
    fn a_failing_disk_is_not_mistaken_for_damage() {
        // EIO, EMFILE and EROFS.
        for code in [5, 24, 30] {
            let expected = io::Error::from_raw_os_error(code).to_string();
            for found in reports(io::Error::from_raw_os_error(code)) {
                assert!(matches!(&found, PeriodError::Broken(it) if *it == expected), "{found:?}");
            }
        }
        for found in reports(io::Error::from_raw_os_error(28)) {
            assert!(matches!(found, PeriodError::Full), "{found:?}");
        }
    }

    #[test]
    fn missing_and_truncated_files_are_damage() {
        let errors = [io::Error::from_raw_os_error(2), io::ErrorKind::UnexpectedEof.into()];
        for found in errors.into_iter().flat_map(reports) {
            assert!(matches!(found, PeriodError::Damaged(_)), "{found:?}");
        }
    }
}
