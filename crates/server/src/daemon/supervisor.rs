//! systemd integration: readiness, watchdog and stopping notifications. Without systemd these do nothing.

use std::convert::Infallible;
use std::ffi::OsStr;
use std::io;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::time::Duration;

use sd_notify::NotifyState;
use stint_consensus::Replica;

/// Keepalives per watchdog period, so that one late keepalive does not cause a restart.
const KEEPALIVES_PER_PERIOD: u32 = 3;

/// Reports that the listeners are open.
pub(crate) fn ready() {
    notify(&[NotifyState::Ready]);
}

/// Reports why a replica is not a member yet. That completes the start, because the other hosts may be started only after it.
pub(crate) fn waiting(reason: &str) {
    notify(&[NotifyState::Ready, NotifyState::Status(&format!("waiting: {reason}"))]);
}

/// Restarts the watchdog's timer.
pub(crate) fn send_keepalive() {
    notify(&[NotifyState::Watchdog]);
}

/// Reports that a shutdown has begun, which may take a while.
pub(crate) fn stopping() {
    notify(&[NotifyState::Stopping]);
}

/// Asks for this much time to stop, in case the unit's `TimeoutStopSec` is shorter.
pub(crate) fn extend_timeout(time: Duration) {
    // The library's own variant ends at 71 minutes.
    notify(&[NotifyState::Custom(&format!("EXTEND_TIMEOUT_USEC={}", time.as_micros()))]);
}

/// Sends keepalives as long as the runtime is responsive and the state can be read. systemd restarts a
/// replica that hangs.
pub(crate) async fn keep_replica_alive(replica: Replica) -> Infallible {
    let mut keepalives = keepalives().await;
    loop {
        keepalives.tick().await;
        let probed = replica.clone();
        // Use a blocking thread, so that waiting for the state lock does not stall the runtime.
        let probe = tokio::task::spawn_blocking(move || {
            probed.with_state(stint_core::State::now);
            probed.status()
        });
        match probe.await {
            Ok(status) => {
                let leader =
                    status.leader.map_or("no leader".to_owned(), |id| format!("leader {id}"));
                let text = format!(
                    "replica {}: {leader}, term {}, applied {}",
                    status.id, status.term, status.applied_index
                );
                notify(&[NotifyState::Watchdog, NotifyState::Status(&text)]);
            }
            Err(error) => tracing::error!(%error, "watchdog failed to read the replica's state"),
        }
    }
}

/// Sends keepalives as long as the runtime is responsive. An unreachable cluster is no reason to restart a
/// worker.
pub(crate) async fn keep_alive() -> Infallible {
    let mut keepalives = keepalives().await;
    loop {
        keepalives.tick().await;
        send_keepalive();
    }
}

/// Returns the keepalive timer. Never returns if the watchdog is disabled.
async fn keepalives() -> tokio::time::Interval {
    let Some(watchdog) = sd_notify::watchdog_enabled().filter(|time| *time > Duration::ZERO) else {
        return std::future::pending().await;
    };
    let mut keepalives = tokio::time::interval(watchdog / KEEPALIVES_PER_PERIOD);
    keepalives.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    keepalives
}

fn notify(states: &[NotifyState<'_>]) {
    if let Some(socket) = std::env::var_os("NOTIFY_SOCKET")
        && let Err(error) = send(&socket, states)
    {
        tracing::warn!(%error, "sd_notify failed");
    }
}

/// Sends the states to a path, or to an abstract socket after `@`, which the library does not support.
fn send(socket: &OsStr, states: &[NotifyState<'_>]) -> io::Result<usize> {
    let address = match socket.as_encoded_bytes().strip_prefix(b"@") {
        Some(name) => SocketAddr::from_abstract_name(name),
        None => SocketAddr::from_pathname(socket),
    };
    let lines: Vec<_> = states.iter().map(|state| state.to_string() + "\n").collect();
    UnixDatagram::unbound()?.send_to_addr(lines.concat().as_bytes(), &address?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_abstract_socket_is_notified() {
        let name = format!("stint-notify-{}", std::process::id());
        let socket =
            UnixDatagram::bind_addr(&SocketAddr::from_abstract_name(&name).unwrap()).unwrap();
        send(format!("@{name}").as_ref(), &[NotifyState::Ready]).unwrap();
        let mut received = [0; 8];
        socket.recv(&mut received).unwrap();
        assert_eq!(&received, b"READY=1\n");
    }
}
