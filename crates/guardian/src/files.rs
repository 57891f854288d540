//! Sets up the guardian's file descriptors.

use std::os::fd::{AsRawFd as _, OwnedFd, RawFd};
use std::{fs, io};

use rustix::fs::{Mode, OFlags};

/// Closes every descriptor except the standard streams and `control`. Must run before the guardian opens others.
///
/// The worker opens its own with `O_CLOEXEC`. It leaves inherited ones open, since one may be a lock that `flock`
/// holds for it, but no job may get them.
pub(crate) fn close_all_except(control: &OwnedFd) -> io::Result<()> {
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

/// Takes the control socket from standard input, and redirects the standard streams to `/dev/null`.
pub(crate) fn control() -> io::Result<OwnedFd> {
    let control = rustix::io::fcntl_dupfd_cloexec(rustix::stdio::stdin(), 3)?;
    rustix::net::sockopt::socket_type(&control)?;
    redirect_stdio_to_null()?;
    Ok(control)
}

/// Redirects the standard streams to `/dev/null`.
pub(crate) fn redirect_stdio_to_null() -> io::Result<()> {
    let null = rustix::fs::open("/dev/null", OFlags::RDWR, Mode::empty())?;
    rustix::stdio::dup2_stdin(&null)?;
    rustix::stdio::dup2_stdout(&null)?;
    Ok(rustix::stdio::dup2_stderr(&null)?)
}
