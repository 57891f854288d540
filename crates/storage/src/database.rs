//! Wraps a redb database, classifies its failures, and decides whether it can still be used after one.

use std::any::Any;
use std::fs::File;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, PoisonError, RwLock};

use derive_more::From;
pub(crate) use redb::{
    AccessGuard, ReadOnlyTable, ReadTransaction, ReadableTable, ReadableTableMetadata, Table,
    TableDefinition, TableError, WriteTransaction,
};
use redb::{Durability, ReadableDatabase as _};

use crate::Error;
use crate::directory::{check_free_space, io_error};
use crate::disk::{DiskFile, DiskState, FileHook, Health};
use crate::limits::FORMATS_AHEAD_MAX;

/// The reason why a transaction failed: a redb error, a checksum mismatch or one of our own errors.
#[derive(Debug, From)]
pub(crate) enum Fault {
    Engine(Box<redb::Error>),
    Damaged(String),
    #[from]
    Storage(Error),
}

impl Fault {
    /// Reports a mismatch of one of our checksums. The rest of the file stays usable.
    pub(crate) fn damaged(detail: impl Into<String>) -> Self {
        Self::Damaged(detail.into())
    }
}

impl From<stint_failpoint::Injected> for Fault {
    fn from(injected: stint_failpoint::Injected) -> Self {
        Self::Storage(injected.into())
    }
}

macro_rules! from_engine_errors {
    ($($error:ty),*) => {$(
        impl From<$error> for Fault {
            fn from(error: $error) -> Self {
                Self::Engine(Box::new(error.into()))
            }
        }
    )*};
}

from_engine_errors!(
    redb::StorageError,
    TableError,
    redb::TransactionError,
    redb::CommitError,
    redb::CursorError,
    redb::DatabaseError
);

/// The durability of a commit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Commit {
    /// Durable on return, together with all earlier commits.
    Durable,
    /// Like [`Commit::Durable`], and the next open after a crash need not scan the whole file. That holds only
    /// until the next [`Commit::Durable`], so the state file gets none while it is in use.
    Checkpoint,
    /// Visible immediately, and durable with the next durable commit. Losing it while running is fatal.
    Visible,
    /// Visible immediately, and harmless to lose.
    Lazy,
}

/// An open redb database and the I/O health of its file.
struct Engine {
    db: redb::Database,
    health: Health,
}

enum Slot {
    Open(Arc<Engine>),
    /// Closed because the disk was full. Reopened once there is space.
    Full,
    /// Failed permanently. Every later call returns this error.
    Failed(Error),
}

/// A redb database that reopens itself after a full disk, but not after any other failure.
pub(crate) struct Database {
    path: PathBuf,
    cache_bytes: usize,
    hook: Option<Arc<dyn FileHook>>,
    slot: RwLock<Slot>,
    /// Whether readers can see commits that reopening the file would lose.
    has_unsynced: AtomicBool,
}

/// A read transaction that keeps its file open, even if the file is replaced or removed.
pub(crate) struct Pinned {
    // Field order matters: the transaction must be dropped before its engine.
    txn: ReadTransaction,
    engine: Arc<Engine>,
    database: Arc<Database>,
}

impl Pinned {
    pub(crate) fn read<T>(
        &self,
        work: impl FnOnce(&ReadTransaction) -> Result<T, Fault>,
    ) -> Result<T, Error> {
        catch_panic(|| work(&self.txn)).map_err(|fault| self.database.classify(&self.engine, fault))
    }
}

impl Database {
    /// Creates a database file, which must not exist. The caller syncs the directory.
    pub(crate) fn create(
        path: &Path,
        cache_bytes: usize,
        hook: Option<Arc<dyn FileHook>>,
    ) -> Result<Self, Error> {
        let file = File::options()
            .create_new(true)
            .read(true)
            .write(true)
            .open(path)
            .map_err(|error| io_error("create", path, error))?;
        Self::of_file(path, file, cache_bytes, hook)
    }

    /// Opens an existing database file.
    pub(crate) fn open(
        path: &Path,
        cache_bytes: usize,
        hook: Option<Arc<dyn FileHook>>,
    ) -> Result<Self, Error> {
        Self::of_file(path, open_existing(path)?, cache_bytes, hook)
    }

