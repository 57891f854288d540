//! Closes the descriptors that the worker inherited from whatever started it, so that no job gets them.
//!
//! The worker opens its own with `O_CLOEXEC`. It leaves the inherited ones open, since one may be a lock that
//! `flock` holds for it.

use std::os::fd::{AsRawFd as _, OwnedFd, RawFd};
use std::{fs, io};

/// Closes every descriptor except the standard streams and `control`. Must run before the guardian opens others.
pub(super) fn close_all_except(control: &OwnedFd) -> io::Result<()> {
    let mut open = Vec::new();
    for entry in fs::read_dir("/proc/self/fd")? {
        open.extend(entry?.file_name().to_str().and_then(|name| name.parse::<RawFd>().ok()));
    }
    for number in open.into_iter().filter(|&number| number > 2 && number != control.as_raw_fd()) {
        // This fails for the descriptor of the listing itself, which is closed by now.
        nix::unistd::close(number).ok();
    }
    Ok(())
}
