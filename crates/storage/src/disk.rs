//! The file backend of the databases: positioned reads and writes that record their failures.

use std::fmt::Debug;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};

use redb::BackendError;

use crate::directory::reserve;
use crate::error::is_full;

/// The I/O health of a file, ordered from best to worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum DiskState {
    /// No operation has failed.
    Healthy,
    /// A write ran out of space. No acknowledged data was lost.
    Full,
    /// A read, write or sync failed, so the contents on disk are unknown.
    Broken,
}

/// The worst failure of a file so far, shared with the database that owns it.
#[derive(Debug, Clone, Default)]
pub(crate) struct Health(Arc<AtomicU8>);

impl Health {
    pub(crate) fn state(&self) -> DiskState {
        match self.0.load(Ordering::Acquire) {
            0 => DiskState::Healthy,
            1 => DiskState::Full,
            _ => DiskState::Broken,
        }
    }

    fn record<T>(&self, result: io::Result<T>, is_sync: bool) -> io::Result<T> {
        if let Err(error) = &result {
            // A sync that runs out of space has dropped pages that an earlier write accepted.
            let level = if is_full(error) && !is_sync { 1 } else { 2 };
            self.0.fetch_max(level, Ordering::AcqRel);
        }
        result
    }
}

/// A hook that observes file operations before they run, and can fail them. Tests use it to record writes and
/// inject faults; production replicas have none.
pub trait FileHook: Debug + Send + Sync {
    /// Called before `data` is written at `offset`.
    fn write(&self, offset: u64, data: &[u8]) -> io::Result<()>;
    /// Called before the file's length is set.
    fn set_len(&self, len: u64) -> io::Result<()>;
    /// Called before the file is synced.
    fn sync(&self) -> io::Result<()>;
    /// Called before a read.
    fn read(&self) -> io::Result<()> {
        Ok(())
    }
    /// Returns the hook for a file that was just opened or created, or `None` to use this one.
    fn of(&self, _path: &Path) -> Option<Arc<dyn FileHook>> {
        None
    }
}

/// Overrides the free space of a simulated disk. Production replicas ask the operating system.
pub trait FreeSpace: Debug + Send + Sync {
    /// Returns the number of free bytes.
    fn free_bytes(&self) -> u64;
}

/// A database file with failure tracking and test hooks.
#[derive(Debug)]
pub(crate) struct DiskFile {
    /// The data directory, whose reserve file is released when a write runs out of space.
    dir: PathBuf,
    file: File,
    health: Health,
    hook: Option<Arc<dyn FileHook>>,
}

impl DiskFile {
    pub(crate) fn new(
        dir: &Path,
        file: File,
        health: Health,
        hook: Option<Arc<dyn FileHook>>,
    ) -> Self {
        Self { dir: dir.to_owned(), file, health, hook }
    }

    /// Runs a write. While the disk is full, releases part of the reserve file and retries.
    fn retry_with_reserve(&self, work: impl Fn() -> io::Result<()>) -> io::Result<()> {
        loop {
            match work() {
                Err(error) if is_full(&error) && reserve::release_step(&self.dir) => {}
                done => return done,
            }
        }
    }

    fn with_hook(&self, call: impl FnOnce(&dyn FileHook) -> io::Result<()>) -> io::Result<()> {
        self.hook.as_deref().map_or(Ok(()), call)
    }

    pub(crate) fn len(&self) -> io::Result<u64> {
        self.health.record(self.file.metadata().map(|metadata| metadata.len()), false)
    }

    pub(crate) fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        let result =
            self.with_hook(|hook| hook.read()).and_then(|()| self.file.read_exact_at(out, offset));
        self.health.record(result, false)
    }

    pub(crate) fn set_len(&self, len: u64) -> io::Result<()> {
        let result = self
            .with_hook(|hook| hook.set_len(len))
            .and_then(|()| self.retry_with_reserve(|| self.file.set_len(len)));
        self.health.record(result, false)
    }

    pub(crate) fn sync_data(&self) -> io::Result<()> {
        let result = self.with_hook(|hook| hook.sync()).and_then(|()| self.file.sync_data());
        self.health.record(result, true)
    }

    pub(crate) fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        let result = self
            .with_hook(|hook| hook.write(offset, data))
            .and_then(|()| self.retry_with_reserve(|| self.file.write_all_at(data, offset)));
        self.health.record(result, false)
    }
}

/// There is no file locking here, because the data directory's lock excludes other processes.
impl redb::StorageBackend for DiskFile {
    fn len(&self) -> Result<u64, BackendError> {
        Ok(self.len()?)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        Ok(self.read(offset, out)?)
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        Ok(self.set_len(len)?)
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        Ok(self.sync_data()?)
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        Ok(self.write(offset, data)?)
    }
}
