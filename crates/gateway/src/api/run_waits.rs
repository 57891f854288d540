//! Reports to the log which jobs wait for others through their run tokens, so that those can start in their place.
//!
//! A run waits while it has an open request for the end or the output of a job, or keeps polling one. One task reports
//! all waits of this replica together, and only those that a queued job holds up.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use parking_lot::Mutex;
use stint_consensus::Replica;
use stint_core::limits::LOANS_PER_ENTRY_MAX;
use stint_core::{Command, JobId, LeaseId, Parent, RunWait};
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

use super::Caller;
use crate::limits::{POLL_GAP_MAX, POLLED_JOBS_MAX, POLLS_OF_WAIT, RUN_WAIT_INTERVAL};
use crate::stopping::stopped;

type Run = (JobId, LeaseId);

#[derive(Debug, Default)]
pub(super) struct RunWaits {
    registry: Mutex<Registry>,
    wake: Notify,
}

#[derive(Debug, Default)]
struct Registry {
    by_run: BTreeMap<Run, BTreeMap<JobId, Interest>>,
    /// The runs whose waits have changed since the last report.
    changed: BTreeSet<Run>,
}

/// The requests of one run for one job.
#[derive(Debug, Default)]
struct Interest {
    open: usize,
    polls: u32,
    polled_at: Option<Instant>,
}

/// An open wait, which ends when it is dropped.
#[derive(Debug)]
pub(super) struct OpenWait {
    waits: Arc<RunWaits>,
    run: Run,
    job: JobId,
}

impl RunWaits {
    /// Registers a request that stays open until a job has finished, if a run has made it.
    pub(super) fn open(self: &Arc<Self>, caller: &Caller, job: JobId) -> Option<OpenWait> {
        let run = caller.parent().filter(|run| run.job != job).map(|run| (run.job, run.lease))?;
        self.change(run, |all| all.entry(job).or_default().open += 1);
        Some(OpenWait { waits: Arc::clone(self), run, job })
    }

    /// Counts a read of an unfinished job. A run that polls its own job waits for its children.
    pub(super) fn count_poll(&self, caller: &Caller, job: JobId) {
        let Some(run) = caller.parent() else { return };
        self.change((run.job, run.lease), |all| {
            if all.len() < POLLED_JOBS_MAX || all.contains_key(&job) {
                let interest = all.entry(job).or_default();
                interest.polls = interest.polls.saturating_add(1);
                interest.polled_at = Some(Instant::now());
            }
        });
    }

    fn change(&self, run: Run, change: impl FnOnce(&mut BTreeMap<JobId, Interest>)) {
        let mut registry = self.registry.lock();
        change(registry.by_run.entry(run).or_default());
        registry.changed.insert(run);
        self.wake.notify_one();
    }

    /// Reports new waits at once and all others periodically, until the gateway stops.
    pub(super) async fn run(&self, replica: &Replica, mut stopping: watch::Receiver<bool>) {
        let report = async {
            let mut round_at = Instant::now();
            loop {
                if self.registry.lock().by_run.is_empty() {
                    self.wake.notified().await;
                    round_at = Instant::now() + RUN_WAIT_INTERVAL;
                } else {
                    let _woken = tokio::time::timeout_at(round_at, self.wake.notified()).await;
                }
                let is_round = round_at <= Instant::now();
                if is_round {
                    round_at = Instant::now() + RUN_WAIT_INTERVAL;
                }
                for waits in self.unreported(replica, is_round).chunks(LOANS_PER_ENTRY_MAX) {
                    if let Err(error) = replica.propose(Command::ReportWaits(waits.to_vec())).await
                    {
                        tracing::debug!(%error, "cannot report waiting jobs; the next round retries");
                    }
                }
            }
        };
        tokio::select! {
            () = stopped(&mut stopping) => {}
            () = report => {}
        }
    }

    fn unreported(&self, replica: &Replica, is_round: bool) -> Vec<RunWait> {
        let (mut registry, now) = (self.registry.lock(), Instant::now());
        let is_within = |it: &Interest, time| it.polled_at.is_some_and(|at| now < at + time);
        let mut runs = std::mem::take(&mut registry.changed);
        if is_round {
            registry.by_run.retain(|_, all| {
                all.retain(|_, it| it.open > 0 || is_within(it, POLL_GAP_MAX));
                !all.is_empty()
            });
            runs.extend(registry.by_run.keys());
        }
        let is_waiting = |it: &Interest| {
            it.open > 0 || it.polls >= POLLS_OF_WAIT && is_within(it, 2 * RUN_WAIT_INTERVAL)
        };
        let report = |(job, lease): Run| {
            let all = registry.by_run.get(&(job, lease))?.iter();
            let ids = all.filter(|(_, it)| is_waiting(it)).map(|(id, _)| *id);
            let (run, time) = (Parent { job, lease }, replica.now());
            replica.with_state(|state| state.wait_to_report(run, ids, time, !is_round))
        };
        runs.into_iter().filter_map(report).collect()
    }
}

impl Drop for OpenWait {
    fn drop(&mut self) {
        self.waits.change(self.run, |all| all.entry(self.job).or_default().open -= 1);
    }
}
