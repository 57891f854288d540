//! The reserve file, which preallocates disk space and releases it in steps when another program fills the
//! disk. Votes, lease renewals and accepted work can then still be written, and reads keep working.

use std::fs::{self, File};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use rustix::{
    fs::{FallocateFlags, fallocate},
    io::Errno,
};

use crate::Error;
use crate::directory::{free_bytes, io_error};
use crate::limits::{NEW_WORK_FREE_BYTES, RESERVE_FILE_BYTES, RESERVE_STEP_BYTES};

const NAME: &str = "reserve";

/// Returns the size of the reserve file, counting only blocks that are actually allocated.
pub(crate) fn bytes(dir: &Path) -> u64 {
    fs::metadata(dir.join(NAME)).map_or(0, |found| found.len().min(found.blocks() * 512))
}

/// Refills the reserve file if that leaves enough space for new work. Returns whether it changed.
pub(crate) fn refill(dir: &Path) -> Result<bool, Error> {
    let missing = RESERVE_FILE_BYTES.saturating_sub(bytes(dir));
    if missing == 0 || free_bytes(dir)? < 2 * NEW_WORK_FREE_BYTES + missing {
        return Ok(false);
    }
    let path = dir.join(NAME);
    let file = File::options().create(true).truncate(false).write(true).open(&path);
    let file = file.map_err(|error| io_error("create", &path, error))?;
    // Btrfs frees only whole extents, so each step gets its own.
    let step =
        |at| fallocate(&file, FallocateFlags::empty(), at * RESERVE_STEP_BYTES, RESERVE_STEP_BYTES);
    match (0..RESERVE_FILE_BYTES / RESERVE_STEP_BYTES).try_for_each(step) {
        Ok(()) => Ok(true),
        // Some file systems cannot preallocate, and give no guarantee before data is written.
        Err(Errno::OPNOTSUPP) => Ok(false),
        Err(error) => Err(io_error("preallocate the reserve", &path, error.into())),
    }
}

/// Allocates the reserve anew if there is space, because 0.3.0 allocated it in one piece.
pub(crate) fn renew(dir: &Path) -> Result<(), Error> {
    if free_bytes(dir)? >= 2 * NEW_WORK_FREE_BYTES + RESERVE_FILE_BYTES
        && fs::remove_file(dir.join(NAME)).is_ok()
    {
        refill(dir)?;
    }
    Ok(())
}

/// Releases one step of the reserve to the file system. Returns `false` if none is left.
pub(crate) fn release_step(dir: &Path) -> bool {
    let left = bytes(dir);
    let file = File::options().write(true).open(dir.join(NAME));
    let cut = |file: File| {
        let free = free_bytes(dir).ok();
        file.set_len(left.saturating_sub(RESERVE_STEP_BYTES))?;
        // Btrfs shows the space only after its next commit. A failure here is reported by the write that follows.
        if free_bytes(dir).ok() <= free {
            rustix::fs::syncfs(&file).ok();
        }
        Ok(())
    };
    left > 0 && file.and_then(cut).is_ok()
}

/// Releases reserve until one step is free, before a write that cannot retry on a full disk.
pub(crate) fn release_if_needed(dir: &Path) {
    while free_bytes(dir).is_ok_and(|free| free < RESERVE_STEP_BYTES) && release_step(dir) {}
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reserve_is_released_in_steps_and_refilled() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(bytes(dir.path()), 0);
        assert!(!release_step(dir.path()));
        for _ in 0..2 {
            assert!(refill(dir.path()).unwrap());
            assert!(!refill(dir.path()).unwrap());
            assert_eq!(bytes(dir.path()), RESERVE_FILE_BYTES);
            assert!(release_step(dir.path()));
            assert_eq!(bytes(dir.path()), RESERVE_FILE_BYTES - RESERVE_STEP_BYTES);
        }
        while release_step(dir.path()) {}
        assert_eq!(bytes(dir.path()), 0);
    }
}