    fn of_file(
        path: &Path,
        file: File,
        cache_bytes: usize,
        hook: Option<Arc<dyn FileHook>>,
    ) -> Result<Self, Error> {
        let slot = RwLock::new(Slot::Open(connect(path, file, cache_bytes, hook.clone())?));
        Ok(Self { path: path.to_owned(), cache_bytes, hook, slot, has_unsynced: false.into() })
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Updates the stored path after the open file was renamed.
    pub(crate) fn renamed(mut self, path: &Path) -> Self {
        path.clone_into(&mut self.path);
        self
    }

    /// Runs `work` in a read transaction.
    pub(crate) fn read<T>(
        &self,
        work: impl FnOnce(&ReadTransaction) -> Result<T, Fault>,
    ) -> Result<T, Error> {
        let engine = self.engine()?;
        let result = catch_panic(|| {
            let txn = engine.db.begin_read()?;
            work(&txn)
        });
        result.map_err(|fault| self.classify(&engine, fault))
    }

    /// Starts a long-lived read transaction.
    pub(crate) fn pin(self: &Arc<Self>) -> Result<Pinned, Error> {
        let engine = self.engine()?;
        match catch_panic(|| Ok(engine.db.begin_read()?)) {
            Ok(txn) => Ok(Pinned { txn, engine, database: Arc::clone(self) }),
            Err(fault) => Err(self.classify(&engine, fault)),
        }
    }

    /// Runs `work` in a write transaction, and commits it atomically.
    pub(crate) fn write<T>(
        &self,
        commit: Commit,
        work: impl FnOnce(&WriteTransaction) -> Result<T, Fault>,
    ) -> Result<T, Error> {
        let engine = self.engine()?;
        let result = catch_panic(|| {
            let mut txn = engine.db.begin_write()?;
            let durability = match commit {
                Commit::Durable | Commit::Checkpoint => Durability::Immediate,
                Commit::Visible | Commit::Lazy => Durability::None,
            };
            txn.set_durability(durability).map_err(|error| Error::Failed {
                path: self.path.clone(),
                detail: error.to_string(),
            })?;
            txn.set_quick_repair(commit == Commit::Checkpoint);
            let value = work(&txn)?;
            txn.commit()?;
            Ok(value)
        });
        match (&result, commit) {
            (Ok(_), Commit::Visible) => self.has_unsynced.store(true, Ordering::Release),
            (Ok(_), Commit::Durable | Commit::Checkpoint) => {
                self.has_unsynced.store(false, Ordering::Release);
            }
            (Ok(_), Commit::Lazy) | (Err(_), _) => {}
        }
        result.map_err(|fault| self.classify(&engine, fault))
    }

    /// Marks the database as permanently failed, and returns the [`Error::Failed`] that later calls get.
    pub(crate) fn fail(&self, detail: &str) -> Error {
        let mut slot = self.slot.write().unwrap_or_else(PoisonError::into_inner);
        *slot = Slot::Failed(self.failed(detail));
        self.failed(detail)
    }

    fn engine(&self) -> Result<Arc<Engine>, Error> {
        match &*self.slot.read().unwrap_or_else(PoisonError::into_inner) {
            Slot::Open(engine) => return Ok(Arc::clone(engine)),
            Slot::Failed(error) => return Err(error.clone()),
            Slot::Full => {}
        }
        let mut slot = self.slot.write().unwrap_or_else(PoisonError::into_inner);
        match &*slot {
            Slot::Open(engine) => return Ok(Arc::clone(engine)),
            Slot::Failed(error) => return Err(error.clone()),
            Slot::Full => {}
        }
        check_free_space(&self.path)?;
        let file = open_existing(&self.path)?;
        let engine = connect(&self.path, file, self.cache_bytes, self.hook.clone())?;
        *slot = Slot::Open(Arc::clone(&engine));
        Ok(engine)
    }

    /// Updates the database state after a failed transaction, and returns the error for the caller.
    fn classify(&self, engine: &Arc<Engine>, fault: Fault) -> Error {
        let error = match fault {
            Fault::Storage(error) => return error,
            Fault::Damaged(detail) => return Error::Damaged { path: self.path.clone(), detail },
            Fault::Engine(error) => *error,
        };
        let mut slot = self.slot.write().unwrap_or_else(PoisonError::into_inner);
        match &*slot {
            Slot::Failed(error) => return error.clone(),
            Slot::Full => return Error::DiskFull { path: self.path.clone() },
            // Another thread has already handled this engine's full disk, and reopened the file.
            Slot::Open(current) if !Arc::ptr_eq(current, engine) => {
                return Error::DiskFull { path: self.path.clone() };
            }
            Slot::Open(_) => {}
        }
        let is_full = engine.health.state() == DiskState::Full;
        if is_full && !self.has_unsynced.load(Ordering::Acquire) {
            // redb now rejects all I/O on this engine. The last reader to drop it closes the file.
            *slot = Slot::Full;
            return Error::DiskFull { path: self.path.clone() };
        }
        let detail = if is_full {
            format!("{error} (the disk is full, and unsynced commits were lost)")
        } else {
            error.to_string()
        };
        tracing::error!(path = %self.path.display(), detail, "database failed");
        // If no I/O operation failed, the file's contents must be corrupt.
        let failure = if engine.health.state() == DiskState::Healthy {
            Error::Damaged { path: self.path.clone(), detail }
        } else {
            self.failed(&detail)
        };
        *slot = Slot::Failed(failure.clone());
        failure
    }

    fn failed(&self, detail: &str) -> Error {
        Error::Failed { path: self.path.clone(), detail: detail.into() }
    }
}

fn open_existing(path: &Path) -> Result<File, Error> {
    let file = File::options().read(true).write(true).open(path).map_err(|error| {
        if error.kind() == std::io::ErrorKind::NotFound {
            return Error::Missing { path: path.to_owned() };
        }
        io_error("open", path, error)
    })?;
    let len = file.metadata().map_err(|error| io_error("open", path, error))?.len();
    if len == 0 {
        // redb would initialize an empty file as a new database.
        return Err(Error::Damaged { path: path.to_owned(), detail: "the file is empty".into() });
    }
    Ok(file)
}

fn connect(
    path: &Path,
    file: File,
    cache_bytes: usize,
    hook: Option<Arc<dyn FileHook>>,
) -> Result<Arc<Engine>, Error> {
    let health = Health::default();
    let hook = hook.map(|hook| hook.of(path).unwrap_or(hook));
    let dir = path.parent().unwrap_or(Path::new("."));
    let backend = DiskFile::new(dir, file, health.clone(), hook);
    let opened = catch_panic(|| {
        let mut builder = redb::Builder::new();
        builder.set_cache_size(cache_bytes);
        Ok(builder.create_with_backend(backend)?)
    });
    match opened {
        Ok(db) => Ok(Arc::new(Engine { db, health })),
        Err(Fault::Storage(error)) => Err(error),
        Err(Fault::Damaged(detail)) => Err(Error::Damaged { path: path.to_owned(), detail }),
        Err(Fault::Engine(_)) if health.state() == DiskState::Full => {
            Err(Error::DiskFull { path: path.to_owned() })
        }
        Err(Fault::Engine(error)) => {
            let (path, detail) = (path.to_owned(), error.to_string());
            // A truncated file fails with an I/O error too, but without an OS error code.
            let is_disk = matches!(&*error, redb::Error::Io(it) if it.raw_os_error().is_some());
            Err(match newer_format(&detail) {
                Some((found, known)) => Error::NewerFormat { path, found, known },
                None if is_disk => Error::Failed { path, detail },
                None => Error::Damaged { path, detail },
            })
        }
    }
}

/// Parses the file's format and the newest supported one from a redb version error, which has no variant of
/// its own. An implausibly high version counts as corruption.
fn newer_format(detail: &str) -> Option<(u32, u32)> {
    let (_, versions) = detail.split_once("Expected file format version <= ")?;
    let (known, found) = versions.split_once(", found ")?;
    let (known, found) = (known.parse().ok()?, found.parse().ok()?);
    (known < found && found <= known + FORMATS_AHEAD_MAX).then_some((found, known))
}

/// Opens a table for reading, or returns `None` if nothing has created it yet.
pub(crate) fn open_if_exists<K: redb::Key + 'static, V: redb::Value + 'static>(
    txn: &ReadTransaction,
    definition: TableDefinition<'_, K, V>,
) -> Result<Option<ReadOnlyTable<K, V>>, Fault> {
    match txn.open_table(definition) {
        Ok(table) => Ok(Some(table)),
        Err(TableError::TableDoesNotExist(_)) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

/// Runs `work`, and converts a panic to a corruption error. redb panics on some kinds of corruption.
fn catch_panic<T>(work: impl FnOnce() -> Result<T, Fault>) -> Result<T, Fault> {
    catch_unwind(AssertUnwindSafe(work)).unwrap_or_else(|panic| {
        let detail = format!("the engine panicked: {}", panic_text(panic.as_ref()));
        Err(Fault::Engine(Box::new(redb::Error::Corrupted(detail))))
    })
}

pub(crate) fn panic_text(panic: &(dyn Any + Send)) -> &str {
    panic
        .downcast_ref::<&str>()
        .copied()
        .or_else(|| panic.downcast_ref::<String>().map(String::as_str))
        .unwrap_or("no message")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_write_while_opening_is_not_damage() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("state");
        drop(Database::create(&path, 1 << 20, None).expect("a database"));
        let read_only = File::open(&path).expect("a file");
        let error = connect(&path, read_only, 1 << 20, None).err();
        assert!(matches!(error, Some(Error::Failed { .. })), "{error:?}");
    }
}
