//! Creates, lists and removes the directories that jobs use.

use std::fs::{self, DirBuilder, Metadata, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

use crate::limits::disk::WALKED_FILES_MAX;

/// The unit of `st_blocks`.
const BLOCK_BYTES: u64 = 512;

/// Creates a private directory and its parents.
pub(crate) fn create_dir(dir: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(dir)
}

/// Lists a directory, or nothing if it cannot be read.
pub(crate) fn entries(dir: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path())
}

/// Visits these paths and everything below them, up to [`WALKED_FILES_MAX`]. It follows no symlink.
pub(crate) fn walk(mut paths: Vec<PathBuf>, mut visit: impl FnMut(&Path, &Metadata)) {
    for left in (0..WALKED_FILES_MAX).rev() {
        let Some(path) = paths.pop() else { break };
        let Ok(found) = fs::symlink_metadata(&path) else { continue };
        visit(&path, &found);
        if found.is_dir() {
            paths.extend(entries(&path).take(left.saturating_sub(paths.len())));
        }
    }
}

/// Returns the space that a file takes.
pub(crate) fn bytes_of(file: &Metadata) -> u64 {
    file.blocks() * BLOCK_BYTES
}

/// Removes a file or a directory, even if a job has made parts of it read-only, as Go does with its cache.
pub(crate) fn remove_all(path: &Path) -> io::Result<()> {
    fs::remove_file(path).or_else(|_| fs::remove_dir_all(path)).or_else(|_| {
        walk(vec![path.to_owned()], |dir, found| {
            if found.is_dir() {
                fs::set_permissions(dir, Permissions::from_mode(0o700)).ok();
            }
        });
        fs::remove_dir_all(path)
    })
}
