//! Reads the open files and TCP sockets of a local process from `/proc`.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::{fs, io};

/// A TCP socket.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Socket {
    pub local: SocketAddr,
    /// `None` for a listener.
    pub remote: Option<SocketAddr>,
}

/// Returns the paths of a process's open files.
pub fn open_files(pid: i32) -> io::Result<Vec<PathBuf>> {
    let entries = fs::read_dir(format!("/proc/{pid}/fd"))?.flatten();
    Ok(entries.filter_map(|entry| fs::read_link(entry.path()).ok()).collect())
}

/// Returns the TCP sockets that a process has open.
pub fn of_process(pid: i32) -> io::Result<Vec<Socket>> {
    let files = open_files(pid)?;
    let inodes =
        files.iter().filter_map(|it| it.to_str()?.strip_prefix("socket:[")?.strip_suffix(']'));
    let inodes: BTreeSet<_> = inodes.collect();
    let table = fs::read_to_string(format!("/proc/{pid}/net/tcp"))?
        + &fs::read_to_string(format!("/proc/{pid}/net/tcp6")).unwrap_or_default();
    let sockets = table.lines().filter_map(|line| {
        let mut fields = line.split_ascii_whitespace();
        let (local, remote) = (fields.nth(1)?, fields.next()?);
        inodes.get(fields.nth(6)?)?;
        Some(Socket { local: parse(local)?, remote: parse(remote).filter(|it| it.port() != 0) })
    });
    Ok(sockets.collect())
}

/// Parses an address that the kernel prints as native 32-bit words in hexadecimal.
fn parse(text: &str) -> Option<SocketAddr> {
    let (words, port) = text.split_once(':')?;
    let mut bytes = Vec::new();
    for at in (0..words.len()).step_by(8) {
        bytes.extend(u32::from_str_radix(words.get(at..at + 8)?, 16).ok()?.to_ne_bytes());
    }
    let ip = match <[u8; 4]>::try_from(bytes) {
        Ok(v4) => IpAddr::from(v4),
        Err(bytes) => IpAddr::from(<[u8; 16]>::try_from(bytes).ok()?).to_canonical(),
    };
    Some(SocketAddr::new(ip, u16::from_str_radix(port, 16).ok()?))
}
