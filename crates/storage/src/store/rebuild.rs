//! Builds a new state file for a directory whose state file is corrupt or missing but whose log is intact.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::directory::{DirLock, remove_file, rename, with_suffix};
use crate::{Error, Identity, Lineage, Log, StateStore, StoredLevel};

use super::format::open_log;
use super::{Disk, STATE, create_file};

/// A replica's log, and an empty state that [`StateRebuild::finish`] swaps in. If this is dropped first, the
/// next attempt removes the temporary file.
pub struct StateRebuild {
    /// The existing entries and votes.
    pub log: Log,
    /// The new checkpoint and history, for the caller to fill.
    pub state: StateStore,
    /// The highest feature level that the stored data needs.
    pub level: StoredLevel,
    dir: PathBuf,
    lock: Arc<DirLock>,
}

impl StateRebuild {
    /// Opens this replica's log, but not its state file or output.
    ///
    /// # Errors
    /// The errors of [`Store::open`](crate::Store::open), and [`Error::Missing`] if the directory was never
    /// created.
    pub fn open(dir: &Path, identity: Identity) -> Result<Self, Error> {
        let found = Identity::read(dir)?.ok_or(Error::Missing { path: Identity::path(dir) })?;
        found.check(dir, identity)?;
        let lock = DirLock::take(dir)?;
        let log = open_log(dir, &lock, &Disk::default())?;
        let new_path = Self::path(dir);
        remove_file(&new_path)?;
        create_file(&new_path, StateStore::create)?;
        Ok(Self {
            log,
            state: StateStore::open(&new_path, Arc::clone(&lock), None)?,
            level: StoredLevel::read(dir)?,
            dir: dir.to_owned(),
            lock,
        })
    }

    /// Returns the lineage, or `None` if the cluster was never restored or repaired.
    pub fn lineage(&self) -> Result<Option<Lineage>, Error> {
        Identity::lineage(&self.dir)
    }

    fn path(dir: &Path) -> PathBuf {
        with_suffix(&dir.join(STATE), "anew")
    }

    /// Replaces the old state file with the new one. Returns the path where the old file is kept, if it
    /// existed.
    pub fn finish(self) -> Result<Option<PathBuf>, Error> {
        let Self { log, state, level: _, dir, lock } = self;
        state.make_durable()?;
        drop((log, state));
        let path = dir.join(STATE);
        let backup = (1..).map(|number| with_suffix(&path, &format!("damaged-{number}")));
        let mut backup = backup.filter(|backup| !backup.exists());
        let backup = backup.next().filter(|_| path.is_file());
        if let Some(backup) = &backup {
            rename(&path, backup)?;
        }
        rename(&Self::path(&dir), &path)?;
        drop(lock);
        Ok(backup)
    }
}
