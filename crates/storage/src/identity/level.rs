//! The highest feature level that any data in a directory needs, stored in the identity file.
//!
//! Levels are opaque to this crate. The level is stored here as well as in the state and the log, so that an
//! older version can refuse the directory before it opens either.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex};

use stint_failpoint::failpoint;

use crate::directory::lock_mutex;
use crate::{Error, Identity};

/// The recorded feature level of a data directory. Clones share it.
#[derive(Debug, Clone)]
pub struct StoredLevel {
    dir: PathBuf,
    /// The level on disk. Reading it never waits for a write.
    known: Arc<AtomicU32>,
    writing: Arc<Mutex<()>>,
}

impl StoredLevel {
    pub(crate) fn read(dir: &Path) -> Result<Self, Error> {
        let known = Arc::new(AtomicU32::new(Identity::level(dir)?));
        Ok(Self { dir: dir.to_owned(), known, writing: Arc::default() })
    }

    /// Durably records that the directory needs `level`. Does nothing, and does not touch the disk, unless
    /// the level rises.
    pub fn raise(&self, level: u32) -> Result<(), Error> {
        let _writing = lock_mutex(&self.writing);
        if level <= self.get() {
            return Ok(());
        }
        failpoint!("storage::level::raise")?;
        // A directory that is still being created gets the level when its identity is written.
        if let Some(identity) = Identity::read(&self.dir)? {
            identity.write(&self.dir, Identity::lineage(&self.dir)?, level)?;
        }
        self.known.store(level, Ordering::Release);
        Ok(())
    }

    /// Returns the recorded level, or 0 if there is none.
    pub fn get(&self) -> u32 {
        self.known.load(Ordering::Acquire)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Store;

    #[test]
    fn the_level_is_persistent_and_never_falls() {
        let dir = tempfile::tempdir().unwrap();
        let identity = Identity { replica: 7, cluster: [3; 16] };
        {
            let store = Store::open(dir.path(), identity).unwrap();
            assert_eq!(store.level().get(), 0);
            store.level().raise(2).unwrap();
            store.level().clone().raise(1).unwrap();
            store.begin_lineage([9; 16]).unwrap();
        }
        let store = Store::open(dir.path(), identity).unwrap();
        assert_eq!(Store::level_of(dir.path()).unwrap(), 2);
        assert_eq!(store.lineage().unwrap(), Some([9; 16]));
        store.level().raise(3).unwrap();
        assert_eq!((store.level().get(), store.lineage().unwrap()), (3, Some([9; 16])));
        assert_eq!(Store::identity_of(dir.path()).unwrap(), Some(identity));
    }
}
