//! The data directory. One process opens it at a time, and it is either new or complete, never partial.

mod copy;
mod format;
mod rebuild;
mod reuse;

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::SystemTime;

use stint_failpoint::failpoint;

use crate::directory::reserve;
use crate::directory::{
    DirLock, create_dir, free_and_total_bytes, free_bytes, io_error, lock_mutex, names, remove_dir,
    remove_file, rename, with_suffix,
};
use crate::limits::{
    AMPLE_FREE_BYTES, AMPLE_FREE_TTL, ESSENTIAL_FREE_BYTES, NEW_WORK_FREE_BYTES, STATE,
};
use crate::log::RedbFile;
use crate::{
    Error, FileHook, FreeSpace, Identity, Lineage, Log, Output, Scheduler, StateStore, StoredLevel,
};

pub use rebuild::StateRebuild;
pub use reuse::PEERS_FILE;

/// A replica's data directory. It stays locked until the store and all clones of its components are dropped.
pub struct Store {
    /// Entries and votes.
    pub log: Log,
    /// Checkpoint and history.
    pub state: StateStore,
    /// Job output.
    pub output: Output,
    level: StoredLevel,
    dir: PathBuf,
    free_space: Option<Arc<dyn FreeSpace>>,
    /// When the disk last had plenty of free space. This is wall clock time; a jump only causes an extra
    /// check.
    ample_at: Mutex<Option<SystemTime>>,
    is_new: bool,
}

impl Store {
    /// Opens this replica's data directory, or creates it if its creation never completed.
    ///
    /// # Errors
    /// [`Error::Locked`], [`Error::OtherReplica`], [`Error::OtherCluster`] or [`Error::NewerFormat`];
    /// [`Error::NotEmpty`] if it contains unrelated files; [`Error::Missing`] or [`Error::Damaged`] if an
    /// existing directory is incomplete. It is never recreated silently.
    pub fn open(dir: &Path, identity: Identity) -> Result<Self, Error> {
        Self::open_on(dir, identity, &Disk::default())
    }

    /// Like [`Store::open`], with the simulation hooks in `disk`.
    pub fn open_on(dir: &Path, identity: Identity, disk: &Disk) -> Result<Self, Error> {
        create_dir(dir)?;
        if Identity::read(dir)?.is_none() {
            check_unused(dir)?;
        }
        let lock = DirLock::take(dir)?;
        let found = Identity::read(dir)?;
        if let Some(found) = found {
            found.check(dir, identity)?;
        } else {
            create(dir)?;
            identity.write(dir, None, 0)?;
        }
        Self::open_parts(dir, lock, found.is_none(), disk)
    }

    /// Creates a data directory and populates it with `fill`, which returns its lineage. The identity is
    /// written last, so after a failure or crash the partial directory cannot be opened.
    ///
    /// # Errors
    /// [`Error::NotEmpty`] if the directory is not empty.
    pub fn create_filled<E: From<Error>>(
        dir: &Path,
        identity: Identity,
        fill: impl FnOnce(&Self) -> Result<Lineage, E>,
    ) -> Result<(), E> {
        Self::check_empty(dir)?;
        let lock = DirLock::take(dir)?;
        // Another process may have filled it before this one got the lock.
        Self::check_empty(dir)?;
        create(dir)?;
        let store = Self::open_parts(dir, lock, true, &Disk::default())?;
        let lineage = fill(&store)?;
        store.output.sync()?;
        store.state.make_durable()?;
        failpoint!("storage::store::filled").map_err(Error::from)?;
        Ok(identity.write(dir, Some(lineage), store.level.get())?)
    }

    fn open_parts(
        dir: &Path,
        lock: Arc<DirLock>,
        is_new: bool,
        disk: &Disk,
    ) -> Result<Self, Error> {
        reserve::release_if_needed(dir);
        reserve::renew(dir)?;
        let log = format::open_log(dir, &lock, disk)?;
        if !dir.join(STATE).is_file() {
            return Err(Error::Missing { path: dir.join(STATE) });
        }
        Ok(Self {
            log,
            state: StateStore::open(&dir.join(STATE), Arc::clone(&lock), disk.hook.clone())?,
            output: Output::open(dir, lock)?,
            level: StoredLevel::read(dir)?,
            dir: dir.to_owned(),
            free_space: disk.free_space.as_ref().map(Arc::clone),
            ample_at: Mutex::default(),
            is_new,
        })
    }

    /// Returns the lineage, or `None` if the cluster was never restored or repaired.
    pub fn lineage(&self) -> Result<Option<Lineage>, Error> {
        Identity::lineage(&self.dir)
    }

    /// Like [`Self::lineage`], for a directory that is not open.
    pub fn lineage_of(dir: &Path) -> Result<Option<Lineage>, Error> {
        Identity::lineage(dir)
    }

    /// Starts a new lineage. After the next open, replicas of the previous lineage are rejected.
    pub fn begin_lineage(&self, lineage: Lineage) -> Result<(), Error> {
        let path = Identity::path(&self.dir);
        let identity = Identity::read(&self.dir)?.ok_or(Error::Missing { path })?;
        identity.write(&self.dir, Some(lineage), self.level.get())
    }

    /// Returns the highest feature level that the stored data needs.
    pub fn level(&self) -> &StoredLevel {
        &self.level
    }

    /// Reads the feature level that a directory needs, or 0 if none is recorded. Takes no lock and opens no
    /// database.
    pub fn level_of(dir: &Path) -> Result<u32, Error> {
        Identity::level(dir)
    }

    /// Reads the identity of a directory, or returns `None` if its creation never completed. Takes no lock.
    pub fn identity_of(dir: &Path) -> Result<Option<Identity>, Error> {
        Identity::read(dir)
    }

