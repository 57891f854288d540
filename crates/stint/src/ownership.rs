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
    if is_spoiled(rustix::process::geteuid().as_raw(), owner) {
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
const fn is_spoiled(us: u32, owner: u32) -> bool {
    us == ROOT && owner != ROOT
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn root_keeps_its_hands_off_what_is_another_users() {
        for (us, owner, expected) in
            [(0, 995, true), (0, 0, false), (995, 995, false), (10001, 0, false)]
        {
            assert_eq!(is_spoiled(us, owner), expected, "user {us}, owner {owner}");
        }
    }

    #[test]
    fn own_directories_and_those_that_are_not_there_are_fit_for_use() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        may_write(dir.path()).expect("own directory");
        may_write(&dir.path().join("not-there")).expect("missing directory");
    }
}
