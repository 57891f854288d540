//! The directories in `results_dir`, one for each action or application, so that a job can be shown only some of them.
//!
//! They are all below one directory. `results_dir` itself may have the files of ordinary jobs too.

use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown};
use std::path::{Path, PathBuf};

use stint_core::JobId;

use crate::config::private::RESULTS;
use crate::host::files::entries;
use crate::limits::disk::RESULTS_SAMPLED_MAX;

/// Returns the canonical directory that has the directories of all actions, unless it cannot be created.
pub(super) fn create_root(results_dir: &Path) -> Option<PathBuf> {
    create(results_dir, RESULTS.as_ref()).and_then(fs::canonicalize).ok()
}

/// Returns the directory to hide. That is all of `results_dir` if it has results without a directory, and nothing else.
pub(super) fn hidden_part(root: &Path) -> PathBuf {
    let results_dir = root.parent().unwrap_or(root);
    let is_result = |path: PathBuf| {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        name.match_indices('-')
            .any(|(end, _)| name.get(..end).is_some_and(|it| it.parse::<JobId>().is_ok()))
    };
    let others = entries(results_dir).filter(|it| it != root && !it.ends_with("lost+found"));
    let mut others = others.take(RESULTS_SAMPLED_MAX).peekable();
    (if others.peek().is_some() && others.all(is_result) { results_dir } else { root }).to_owned()
}

/// Creates a directory below `start`, for the same clients and workers. The permissions of `start` decide who can enter.
pub(crate) fn create(start: &Path, relative: &Path) -> io::Result<PathBuf> {
    let mut dir: PathBuf = start.components().chain(relative.components()).collect();
    if dir.is_dir() {
        return Ok(dir);
    }
    fs::create_dir_all(start)?;
    let model = fs::metadata(start)?;
    start.clone_into(&mut dir);
    for name in relative {
        let parent = File::open(&dir);
        dir.push(name);
        if fs::create_dir(&dir).is_ok() {
            parent?.sync_all()?;
            // A network file system may refuse both.
            chown(&dir, Some(model.uid()), Some(model.gid()))
                .or_else(|_| chown(&dir, None, Some(model.gid())))
                .ok();
            fs::set_permissions(&dir, Permissions::from_mode(model.mode() | 0o755)).ok();
        }
    }
    fs::create_dir_all(&dir).map(|()| dir)
}
