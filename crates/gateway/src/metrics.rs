//! This replica's Prometheus metrics.
//!
//! Counters can be summed across replicas, because exactly one replica counts each log event: a replica
//! counts the runs of its own worker, and the leader counts runs on remote workers and everything else.
//! Gauges of cluster state are the same on all replicas. Every label set is bounded.

mod health;
mod jobs;
mod page;
mod process;
mod rates;
mod recent;
mod requests;
mod samples;
mod scrape;
mod workers;

use std::sync::Arc;

use parking_lot::Mutex;
use stint_consensus::{Error, Replica};
use stint_core::{State, TeamName, Timestamp, WorkerId};
use tokio::sync::watch;
use tokio::time::MissedTickBehavior;

use crate::admission::Connections;
use crate::limits;
use crate::stopping::stopped;
pub(crate) use health::labels;
pub(crate) use page::{CONTENT_TYPE, Labels};
pub(crate) use rates::Throughput;
pub(crate) use requests::{Code, Route};
pub(crate) use samples::Sample;
pub(crate) use scrape::Gauges;

use jobs::Jobs;
use rates::Rates;
use requests::Requests;
use samples::Samples;

/// The metrics of one replica.
pub(crate) struct Metrics {
    replica: Replica,
    pub(crate) requests: Requests,
    pub(crate) connections: Arc<Connections>,
    pub(crate) rates: Mutex<Rates>,
    /// Locked only by the event task and by scrapes.
    jobs: Mutex<Jobs>,
    samples: Mutex<Samples>,
}

impl Metrics {
    pub(crate) fn new(replica: Replica, connections: Arc<Connections>) -> Self {
        Self {
            replica,
            requests: Requests::default(),
            connections,
            rates: Mutex::default(),
            jobs: Mutex::default(),
            samples: Mutex::default(),
        }
    }

    /// Counts log events until the gateway stops. Call it once.
    pub(crate) async fn run(&self, mut stopping: watch::Receiver<bool>) {
        let own_id = self.replica.id();
        let mut events = self.replica.events(None).with_output();
        let mut steps = tokio::time::interval(limits::SAMPLE_INTERVAL);
        steps.set_missed_tick_behavior(MissedTickBehavior::Skip);
        loop {
            let entries = tokio::select! {
                () = stopped(&mut stopping) => return,
                _ = steps.tick() => {
                    let (now, mut samples) = (self.replica.now(), self.samples.lock());
                    self.replica.with_state(|state| samples.close(now, state));
                    self.rates.lock().trim(now);
                    continue;
                }
                entries = events.next() => entries,
            };
            match entries {
                Ok(entries) => {
                    for entry in &entries {
                        let mut rates = self.rates.lock();
                        entry.events.iter().for_each(|event| rates.record(entry.at, event));
                    }
                    let is_leader = self.replica.is_leader();
                    let (mut jobs, mut samples) = (self.jobs.lock(), self.samples.lock());
                    self.replica.with_state(|state| {
                        let counts =
                            |worker| worker == own_id || is_leader && is_machine(state, worker);
                        for event in entries.iter().flat_map(|entry| entry.events.iter()) {
                            jobs.record(state, event, counts, is_leader);
                            samples.record(state, event);
                        }
                    });
                }
                Err(Error::Compacted { .. }) => self.jobs.lock().missed += 1,
                Err(Error::ShuttingDown) => return,
                Err(error) => {
                    return tracing::debug!(%error, "job metrics stopped: event stream failed");
                }
            }
        }
    }

    /// Returns the samples that ended after `since`, oldest first. They cover these teams, or the whole cluster.
    pub(crate) fn samples_since(
        &self,
        since: Option<Timestamp>,
        teams: Option<&[&TeamName]>,
    ) -> Vec<Sample> {
        self.samples.lock().since(since, teams)
    }
}

/// Returns whether a worker is remote. An unknown one is too, because a revoked worker is removed
/// together with its last runs.
fn is_machine(state: &State, id: WorkerId) -> bool {
    state.worker(id).is_none_or(|one| one.remote.is_some())
}
