//! Detects that a cleanup after a failure has removed files on which the adopted steps of a resume rely.
//!
//! The inventory is a file in the workspace's record. It has the id of the failed run and then the paths, separated by NUL.

use std::collections::VecDeque;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};
use std::{fs, io};

use stint_core::JobId;

use crate::limits::WORKSPACE_FILES_LISTED_MAX;

const INVENTORY: &str = "inventory";

/// Lists the files, unless an earlier step has. A step that cleans up must start on a full disk too, so this cannot fail.
pub(super) fn take(record: &Path, files: &Path, run: JobId) {
    let inventory = record.join(INVENTORY);
    if inventory.exists() {
        return;
    }
    let mut text = run.to_string().into_bytes();
    let mut dirs = VecDeque::from([PathBuf::new()]);
    let mut left = WORKSPACE_FILES_LISTED_MAX;
    while let Some(dir) = dirs.pop_front() {
        for entry in fs::read_dir(files.join(&dir)).into_iter().flatten().flatten().take(left) {
            left -= 1;
            let path = dir.join(entry.file_name());
            text.push(0);
            text.extend(path.as_os_str().as_bytes());
            if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                dirs.push_back(path);
            }
        }
    }
    if let Err(error) = fs::write(&inventory, text) {
        tracing::warn!(%error, %run, "cannot list the files of a workspace before its cleanup");
    }
}

/// Drops the inventory of an earlier run. With `checks_files`, it fails instead unless all those files exist.
pub(super) fn settle(
    record: &Path,
    files: &Path,
    run: JobId,
    checks_files: bool,
) -> io::Result<()> {
    let inventory = record.join(INVENTORY);
    let Ok(text) = fs::read(&inventory) else { return Ok(()) };
    let mut parts = text.split(|byte| *byte == 0);
    if parts.next() == Some(run.to_string().as_bytes()) {
        return Ok(());
    }
    let mut paths = parts.map(|part| Path::new(OsStr::from_bytes(part)));
    if checks_files && let Some(path) = paths.find(|it| files.join(it).symlink_metadata().is_err())
    {
        return Err(io::Error::other(format!(
            "files were removed after the failure; resume with --from the step that writes them, or retry the whole \
             run. One is {}",
            path.display()
        )));
    }
    fs::remove_file(inventory)
}
