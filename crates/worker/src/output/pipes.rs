//! The pipes that carry a run's output.

use std::io;
use std::os::fd::OwnedFd;

/// The read ends of a run's output pipes.
#[derive(Debug)]
pub(crate) struct Pipes {
    pub(crate) out: OwnedFd,
    /// `None` if stderr is merged into stdout.
    pub(crate) err: Option<OwnedFd>,
}

impl Pipes {
    /// Creates the pipes, and also returns the write ends for stdout and stderr.
    pub(crate) fn new(merges_stderr: bool) -> io::Result<(Self, [OwnedFd; 2])> {
        let (out, to_out) = io::pipe()?;
        let (err, to_err) = if merges_stderr {
            (None, to_out.try_clone()?)
        } else {
            let (err, to_err) = io::pipe()?;
            (Some(err.into()), to_err)
        };
        Ok((Self { out: out.into(), err }, [to_out.into(), to_err.into()]))
    }

    pub(crate) fn try_clone(&self) -> io::Result<Self> {
        let err = self.err.as_ref().map(OwnedFd::try_clone).transpose()?;
        Ok(Self { out: self.out.try_clone()?, err })
    }
}
