//! The first part of a planned stop: the worker claims nothing, and lets its jobs finish without a signal.
//!
//! A job that gets SIGTERM runs again, even if it then exits with 0, because that may only mean a clean abort.

use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use super::Agent;

/// A request to let the jobs finish. The agent drops it when that wait has ended.
pub(crate) type FinishRequest = oneshot::Sender<()>;

/// The wait for running jobs before a shutdown.
#[derive(Debug)]
pub(super) struct Finishing {
    sender: mpsc::Sender<FinishRequest>,
    pub(super) requests: mpsc::Receiver<FinishRequest>,
    unanswered: Vec<FinishRequest>,
    began_at: Option<Instant>,
}

impl Finishing {
    pub(super) fn new() -> Self {
        let (sender, requests) = mpsc::channel(1);
        Self { sender, requests, unanswered: Vec::new(), began_at: None }
    }
}

impl Agent {
    pub(crate) fn finish_requests(&self) -> mpsc::Sender<FinishRequest> {
        self.finishing.sender.clone()
    }

    /// Returns whether any part of a stop has begun.
    pub(super) fn is_leaving(&self) -> bool {
        self.finishing.began_at.is_some() || self.stopping.is_some()
    }

    pub(super) fn begin_finishing(&mut self, request: FinishRequest) {
        self.finishing.unanswered.push(request);
        if self.finishing.began_at.is_none() {
            self.finishing.began_at = Some(Instant::now());
            tracing::info!(
                runs = self.inventory.running().count(),
                finish_limit = ?self.config.finish_limit,
                "the worker takes no new jobs, and waits for its running jobs"
            );
        }
    }

    /// Ends the wait once the cluster has the results of all claimed jobs, or at the limit.
    pub(super) fn end_finishing(&mut self, now: Instant) {
        // Without a lease, as when the whole cluster stops, no result can be reported and no job can arrive.
        let is_settled =
            self.phase.epoch().is_none() || self.inventory.is_reported() && !self.expects_jobs();
        let has_finished = self.inventory.is_idle() && is_settled;
        if has_finished || self.finishing_due().is_some_and(|at| at <= now) {
            self.finishing.unanswered.clear();
        }
    }

    pub(super) fn finishing_due(&self) -> Option<Instant> {
        if self.finishing.unanswered.is_empty() {
            return None;
        }
        self.finishing.began_at?.checked_add(self.config.finish_limit)
    }
}
