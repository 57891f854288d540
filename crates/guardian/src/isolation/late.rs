//! A short-lived process that covers more paths in the mount namespace of a running job.
//!
//! The job's guardian must not do this, because a mount can wait for a disk. The worker cannot, because it has threads.

use std::collections::BTreeMap;
use std::io;
use std::process::ExitCode;

use nix::sched::{CloneFlags, setns};
use rustix::io::Errno;
use rustix::mount::{UnmountFlags, unmount};
use rustix::process::{chroot, fchdir};
use rustix::stdio::{stderr, stdin, stdout};

use super::covers::{cover, unless_missing};

/// The `argv[0]` with which the guardian executable is that process.
pub const COVER: &str = "run-guardian-cover";

/// Covers the paths that follow the label in its arguments, and unmounts those after an empty one. Its standard streams are
/// the job's user namespace, mount namespace and root directory. The exit code is the number of an error.
pub(crate) fn main() -> ExitCode {
    let number = |error: io::Error| u8::try_from(error.raw_os_error()?).ok();
    cover_all().map_or_else(|error| number(error).unwrap_or(1), |()| 0).into()
}

fn cover_all() -> io::Result<()> {
    // This fails if the job is in the worker's own user namespace.
    setns(stdin(), CloneFlags::CLONE_NEWUSER).ok();
    setns(stdout(), CloneFlags::CLONE_NEWNS)?;
    fchdir(stderr()).and_then(|()| chroot("."))?;
    let mut arguments = std::env::args_os().skip(2);
    let label = arguments.next().unwrap_or_default();
    let (label, mut outcome) = (label.to_string_lossy(), Ok(()));
    for path in arguments.by_ref().take_while(|path| !path.is_empty()) {
        outcome = unless_missing(cover(path.as_ref(), &label, &[], &BTreeMap::new())).and(outcome);
    }
    for path in arguments {
        let removed = unmount(path, UnmountFlags::DETACH | UnmountFlags::NOFOLLOW);
        // A user namespace cannot remove a mount that it has inherited, unless the host's removal has reached it.
        if removed != Err(Errno::INVAL) {
            outcome = unless_missing(removed.map_err(io::Error::from)).and(outcome);
        }
    }
    outcome
}
