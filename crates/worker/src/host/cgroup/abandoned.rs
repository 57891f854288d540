//! Removes the cgroups of workers that are gone.
//!
//! An idle worker's cgroups are empty too, and with cgroup v2 its limits depend on them. So a worker holds a lock on
//! each of its directories, which the kernel releases when it dies. Released versions take no lock, so only directories
//! with a marker are removed. No process is ever killed here: the kernel refuses to remove a cgroup that has one.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use rustix::fs::{AtFlags, Mode, mkdirat, statat};
use stint_guardian::cgroup::{Group, Member};

use super::mounts::{GUARDIANS, PREFIX, REPLICA};
use crate::limits::{ABANDONED_CGROUPS_MAX, CGROUP_LOCK_PAUSE, CGROUP_LOCK_TRIES};

/// The empty child that marks a directory whose worker takes the lock. No lease has this number. After a downgrade,
/// the older worker takes it for the cgroup of a run, and removes it.
pub(super) const MARKER: &str = "0";

/// Creates and marks a worker's directory. Other workers leave it alone while the returned file is open. If it cannot
/// be locked, it gets no marker.
pub(super) fn create_locked(dir: &Path) -> io::Result<Option<File>> {
    for _ in 0..CGROUP_LOCK_TRIES {
        fs::create_dir_all(dir)?;
        // Another worker may be removing the directory. The marker cannot be created in a removed one.
        if let Ok(file) = File::open(dir)
            && file.try_lock_shared().is_ok()
        {
            match mkdirat(&file, MARKER, Mode::from_raw_mode(0o755)) {
                Err(rustix::io::Errno::NOENT | rustix::io::Errno::NODEV) => {}
                _ => return Ok(Some(file)),
            }
        }
        std::thread::sleep(CGROUP_LOCK_PAUSE);
    }
    fs::remove_dir(dir.join(MARKER)).ok();
    Ok(None)
}

/// Removes the abandoned directories in these cgroups. The hierarchies that contain guardians must come first.
pub(super) fn remove_all<'a>(parents: impl Iterator<Item = (&'a Path, bool)>) {
    // A worker holds no lock while it is upgraded in place, but its guardians keep running.
    let mut skipped = BTreeSet::new();
    for (parent, is_unified) in parents {
        let entries = fs::read_dir(parent).into_iter().flatten().flatten();
        let mut removed = 0;
        for entry in entries.filter(|it| it.file_name().to_string_lossy().starts_with(PREFIX)) {
            if removed < ABANDONED_CGROUPS_MAX
                && !skipped.contains(&entry.file_name())
                && remove(&entry.path(), is_unified)
            {
                removed += 1;
            } else {
                skipped.insert(entry.file_name());
            }
        }
    }
}

/// Removes a worker's directory if it is abandoned and has no processes. Returns whether it did.
fn remove(dir: &Path, is_unified: bool) -> bool {
    let Ok(lock) = File::open(dir) else { return false };
    let remove_child =
        |dir| Group { members: vec![Member { dir, is_unified }], ..Group::default() }.remove();
    let remove_runs = || {
        let children = fs::read_dir(dir).into_iter().flatten().flatten();
        children
            .filter(|it| it.file_type().is_ok_and(|kind| kind.is_dir()) && it.file_name() != MARKER)
            .all(|run| remove_child(run.path()))
    };
    lock.try_lock().is_ok()
        && statat(&lock, MARKER, AtFlags::empty()).is_ok()
        && remove_child(dir.join(REPLICA))
        && remove_child(dir.join(GUARDIANS))
        && remove_runs()
        && remove_if_empty(dir)
}

/// Removes a worker's directory if it has no child besides the marker. Returns whether it did.
pub(super) fn remove_if_empty(dir: &Path) -> bool {
    // A directory has two links, and one more for each child.
    if fs::metadata(dir).is_ok_and(|found| found.nlink() == 3) {
        fs::remove_dir(dir.join(MARKER)).ok();
    }
    fs::remove_dir(dir).is_ok()
}
