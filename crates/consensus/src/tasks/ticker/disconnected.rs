//! Tracks the timeouts of runs that outlive their worker's lease, and proposes their expiry.
//!
//! A run is disconnected only after its worker's lease has expired, and its guardian kills it at most one
//! `disconnect_timeout` after that. So any replica may count the timeout on its own monotonic clock from the
//! moment it first sees the run disconnected. Followers count too, so an election does not restart a wait of
//! days. A replica that restarts counts from zero, which errs on the safe side.

use std::collections::BTreeMap;
use std::time::Duration;

use stint_core::{Command, Disconnect, DisconnectedRun, State};
use tokio::time::Instant;

use crate::limits::{DISCONNECT_MARGIN_DIVISOR, DISCONNECTED_EXPIRIES_MAX};
use crate::requests::handle::Requests;

/// When this replica first saw each disconnected run.
#[derive(Debug, Default)]
pub(super) struct Timers {
    since: BTreeMap<DisconnectedRun, Instant>,
}

impl Timers {
    /// Starts timers for newly disconnected runs, and returns the runs that have timed out.
    ///
    /// `led_for` is how long this replica has been the leader. A worker gets one lease TTL to reach a new
    /// leader, because it may hold the exit status of a run that finished during the outage.
    pub(super) fn update(
        &mut self,
        state: &State,
        now: Instant,
        led_for: Duration,
    ) -> Vec<DisconnectedRun> {
        let before = std::mem::take(&mut self.since);
        let mut expired = Vec::new();
        for worker in state.workers() {
            for (run, timeout) in state.disconnected_runs(worker) {
                let since = before.get(&run).copied().unwrap_or(now);
                self.since.insert(run, since);
                let timeout = Duration::from_millis(timeout.as_ms());
                if since + timeout + timeout / DISCONNECT_MARGIN_DIVISOR <= now
                    && led_for >= Duration::from_millis(worker.ttl.as_ms())
                {
                    expired.push(run);
                }
            }
        }
        expired.truncate(DISCONNECTED_EXPIRIES_MAX);
        expired
    }
}

pub(super) async fn expire(requests: &Requests, run: DisconnectedRun) {
    tracing::warn!(job = %run.job, lease = %run.lease, "disconnect_timeout has passed");
    match requests.propose(Command::Disconnect(Disconnect::Expire(run)), None).await {
        Ok(Ok(_)) => {}
        Ok(Err(refusal)) => tracing::info!(%refusal, "the run is no longer disconnected"),
        Err(error) => tracing::warn!(%error, "cannot propose the expiry of a disconnected run"),
    }
}
