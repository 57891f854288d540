//! Builds a new state file for a directory whose state file is corrupt or missing but whose log is intact.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use crate::{
    Error, Identity, LevelMark, Lineage, Log, StateStore,
    directory::{DirLock, beside, remove_file, rename},
};

use super::{Disk, STATE, create_file, format::open_log};

/// A replica's log, and an empty state that [`StateAnew::finish`] swaps in. If this is dropped first, the
/// next attempt removes the temporary file.
pub struct StateAnew {
    /// The existing entries and votes.
    pub log: Log,
    /// The new checkpoint and history, for the caller to fill.
    pub state: StateStore,
    /// The highest feature level that the stored data needs.
    pub level: LevelMark,
    dir: PathBuf,
    lock: Arc<DirLock>,
}

impl StateAnew {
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
        let anew = Self::path(dir);
        remove_file(&anew)?;
        create_file(&anew, StateStore::create)?;
        Ok(Self {
            log,
            state: StateStore::open(&anew, Arc::clone(&lock), None)?,
            level: LevelMark::read(dir)?,
            dir: dir.to_owned(),
            lock,
        })
    }

    /// Returns the lineage, or `None` if the cluster was never restored or repaired.
    pub fn lineage(&self) -> Result<Option<Lineage>, Error> {
        Identity::lineage(&self.dir)
    }

    fn path(dir: &Path) -> PathBuf {
        beside(&dir.join(STATE), "anew")
    }

    /// Replaces the old state file with the new one. Returns the path where the old file is kept, if it
    /// existed.
    pub fn finish(self) -> Result<Option<PathBuf>, Error> {
        let Self { log, state, level: _, dir, lock } = self;
        state.make_durable()?;
        drop((log, state));
        let path = dir.join(STATE);
        let kept = (1..).map(|number| beside(&path, &format!("damaged-{number}")));
        let mut kept = kept.filter(|kept| !kept.exists());
        let kept = kept.next().filter(|_| path.is_file());
        if let Some(kept) = &kept {
            rename(&path, kept)?;
        }
        rename(&Self::path(&dir), &path)?;
        drop(lock);
        Ok(kept)
    }
}
