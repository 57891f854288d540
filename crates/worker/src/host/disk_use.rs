//! Measures the space that a directory of jobs holds, so that two measurements show which files have taken more.

use std::collections::BTreeMap;
use std::fs::{self, Metadata};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use super::files::{bytes_of, entries, walk};
use crate::limits::disk::LARGE_FILE_BYTES;

/// The space below one directory at one time.
#[derive(Debug, Default)]
pub(crate) struct DiskUse {
    pub(crate) bytes: u64,
    large: BTreeMap<PathBuf, Metadata>,
}

/// Lists the deleted files that processes still have open, each once.
pub(crate) fn deleted_files() -> Vec<(PathBuf, Metadata)> {
    let open = entries("/proc".as_ref()).flat_map(|process| entries(&process.join("fd")));
    let deleted = open.filter_map(|link| {
        // The name comes first, because another file may be on a network file system that hangs.
        let path =
            fs::read_link(&link).ok().filter(|it| it.to_string_lossy().ends_with(" (deleted)"))?;
        let found = fs::metadata(link).ok()?;
        Some(((found.dev(), found.ino()), (path, found)))
    });
    deleted.collect::<BTreeMap<_, _>>().into_values().collect()
}

impl DiskUse {
    pub(crate) fn of(dir: &Path, deleted: &[(PathBuf, Metadata)]) -> Self {
        let mut all = Self::default();
        let mut add = |path: &Path, found: &Metadata| {
            all.bytes += bytes_of(found);
            if bytes_of(found) >= LARGE_FILE_BYTES {
                all.large.insert(path.to_owned(), found.clone());
            }
        };
        deleted
            .iter()
            .filter(|(path, _)| path.starts_with(dir))
            .for_each(|(path, it)| add(path, it));
        walk(vec![dir.to_owned()], add);
        all
    }

    /// Returns the size of the large files that have changed since a time.
    pub(crate) fn changed_bytes(&self, since: SystemTime) -> u64 {
        let changed = self.large.values().filter(|it| it.modified().is_ok_and(|at| at >= since));
        changed.map(bytes_of).sum()
    }

    /// Returns the large files that were created since a time and have taken space since `earlier`, the largest last. A file
    /// that has replaced another is not among them, because it may be the only copy of older data.
    pub(crate) fn new_files(&self, earlier: &Self, since: SystemTime) -> Vec<PathBuf> {
        let mut new = Vec::from_iter(self.large.iter().filter(|(path, found)| {
            found.created().is_ok_and(|at| at >= since)
                && earlier
                    .large
                    .get(*path)
                    .is_none_or(|it| it.ino() == found.ino() && it.blocks() < found.blocks())
        }));
        new.sort_by_key(|(_, found)| found.blocks());
        new.into_iter().map(|(path, _)| path.clone()).collect()
    }
}
