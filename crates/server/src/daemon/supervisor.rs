//! systemd integration: readiness, watchdog and stopping notifications. Without systemd these do nothing.

use std::convert::Infallible;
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
    if let Err(error) = sd_notify::notify(states) {
        tracing::warn!(%error, "sd_notify failed");
    }
}
