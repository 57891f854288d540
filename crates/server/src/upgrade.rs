//! `stint upgrade`: a running replica or worker replaces its program in place, and its jobs keep running.
//!
//! The request goes through an abstract Unix socket, because a signal has no response, and would kill an
//! older release that does not handle it. The process tests the new program (`check`), saves its runs
//! (`listener`), and executes the new program, which responds to the request (`switch`). The request cannot
//! choose the program: it is always the file at the path that the process was started from.

use std::io;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::fs::MetadataExt as _;
use std::os::unix::net::SocketAddr;

use anyhow::{Context as _, bail};
use serde::{Deserialize, Serialize};
use stint_program::runtime::block_on;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::UnixStream;
use tokio::time::timeout;

use crate::limits::UPGRADE_RESPONSE_TIMEOUT;

mod check;
mod listener;
mod switch;

pub(crate) use check::{ImmutableSettings, accept, check_floor, check_isolation};
pub(crate) use listener::UpgradeListener;
pub use switch::program;
pub(crate) use switch::{InheritedState, NextStep, Requester};

/// The request that `stint upgrade` sends. The protocol has no other.
const REQUEST: &[u8; 8] = b"upgrade\n";

/// One JSON line of the response. The two ends are different builds, so the format must stay compatible.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Response {
    Waiting(String),
    Done(String),
    Failed(String),
}

/// Upgrades a process, and returns its report. `on_wait` receives the reason for each delay.
pub fn request(pid: u32, on_wait: fn(&str)) -> anyhow::Result<String> {
    block_on(exchange(pid, on_wait))?
}

async fn exchange(pid: u32, on_wait: fn(&str)) -> anyhow::Result<String> {
    let mut stream = connect(pid)?;
    // Ignore write errors: a process that rejects the caller sends its reason and closes the connection.
    stream.write_all(REQUEST).await.ok();
    let mut lines = BufReader::new(stream).lines();
    loop {
        let Ok(line) = timeout(UPGRADE_RESPONSE_TIMEOUT, lines.next_line()).await else {
            bail!("process {pid} has not answered for {UPGRADE_RESPONSE_TIMEOUT:?}; see its log");
        };
        let Ok(Some(line)) = line else {
            bail!("process {pid} closed the connection before the upgrade finished; see its log");
        };
        match serde_json::from_str(&line).with_context(|| format!("invalid answer {line:?}"))? {
            Response::Waiting(reason) => on_wait(&reason),
            Response::Failed(reason) => bail!("process {pid}: {reason}"),
            Response::Done(text) => return Ok(text),
        }
    }
}

fn connect(pid: u32) -> anyhow::Result<UnixStream> {
    let Ok(stream) = std::os::unix::net::UnixStream::connect_addr(&address(pid)?) else {
        bail!(
            "process {pid} does not accept upgrades: it is not a running `stint serve` or `stint \
             worker run`, is still starting, or is from a release without `stint upgrade`, which \
             needs a restart"
        );
    };
    stream.set_nonblocking(true)?;
    let stream = UnixStream::from_std(stream)?;
    // Verify the peer's PID, because any user can bind an abstract socket address.
    if stream.peer_cred()?.pid() != i32::try_from(pid).ok() {
        bail!("another process holds the upgrade socket of process {pid}; restart it instead");
    }
    Ok(stream)
}

/// Returns a process's socket address. It includes the PID namespace, because containers can share a network
/// namespace and have equal process IDs.
fn address(pid: u32) -> io::Result<SocketAddr> {
    let namespace = std::fs::metadata("/proc/self/ns/pid")?.ino();
    SocketAddr::from_abstract_name(format!("stint-upgrade-{namespace}-{pid}"))
}

impl Response {
    async fn send(&self, stream: &mut UnixStream) -> io::Result<()> {
        let line = format!("{}\n", serde_json::to_string(self)?);
        stream.write_all(line.as_bytes()).await
    }
}