    /// Returns whether [`Store::open`] created the directory.
    pub fn is_new(&self) -> bool {
        self.is_new
    }

    /// Returns whether there is enough free space for new work. If not, reject it; accepted work can still be
    /// written for a while.
    pub fn has_free_space(&self) -> Result<bool, Error> {
        self.has_free(NEW_WORK_FREE_BYTES, |_| 0)
    }

    /// Returns whether there is enough space to continue accepted work and to free space. If not, only votes
    /// and log purges may be written.
    pub fn has_reserve(&self) -> Result<bool, Error> {
        self.has_free(ESSENTIAL_FREE_BYTES, reserve::bytes)
    }

    /// Refills the reserve file, unless it is full or free space is low.
    pub fn refill_reserve(&self) -> Result<(), Error> {
        if self.free_space.is_none() && reserve::refill(&self.dir)? {
            tracing::info!(dir = %self.dir.display(), "reserved disk space for when the disk is full");
        }
        Ok(())
    }

    /// Returns whether `bytes` are free, including the space that `extra` reports. This runs for every
    /// proposal, so a recent result with plenty of space is reused.
    fn has_free(&self, bytes: u64, extra: impl Fn(&Path) -> u64) -> Result<bool, Error> {
        let is_fresh = |found: SystemTime| found.elapsed().is_ok_and(|age| age < AMPLE_FREE_TTL);
        if lock_mutex(&self.ample_at).is_some_and(is_fresh) {
            return Ok(true);
        }
        let free = self.free_bytes()?;
        *lock_mutex(&self.ample_at) = (free >= AMPLE_FREE_BYTES).then(SystemTime::now);
        Ok(free + extra(&self.dir) >= bytes)
    }

    /// Returns the free disk space.
    pub fn free_bytes(&self) -> Result<u64, Error> {
        self.free_space
            .as_ref()
            .map_or_else(|| free_bytes(&self.dir), |free_space| Ok(free_space.free_bytes()))
    }

    /// Returns the free space and the size of each component.
    pub fn usage(&self) -> Result<Usage, Error> {
        let size = |name: &str| {
            let path = self.dir.join(name);
            let metadata = fs::metadata(&path);
            metadata
                .map(|found| found.len())
                .map_err(|error| io_error("read the size", &path, error))
        };
        let (_, total_bytes) = free_and_total_bytes(&self.dir)?;
        Ok(Usage {
            free_bytes: self.free_bytes()?,
            total_bytes,
            log_bytes: self.log.bytes(),
            state_bytes: size(STATE)?,
            output_bytes: self.output.bytes(),
        })
    }

    /// Returns the path of the data directory.
    pub fn dir(&self) -> &Path {
        &self.dir
    }
}

/// Hooks for simulating a disk. The default uses the real disk directly.
#[derive(Debug, Clone, Default)]
pub struct Disk {
    /// Observes all operations on the log and state files.
    pub hook: Option<Arc<dyn FileHook>>,
    /// Schedules the log's writes.
    pub scheduler: Option<Arc<dyn Scheduler>>,
    /// Overrides the free space.
    pub free_space: Option<Arc<dyn FreeSpace>>,
}

/// The disk usage of a data directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Usage {
    /// The space available to unprivileged users.
    pub free_bytes: u64,
    /// The size of the file system.
    pub total_bytes: u64,
    /// The size of the log segments.
    pub log_bytes: u64,
    /// The size of the state file, including history.
    pub state_bytes: u64,
    /// The size of the output files at their last measurement.
    pub output_bytes: u64,
}

const LOG: &str = "log";
const REDB_LOG: &str = "log.redb";
/// The names that an interrupted creation leaves.
const IGNORED: [&str; 3] = ["log.redb.new", "state.redb.new", "output"];

/// Rejects a directory with unrelated files, such as a home directory, a backup or another program's data. If
/// it has files of ours, [`create`] checks them.
fn check_unused(dir: &Path) -> Result<(), Error> {
    let names = names(dir)?;
    // `log` is too common a name to show that the directory is ours.
    if names.iter().any(|name| [REDB_LOG, STATE, "periods"].contains(&name.as_str())) {
        return Ok(());
    }
    match names
        .into_iter()
        .find(|name| !IGNORED.iter().chain(&reuse::KEPT).any(|known| known == name))
    {
        Some(found) => Err(Error::NotEmpty { dir: dir.to_owned(), found }),
        None => Ok(()),
    }
}

/// Creates everything in a data directory except the identity, which is written last to mark completion.
/// Existing files come from an interrupted creation if they are blank. Otherwise the directory has lost its
/// identity file, which is an error.
fn create(dir: &Path) -> Result<(), Error> {
    let (log, state) = (dir.join(LOG), dir.join(STATE));
    let previous = dir.join(REDB_LOG);
    let is_blank = (!log.exists() || Log::is_blank(&log)?)
        && (!previous.is_file() || RedbFile::open(&previous)?.is_blank())
        && (!state.is_file() || StateStore::is_blank(&state)?)
        && Output::is_blank(dir)?;
    if !is_blank {
        return Err(Error::Missing { path: Identity::path(dir) });
    }
    create_file(&state, StateStore::create)?;
    if !log.exists() {
        let new = with_suffix(&log, "new");
        remove_dir(&new)?;
        Log::create(&new)?;
        rename(&new, &log)?;
    }
    Output::create(dir)
}

/// Creates a file under a temporary name and renames it, so that it is never seen incomplete.
fn create_file(path: &Path, create: impl Fn(&Path) -> Result<(), Error>) -> Result<(), Error> {
    if path.is_file() {
        return Ok(());
    }
    let temporary = with_suffix(path, "new");
    remove_file(&temporary)?;
    create(&temporary)?;
    rename(&temporary, path)
}
