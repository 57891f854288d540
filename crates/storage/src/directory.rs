//! File system helpers: locking, atomic writes, renames, syncs and free space checks.

pub(crate) mod private;
pub(crate) mod reserve;

use std::fs::{self, File, TryLockError};
use std::io::{self, Write as _};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;

use stint_failpoint::failpoint;

use crate::Error;
use crate::error::is_full;
use crate::limits::{LOCK_TRIES, LOCK_WAIT_MS, WRITE_FREE_BYTES};
use private::restrict_to_owner;

/// The exclusive lock on a data directory. It is released when the last store component is dropped.
#[derive(Debug)]
pub(crate) struct DirLock {
    _file: File,
}

impl DirLock {
    pub(crate) fn take(dir: &Path) -> Result<Arc<Self>, Error> {
        let path = dir.join("LOCK");
        let file = File::options()
            .create(true)
            .truncate(false)
            .write(true)
            .open(&path)
            .map_err(|error| io_error("open the lock file", &path, error))?;
        for _ in 0..LOCK_TRIES {
            match file.try_lock() {
                Ok(()) => {
                    restrict_to_owner(dir);
                    return Ok(Arc::new(Self { _file: file }));
                }
                Err(TryLockError::WouldBlock) => {
                    thread::sleep(Duration::from_millis(LOCK_WAIT_MS));
                }
                Err(TryLockError::Error(error)) => {
                    return Err(io_error("lock the directory", &path, error));
                }
            }
        }
        Err(Error::Locked { dir: dir.to_owned() })
    }
}

/// Returns whether a process has locked the data directory `dir`.
pub fn is_in_use(dir: &Path) -> bool {
    let lock = File::options().write(true).open(dir.join("LOCK"));
    lock.is_ok_and(|lock| matches!(lock.try_lock(), Err(TryLockError::WouldBlock)))
}

pub(crate) fn io_error(what: &'static str, path: &Path, error: io::Error) -> Error {
    if is_full(&error) {
        return Error::DiskFull { path: path.to_owned() };
    }
    Error::Io { what, path: path.to_owned(), source: Arc::new(error) }
}

/// Syncs a directory, which makes file creations, renames and removals in it durable.
pub(crate) fn sync_dir(dir: &Path) -> Result<(), Error> {
    File::open(dir)
        .and_then(|file| file.sync_all())
        .map_err(|error| io_error("sync the directory", dir, error))
}

/// Creates `dir` for its owner alone, and any missing parents with the default mode, durably.
pub(crate) fn create_dir(dir: &Path) -> Result<(), Error> {
    create_dir_with_mode(dir, 0o700)
}

fn create_dir_with_mode(dir: &Path, mode: u32) -> Result<(), Error> {
    if dir.is_dir() {
        return Ok(());
    }
    let parent = dir.parent().filter(|parent| !parent.as_os_str().is_empty());
    if let Some(parent) = parent {
        create_dir_with_mode(parent, 0o777)?;
    }
    match fs::DirBuilder::new().mode(mode).create(dir) {
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => {
            return Err(io_error("create the directory", dir, error));
        }
        Ok(()) | Err(_) => {}
    }
    sync_dir(parent.unwrap_or(Path::new(".")))
}

/// Atomically replaces the contents of `path`. A crash leaves either the old or the new contents.
pub(crate) fn write_file(path: &Path, content: &[u8]) -> Result<(), Error> {
    let temporary = with_suffix(path, "new");
    failpoint!("storage::file::write")?;
    path.parent().inspect(|dir| reserve::release_if_needed(dir));
    File::create(&temporary)
        .and_then(|mut file| {
            file.write_all(content)?;
            file.sync_all()
        })
        .map_err(|error| io_error("write", &temporary, error))?;
    failpoint!("storage::file::rename")?;
    rename(&temporary, path)
}

/// Durably renames a file or directory within its directory.
pub(crate) fn rename(from: &Path, to: &Path) -> Result<(), Error> {
    fs::rename(from, to).map_err(|error| io_error("rename", from, error))?;
    sync_dir(to.parent().unwrap_or(Path::new(".")))
}

/// Removes a file if it exists. The removal is not durable until the directory is synced.
pub(crate) fn remove_file(path: &Path) -> Result<(), Error> {
    ignore_not_found(fs::remove_file(path)).map_err(|error| io_error("remove", path, error))
}

/// Removes a directory recursively, if it exists.
pub(crate) fn remove_dir(path: &Path) -> Result<(), Error> {
    ignore_not_found(fs::remove_dir_all(path)).map_err(|error| io_error("remove", path, error))
}

fn ignore_not_found(result: io::Result<()>) -> io::Result<()> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        other => other,
    }
}

/// Appends an extension to `path`: `state.redb` becomes `state.redb.new`.
pub(crate) fn with_suffix(path: &Path, extension: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(".");
    name.push(extension);
    PathBuf::from(name)
}

/// Returns the sorted names in a directory. Names that are not UTF-8 are not ours, and are skipped.
pub(crate) fn names(dir: &Path) -> Result<Vec<String>, Error> {
    let read = || -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in fs::read_dir(dir)? {
            names.extend(entry?.file_name().into_string());
        }
        names.sort();
        Ok(names)
    };
    read().map_err(|error| io_error("list the directory", dir, error))
}

/// Fails if only the reserve is left, which is kept for votes and for operations that free space. `path` is
/// inside the data directory, whose reserve file counts as free space.
pub(crate) fn check_free_space(path: &Path) -> Result<(), Error> {
    let reserved = path.parent().map_or(0, reserve::bytes);
    if free_bytes(path)? + reserved < WRITE_FREE_BYTES {
        return Err(Error::DiskFull { path: path.to_owned() });
    }
    Ok(())
}

pub(crate) fn free_bytes(path: &Path) -> Result<u64, Error> {
    Ok(free_and_total_bytes(path)?.0)
}

/// Returns the bytes available to unprivileged users, and the total size of the file system.
pub(crate) fn free_and_total_bytes(path: &Path) -> Result<(u64, u64), Error> {
    let stat = rustix::fs::statvfs(path)
        .map_err(|error| io_error("read the free space", path, error.into()))?;
    let bytes = |blocks: u64| blocks.saturating_mul(stat.f_frsize);
    Ok((bytes(stat.f_bavail), bytes(stat.f_blocks)))
}

/// A guard even if a thread panicked while it held the lock: what we keep behind locks is replaced
/// whole or not at all.
pub(crate) fn lock_mutex<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
