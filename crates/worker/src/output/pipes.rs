//! The pipes that carry a run's output.

use std::io;
use std::os::fd::OwnedFd;
use std::sync::Arc;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::{Mode, fchmod};
use tokio::net::unix::pipe::Receiver;

/// The read ends of a run's output pipes. The jobs of a warm process share them.
#[derive(Debug, Clone)]
pub(crate) struct Pipes {
    pub(crate) out: Arc<Receiver>,
    /// `None` if stderr is merged into stdout.
    pub(crate) err: Option<Arc<Receiver>>,
}

impl Pipes {
    /// Creates the pipes, and also returns the write ends for stdout and stderr.
    pub(crate) fn new(merges_stderr: bool) -> io::Result<(Self, [OwnedFd; 2])> {
        let (out, to_out) = pipe()?;
        let (err, to_err) = if merges_stderr {
            (None, to_out.try_clone()?)
        } else {
            let (err, to_err) = pipe()?;
            (Some(err.into()), to_err)
        };
        Ok((Self::of(out.into(), err)?, [to_out.into(), to_err.into()]))
    }

    /// Must be called within a runtime.
    pub(crate) fn of(out: OwnedFd, err: Option<OwnedFd>) -> io::Result<Self> {
        let receiver = |end| Receiver::from_owned_fd(end).map(Arc::new);
        Ok(Self { out: receiver(out)?, err: err.map(receiver).transpose()? })
    }
}

/// Reads from a pipe that others may hold too. Cancel safe.
pub(crate) async fn read(pipe: &Receiver, buffer: &mut [u8]) -> io::Result<usize> {
    // A job that never stops printing must not occupy the thread.
    tokio::task::coop::consume_budget().await;
    loop {
        pipe.readable().await?;
        match pipe.try_read(buffer) {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
            outcome => return outcome,
        }
    }
}

/// Checks all pipes with one system call. Most short jobs print nothing.
pub(crate) fn are_empty<'a>(pipes: impl Iterator<Item = &'a Receiver>) -> bool {
    let mut all: Vec<_> = pipes.map(|pipe| PollFd::new(pipe, PollFlags::IN)).collect();
    poll(&mut all, Some(&Timespec::default())).is_ok()
        && all.iter().all(|pipe| !pipe.revents().contains(PollFlags::IN))
}

/// Creates a pipe that a job can open as `/dev/stdout`, whichever user it becomes. Other users cannot reach it, because
/// its only path is below the `/proc` directory of a process that has it open.
fn pipe() -> io::Result<(io::PipeReader, io::PipeWriter)> {
    let (reader, writer) = io::pipe()?;
    // Some sandboxes do not support this, and most jobs do not need it.
    fchmod(&writer, Mode::from_raw_mode(0o666)).ok();
    Ok((reader, writer))
}
