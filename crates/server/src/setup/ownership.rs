//! Keeps root from writing to another user's data directory, where it would create files that the replica
//! cannot open. Commands either fail or switch to that user.

use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use anyhow::{Context as _, bail};
use rustix::process::{Gid, Uid};
use rustix::thread::{set_thread_groups, set_thread_res_gid, set_thread_res_uid};

const ROOT: u32 = 0;

/// Fails if this process is root and `dir` belongs to another user. A missing directory is accepted.
pub fn check_owner(dir: &Path) -> anyhow::Result<()> {
    let owner = match fs::metadata(dir) {
        Ok(metadata) => metadata.uid(),
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(error).with_context(|| dir.display().to_string()),
    };
    if is_root_in_foreign_dir(rustix::process::geteuid().as_raw(), owner) {
        let dir = dir.display();
        bail!(
            "{dir}: the directory belongs to another user, who could not open files written by \
             root; nothing was changed. Run the command as that user: runuser -u $(stat -c %U \
             {dir}) -- stint ..."
        );
    }
    Ok(())
}

/// Runs `work` as the owner of `dir` if this process is root, and otherwise as the current user. On Linux each
/// thread has its own credentials, which the threads that it starts inherit.
pub fn as_owner<T: Send>(
    dir: &Path,
    work: impl FnOnce() -> anyhow::Result<T> + Send,
) -> anyhow::Result<T> {
    let Some(metadata) = foreign_metadata(dir) else { return work() };
    let (uid, gid) = (Uid::from_raw(metadata.uid()), Gid::from_raw(metadata.gid()));
    let as_user = || {
        set_thread_groups(&[])
            .and_then(|()| set_thread_res_gid(gid, gid, gid))
            .and_then(|()| set_thread_res_uid(uid, uid, uid))
            .with_context(|| format!("cannot switch to the owner of {}", dir.display()))?;
        work()
    };
    let outcome = std::thread::scope(|scope| scope.spawn(as_user).join());
    outcome.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

/// Returns the metadata of `dir` if this process is root and `dir` belongs to another user.
pub fn foreign_metadata(dir: &Path) -> Option<fs::Metadata> {
    let user = rustix::process::geteuid().as_raw();
    fs::metadata(dir).ok().filter(|dir| is_root_in_foreign_dir(user, dir.uid()))
}

/// Only root is a risk: other users can only write where the owner allows it.
const fn is_root_in_foreign_dir(user: u32, owner: u32) -> bool {
    user == ROOT && owner != ROOT
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn root_may_not_write_to_another_users_directory() {
        for (user, owner, expected) in
            [(0, 995, true), (0, 0, false), (995, 995, false), (10001, 0, false)]
        {
            assert_eq!(is_root_in_foreign_dir(user, owner), expected, "user {user}, owner {owner}");
        }
    }

    #[test]
    fn own_and_missing_directories_are_accepted() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        check_owner(dir.path()).expect("own directory");
        check_owner(&dir.path().join("not-there")).expect("missing directory");
    }
}
