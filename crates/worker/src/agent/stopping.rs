//! Graceful shutdown and draining.
//!
//! At shutdown the worker stops claiming, stops its runs and leaves the cluster. A draining worker stays
//! registered, and its runs may finish unless the drain has a deadline.

use stint_core::Command;
use stint_failpoint::failpoint;
use stint_worker_api::Error;
use tokio::time::Instant;

use crate::limits::{DRAIN_GRACE, LEAVE_TIMEOUT};

use super::Agent;
use super::phase::Phase;
use super::proposals::Proposal;

/// A shutdown in progress.
#[derive(Debug)]
pub(super) struct Stopping {
    /// The deadline for killing the remaining runs and flushing their output. After that they are abandoned.
    runs_end_by: Instant,
    /// The deadline for leaving the cluster. It is set when the last run ends or is abandoned, so a process
    /// that is stuck on a dead disk cannot block the shutdown.
    deadline: Option<Instant>,
    has_left: bool,
}

impl Stopping {
    pub(super) fn is_finished(&self, now: Instant) -> bool {
        self.has_left || self.deadline.is_some_and(|at| at <= now)
    }
}

impl Agent {
    /// Stops the remaining runs once the drain deadline has passed.
    pub(super) fn end_drain(&mut self, now: Instant) {
        if self.drain_deadline.is_none_or(|at| at > now) {
            return;
        }
        self.drain_deadline = None;
        self.is_drain_overdue = true;
        self.series.end_all(now);
        let runs = self.inventory.running().count();
        tracing::info!(runs, "the drain deadline has passed; stopping the remaining runs");
        let kill_at = now + self.config.drain_limit;
        self.inventory.order_all(|orders| {
            orders.end_by.get_or_insert(kill_at);
        });
    }

    pub(super) fn begin_shutdown(&mut self) {
        let runs = self.inventory.running().count();
        tracing::info!(runs, "the worker is shutting down");
        self.retire_processes(|_| true);
        let kill_at = Instant::now() + self.config.drain_limit;
        self.inventory.order_all(|orders| orders.end_by = Some(kill_at));
        self.stopping =
            Some(Stopping { runs_end_by: kill_at + DRAIN_GRACE, deadline: None, has_left: false });
    }

    /// Leaves the cluster once all runs have finished and are reported.
    pub(super) fn leave(&mut self, now: Instant) {
        let is_idle = self.inventory.is_idle();
        let has_retired = self.context.retiring.is_empty() && self.runs.is_empty();
        let may_propose = !self.in_flight.is_epoch_change && self.paused_until.is_none();
        let is_settled = self.inventory.is_reported()
            && self.runs_to_sweep.is_empty()
            && !self.in_flight.claim.is_sent();
        let Some(stopping) = &mut self.stopping else { return };
        if !is_idle {
            if stopping.runs_end_by <= now {
                stopping.deadline.get_or_insert(now + LEAVE_TIMEOUT);
                self.inventory.order_all(|orders| orders.is_lost = true);
            }
            return;
        }
        if !has_retired && now < stopping.runs_end_by && stopping.deadline.is_none() {
            return;
        }
        stopping.deadline.get_or_insert(now + LEAVE_TIMEOUT);
        match self.phase {
            Phase::Unregistered => stopping.has_left |= !self.in_flight.is_epoch_change,
            Phase::Registered(epoch) | Phase::Active(epoch) if may_propose && is_settled => {
                self.in_flight.is_epoch_change = true;
                let injected = failpoint!("worker::farewell::leave");
                self.propose(injected, Proposal::Leave, Command::Leave { worker: self.me, epoch });
            }
            // Leftovers of an earlier epoch must be killed first.
            Phase::CleaningUp
            | Phase::Registered(_)
            | Phase::Active(_)
            | Phase::Disconnected(_) => {}
        }
    }

    /// Leaves the cluster after a revocation. All runs are dead, so their jobs need not wait for the lease to
    /// expire.
    pub(super) async fn leave_if_revoked(&mut self) {
        let is_revoked =
            self.fatal_error == Some(Error::Revoked) && self.phase == Phase::Unregistered;
        if let Some(epoch) = self.last_epoch.filter(|_| is_revoked) {
            let leaving = self.context.cluster.propose(Command::Leave { worker: self.me, epoch });
            drop(tokio::time::timeout(LEAVE_TIMEOUT, leaving).await);
        }
    }

    /// Handles the cluster's confirmation that the worker has left.
    pub(super) fn on_left(&mut self) {
        self.context.lease.end();
        if let Some(stopping) = &mut self.stopping {
            stopping.has_left = true;
        }
    }

    pub(super) fn shutdown_due(&self) -> Option<Instant> {
        let stopping = self.stopping.as_ref()?;
        stopping.deadline.or(Some(stopping.runs_end_by))
    }
}
