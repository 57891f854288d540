//! Keeps root from writing to another user's data directory, where it would create files that the replica
//! cannot open.

use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use anyhow::{Context as _, bail};

const ROOT: u32 = 0;

/// Fails if this process is root and `dir` belongs to another user. A missing directory is accepted.
pub(crate) fn may_write(dir: &Path) -> anyhow::Result<()> {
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
        may_write(dir.path()).expect("own directory");
        may_write(&dir.path().join("not-there")).expect("missing directory");
    }
}
