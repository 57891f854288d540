//! From format 1, whose log is a file of redb, to the present one, and back.
//!
//! The format in the identity says which of the two is the log. It changes, by one renaming, when the other one is
//! whole and was read back; so there is exactly one after a crash at any step, and a program that knows only
//! format 1 either finds its log as it was or refuses the directory.

use std::{
    fs, io,
    os::unix::fs::{MetadataExt as _, lchown},
    path::Path,
    sync::Arc,
};

use crate::{
    Disk, Error, Identity, Log, Store,
    directory::{DirLock, io_error, names, remove_dir, remove_file, sync_dir},
    identity::{FORMAT, FORMAT_OF_REDB},
    log::RedbFile,
};

use super::{LOG, LOG_OF_REDB};

/// Opens the log of a directory of either format, which has the present one then.
pub(super) fn open_log(dir: &Path, lock: &Arc<DirLock>, disk: &Disk) -> Result<Log, Error> {
    if Identity::format(dir)? == Some(FORMAT_OF_REDB) {
        take_over(dir)?;
    }
    let (path, lock, tap) = (dir.join(LOG), Arc::clone(lock), disk.tap.clone());
    let log = match &disk.pace {
        Some(pace) => Log::open_paced(&path, lock, tap, Arc::clone(pace))?,
        None => Log::open(&path, lock, tap)?,
    };
    if dir.join(LOG_OF_REDB).exists() {
        // Whoever changed the format may have been killed before that was durable.
        sync_dir(dir)?;
        remove_file(&dir.join(LOG_OF_REDB))?;
        remove_file(&dir.join("log.redb.anew"))?;
        sync_dir(dir)?;
    }
    Ok(log)
}

fn take_over(dir: &Path) -> Result<(), Error> {
    let (former, path) = (RedbFile::open(&dir.join(LOG_OF_REDB))?, dir.join(LOG));
    sync_dir(dir)?;
    remove_dir(&path)?;
    // Half a copy would only fill the disk.
    former.copy_to(&path).inspect_err(|_| drop(remove_dir(&path)))?;
    for name in names(&path)? {
        keep_owner(dir, &path.join(name))?;
    }
    keep_owner(dir, &path)?;
    Identity::change_format(dir, FORMAT)?;
    keep_owner(dir, &Identity::path(dir))?;
    tracing::info!(
        dir = %dir.display(),
        "the log was converted; before you go back to the former version, run `stint repair --downgrade`"
    );
    Ok(())
}

/// What root has made while it looked at a directory belongs to whoever had the former log.
fn keep_owner(dir: &Path, made: &Path) -> Result<(), Error> {
    let give = || -> io::Result<()> {
        let former = fs::metadata(dir.join(LOG_OF_REDB))?;
        if fs::metadata(made)?.uid() == 0 && former.uid() != 0 {
            lchown(made, Some(former.uid()), Some(former.gid()))?;
        }
        Ok(())
    };
    give().map_err(|error| io_error("keep the owner of", made, error))
}

impl Store {
    /// Gives a directory format 1, for a program that knows no other; `false` if it had that. [`Store::open`]
    /// undoes it.
    ///
    /// # Errors
    /// As of [`Store::open`]. The log is as it was then.
    pub fn downgrade(dir: &Path, identity: Identity) -> Result<bool, Error> {
        let found = Identity::read(dir)?.ok_or(Error::Missing { path: Identity::path(dir) })?;
        found.check(dir, identity)?;
        let _lock = DirLock::take(dir)?;
        sync_dir(dir)?;
        if Identity::format(dir)? == Some(FORMAT_OF_REDB) {
            return Ok(false);
        }
        let (from, path) = (dir.join(LOG), dir.join(LOG_OF_REDB));
        remove_file(&path)?;
        RedbFile::copy_from(&from, &path).inspect_err(|_| drop(remove_file(&path)))?;
        sync_dir(dir)?;
        Identity::change_format(dir, FORMAT_OF_REDB)?;
        remove_dir(&from)?;
        Ok(true)
    }
}
