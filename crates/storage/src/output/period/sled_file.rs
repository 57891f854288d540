//! Opens sled, and classifies its errors and panics. No other file names the sled crate.

use std::ops::Bound;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::time::Duration;
use std::{io, thread};

pub(super) use sled::Db;
use sled::IVec;

use crate::database::panic_text;
use crate::error::is_full;
use crate::limits::{LOCK_TRIES, LOCK_WAIT_MS, PERIOD_CACHE_BYTES};

/// A failure of a period's database.
#[derive(Debug)]
pub(in crate::output) enum PeriodError {
    /// The database is corrupt or has lost data. It can be quarantined and replaced.
    Damaged(String),
    /// The disk is full.
    Full,
    /// A write or sync failed, so nothing can be trusted.
    Broken(String),
    /// The period was rewritten concurrently, and a new database has replaced this one.
    Replaced,
}

impl PeriodError {
    pub(in crate::output) fn of_io(what: &str, error: &io::Error) -> Self {
        if is_full(error) { Self::Full } else { Self::Broken(format!("{what}: {error}")) }
    }
}

impl From<sled::Error> for PeriodError {
    fn from(error: sled::Error) -> Self {
        match error {
            sled::Error::Io(error) if is_full(&error) => Self::Full,
            // sled also reports undecodable bytes as I/O errors. Only real ones have an OS error code.
            sled::Error::Io(error)
                if error.raw_os_error().is_some() && error.kind() != io::ErrorKind::NotFound =>
            {
                Self::Broken(error.to_string())
            }
            damaged @ (sled::Error::Io(_)
            | sled::Error::CollectionNotFound(_)
            | sled::Error::Unsupported(_)
            | sled::Error::ReportableBug(_)
            | sled::Error::Corruption { .. }) => Self::Damaged(damaged.to_string()),
        }
    }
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
            Err(PeriodError::Damaged(detail)) if detail.contains("could not acquire lock") => {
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

/// Removes one piece from a database, to simulate data loss.
#[cfg(test)]
pub(in crate::output) fn lose_piece(dir: &Path) {
    let db = open(dir).expect("a database");
    let (key, _) = db.iter().nth(9).expect("ten pieces").expect("a piece");
    db.remove(key).expect("a writable database");
}

/// Iterates over a key range with a separate lookup for each entry. sled only evicts on every 64th access to
/// one of its 256 cache shards, and an iterator accesses each page once, so a plain scan of many pages would
/// keep them all in memory.
pub(super) fn range_lazily<K: AsRef<[u8]>>(
    db: &Db,
    first: K,
    last: K,
) -> impl Iterator<Item = sled::Result<(IVec, IVec)>> {
    let mut from = Bound::Included(IVec::from(first.as_ref()));
    std::iter::from_fn(move || {
        let entry = db.range((from.clone(), Bound::Included(IVec::from(last.as_ref())))).next()?;
        if let Ok((key, _)) = &entry {
            from = Bound::Excluded(key.clone());
        }
        Some(entry)
    })
}

/// Returns whether a file is a snapshot that sled was killed while writing. sled cannot open while one
/// exists.
pub(super) fn is_unfinished_snapshot(name: &str) -> bool {
    name.starts_with("snap.") && name.ends_with(".generating")
}

/// Runs `work`, and converts a panic to corruption. sled panics on some kinds of corruption.
pub(super) fn catch_panic<T>(
    work: impl FnOnce() -> Result<T, PeriodError>,
) -> Result<T, PeriodError> {
    catch_unwind(AssertUnwindSafe(work)).unwrap_or_else(|panic| {
        Err(PeriodError::Damaged(format!("sled panicked: {}", panic_text(panic.as_ref()))))
    })
}
