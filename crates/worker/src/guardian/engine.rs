//! The little that a guardian asks of a container engine, without a runtime or a library: in HTTP/1.0 an
//! answer is what comes until the connection ends.

use std::io::{self, Read as _, Write as _};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};

use crate::limits::{ENGINE_LOOK_BYTES_MAX, ENGINE_LOOK_MAX};

/// The container of one run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Named {
    /// Where its engine listens.
    pub(crate) socket: PathBuf,
    /// Made of job and lease, so that nothing has to be looked up.
    pub(crate) name: String,
}

impl Named {
    /// Kills and removes it. After that nobody can start it, not even a worker that wakes up late.
    pub(crate) fn remove(&self) -> io::Result<()> {
        let Self { socket, name } = self;
        // Podman gives what it removes time to end.
        ask(socket, &format!("POST /containers/{name}/kill"))?;
        match ask(socket, &format!("DELETE /containers/{name}?force=1&v=1"))? {
            (200..300 | 404, _) => Ok(()),
            (status, text) => Err(io::Error::other(format!("status {status}: {text}"))),
        }
    }
}

/// Sends a method and a path, and gives status and body of the answer.
pub(crate) fn ask(socket: &Path, request: &str) -> io::Result<(u16, String)> {
    let mut stream = UnixStream::connect(socket)?;
    stream.set_read_timeout(Some(ENGINE_LOOK_MAX))?;
    let head = format!("{request} HTTP/1.0\r\nHost: engine\r\nContent-Length: 0\r\n\r\n");
    stream.write_all(head.as_bytes())?;
    let mut answer = Vec::new();
    stream.take(ENGINE_LOOK_BYTES_MAX).read_to_end(&mut answer)?;
    let answer = String::from_utf8_lossy(&answer);
    let read = answer.split_once("\r\n\r\n").and_then(|(head, body)| {
        Some((head.split(' ').nth(1)?.parse().ok()?, body.trim().to_owned()))
    });
    read.ok_or_else(|| io::Error::other("its answer is not HTTP"))
}
