//! The systemd notification protocol, with a socket standing in for systemd.

use std::os::unix::net::UnixDatagram;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};

use crate::support::program::STINT;
use crate::support::{Cluster, Options, TIMEOUT};

/// The watchdog timeout.
const WATCHDOG: Duration = Duration::from_secs(1);

struct Systemd {
    socket: UnixDatagram,
    replica: Child,
}

impl Systemd {
    fn start(cluster: &Cluster) -> Self {
        let path = cluster.dir().join("notify");
        let socket = UnixDatagram::bind(&path).expect("bind failed");
        let replica = Command::new(STINT)
            .args(["serve", "--stop-on-stdin-eof", "--config"])
            .arg(&cluster.replicas[0].config)
            .env("NOTIFY_SOCKET", path)
            .env("WATCHDOG_USEC", WATCHDOG.as_micros().to_string())
            .stdin(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .expect("no replica");
        Self { socket, replica }
    }

    /// Returns the replica's next message, or `None` on timeout.
    fn receive(&self, timeout: Duration) -> Option<String> {
        self.socket.set_read_timeout(Some(timeout)).expect("setsockopt failed");
        let mut bytes = [0; 1_024];
        let length = self.socket.recv(&mut bytes).ok()?;
        Some(String::from_utf8_lossy(&bytes[..length]).into_owned())
    }

    /// Waits for a message that contains `expected`.
    fn wait_for_message(&self, expected: &str) -> String {
        let deadline = Instant::now() + TIMEOUT;
        while Instant::now() < deadline {
            if let Some(message) =
                self.receive(TIMEOUT).filter(|message| message.contains(expected))
            {
                return message;
            }
        }
        panic!("the replica did not send {expected}");
    }

    fn send_signal(&self, signal: Signal) {
        let pid = Pid::from_child(&self.replica);
        kill_process(pid, signal).expect("kill failed");
    }
}

impl Drop for Systemd {
    fn drop(&mut self) {
        self.send_signal(Signal::CONT);
        self.replica.kill().expect("kill failed");
        self.replica.wait().expect("wait failed");
    }
}

#[test]
fn systemd_gets_ready_watchdog_and_stopping() {
    let cluster = Cluster::prepare(&Options::one_replica());
    let systemd = Systemd::start(&cluster);
    systemd.wait_for_message("READY=1");
    let alive = systemd.wait_for_message("WATCHDOG=1");
    assert!(alive.contains(&format!("STATUS=replica {}", cluster.replicas[0].id)), "{alive}");
    let status = systemd.wait_for_message("STATUS=replica 000000000001: leader 000000000001");
    assert!(status.contains("applied "), "{status}");
    systemd.send_signal(Signal::TERM);
    systemd.wait_for_message("STOPPING=1");
}

#[cfg(all_tests)]
#[test]
fn watchdog_messages_stop_while_the_replica_hangs() {
    let cluster = Cluster::prepare(&Options::one_replica());
    let systemd = Systemd::start(&cluster);
    systemd.wait_for_message("WATCHDOG=1");
    systemd.send_signal(Signal::STOP);
    // Earlier messages are still in the socket. After them, nothing arrives.
    let silent = std::iter::repeat_with(|| systemd.receive(2 * WATCHDOG))
        .take(100)
        .any(|message| message.is_none());
    assert!(silent, "a paused process still sends messages");
    systemd.send_signal(Signal::CONT);
    systemd.wait_for_message("WATCHDOG=1");
}
