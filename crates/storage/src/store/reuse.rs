//! Empties a data directory for a replica that takes the place of its previous one.

use std::path::{Path, PathBuf};

use crate::directory::{DirLock, create_dir, names, remove_dir, remove_file, rename, sync_dir};
use crate::{Error, Store};

/// The file in which a replica with `cluster.peers` keeps its ID until it has data.
pub const PEERS_FILE: &str = "peers.json";

/// The subdirectory for the data of removed replicas.
const REMOVED: &str = "removed";

/// The names that are no replica's data. A dedicated file system has `lost+found`.
pub(super) const KEPT: [&str; 5] = ["LOCK", "lost+found", PEERS_FILE, "peers.new", REMOVED];

impl Store {
    /// Creates the directory if it is missing, and checks that it has no data and no unrelated files.
    pub fn check_empty(dir: &Path) -> Result<(), Error> {
        create_dir(dir)?;
        let found = contents(dir)?.into_iter().next();
        found.map_or(Ok(()), |found| Err(Error::NotEmpty { dir: dir.to_owned(), found }))
    }

    /// Moves the contents of a removed replica's directory to a subdirectory, and returns that.
    pub fn set_aside(dir: &Path, replica: u64) -> Result<PathBuf, Error> {
        let _lock = DirLock::take(dir)?;
        let target = dir.join(REMOVED).join(format!("{replica:012x}"));
        create_dir(&target)?;
        for name in contents(dir)? {
            rename(&dir.join(&name), &target.join(&name))?;
        }
        sync_dir(dir)?;
        Ok(target)
    }

    /// Deletes the contents of a directory that was empty before an interrupted creation.
    pub fn discard(dir: &Path) -> Result<(), Error> {
        let _lock = DirLock::take(dir)?;
        for path in contents(dir)?.iter().map(|name| dir.join(name)) {
            if path.is_dir() { remove_dir(&path) } else { remove_file(&path) }?;
        }
        sync_dir(dir)
    }
}

fn contents(dir: &Path) -> Result<Vec<String>, Error> {
    Ok(names(dir)?.into_iter().filter(|name| !KEPT.contains(&name.as_str())).collect())
}
