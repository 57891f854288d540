//! Verifies that the process of `--kill` is a replica of the cluster under test.

use std::net::SocketAddr;
use std::path::Path;

use anyhow::Context as _;
use rustix::process::{Pid, Signal, kill_process};
use stint_client::{Address, v0};
use stint_console::sockets::{self, Socket};
use stint_server::setup::init::stored_identity;

/// A local replica that a benchmark may kill.
pub(crate) struct Victim {
    pub(crate) replica: String,
    pid: i32,
}

impl Victim {
    /// Finds the member whose data directory and port the process holds. The ID alone is not enough, because two
    /// clusters can use the same one.
    pub(crate) fn identify(pid: i32, members: &[v0::Member]) -> anyhow::Result<Self> {
        let unreadable = || format!("cannot inspect process {pid}, so it was not killed");
        let files = sockets::open_files(pid).with_context(unreadable)?;
        let sockets = sockets::of_process(pid).with_context(unreadable)?;
        let id = files.iter().filter(|file| file.ends_with("LOCK")).find_map(|lock| {
            let dir = format!("/proc/{pid}/root{}", lock.parent()?.display());
            let identity = stored_identity(Path::new(&dir)).ok()??;
            Some(format!("{:012x}", identity.replica))
        });
        let member = members.iter().find(|member| {
            Some(&member.id) == id.as_ref()
                && [&member.client_address, &member.peer_address]
                    .iter()
                    .any(|address| sockets.iter().any(|socket| listens_at(socket, address)))
        });
        let member = member.with_context(|| {
            format!("process {pid} is not a replica of this cluster, so it was not killed")
        })?;
        Ok(Self { replica: member.id.clone(), pid })
    }

    pub(crate) fn kill(&self) -> anyhow::Result<()> {
        let pid = Pid::from_raw(self.pid).context("invalid process ID")?;
        kill_process(pid, Signal::KILL).with_context(|| format!("cannot kill process {}", self.pid))
    }
}

fn listens_at(socket: &Socket, address: &str) -> bool {
    let is_elsewhere = address.parse().is_ok_and(|address: SocketAddr| address != socket.local);
    socket.remote.is_none()
        && Address::parse(address).is_some_and(|address| address.port == socket.local.port())
        && (socket.local.ip().is_unspecified() || !is_elsewhere)
}
