//! A minimal blocking client for the container engine. It uses HTTP/1.0, where a response ends with the
//! connection, so the guardian needs no runtime or HTTP library.

use std::io::{self, Read as _, Write as _};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::limits::{ENGINE_QUICK_BYTES_MAX, ENGINE_QUICK_TIMEOUT};

/// The container of one run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ContainerRef {
    /// The engine's socket.
    pub socket: PathBuf,
    /// Derived from the job and lease IDs, so that no lookup is needed.
    pub name: String,
}

impl ContainerRef {
    /// Kills and removes the container. After that, not even a worker that wakes up late can start it.
    pub fn remove(&self) -> io::Result<()> {
        let Self { socket, name } = self;
        // Kill first, because Podman's removal has a grace period.
        send_request(socket, &format!("POST /containers/{name}/kill"))?;
        match send_request(socket, &format!("DELETE /containers/{name}?force=1&v=1"))? {
            (200..300 | 404, _) => Ok(()),
            (status, text) => Err(io::Error::other(format!("status {status}: {text}"))),
        }
    }
}

/// Sends a request, given as method and path, and returns the response's status and body.
pub fn send_request(socket: &Path, request: &str) -> io::Result<(u16, String)> {
    send_within(socket, request, ENGINE_QUICK_TIMEOUT)
}

fn send_within(socket: &Path, request: &str, timeout: Duration) -> io::Result<(u16, String)> {
    let mut stream = UnixStream::connect(socket)?;
    stream.set_read_timeout(Some(timeout))?;
    let head = format!("{request} HTTP/1.0\r\nHost: engine\r\nContent-Length: 0\r\n\r\n");
    stream.write_all(head.as_bytes())?;
    let mut response = Vec::new();
    let received = stream.take(ENGINE_QUICK_BYTES_MAX).read_to_end(&mut response);
    received.map_err(|error| name_timeout(error, timeout))?;
    let response = String::from_utf8_lossy(&response);
    let read = response.split_once("\r\n\r\n").and_then(|(head, body)| {
        Some((head.split(' ').nth(1)?.parse().ok()?, body.trim().to_owned()))
    });
    read.ok_or_else(|| io::Error::other("the response is not HTTP"))
}

/// Replaces the "Resource temporarily unavailable" with which a socket reports a read timeout.
fn name_timeout(error: io::Error, timeout: Duration) -> io::Error {
    if error.kind() != io::ErrorKind::WouldBlock {
        return error;
    }
    let seconds = timeout.as_secs();
    io::Error::new(io::ErrorKind::TimedOut, format!("no response within {seconds} s"))
}

#[cfg(test)]
mod tests {
    use std::os::unix::net::UnixListener;

    use super::*;

    #[test]
    fn a_silent_engine_is_reported_as_a_timeout() {
        let dir = tempfile::tempdir().unwrap();
        let socket = dir.path().join("engine.sock");
        let _silent = UnixListener::bind(&socket).unwrap();

        let error = send_within(&socket, "GET /_ping", Duration::from_secs(1)).unwrap_err();

        assert_eq!(error.to_string(), "no response within 1 s");
    }
}
