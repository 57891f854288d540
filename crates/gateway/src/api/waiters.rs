//! Wakes the requests that wait for a job to finish.
//!
//! One task reads the replica's events and looks up each finished job in one map, so an event costs the same however
//! many requests wait for other jobs. A signal carries no job: the request reads the job itself, when its client is
//! ready for it. A slow client therefore holds no results in memory.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use stint_consensus::{EntryEvents, Error, Replica};
use stint_core::{Event, JobId};
use tokio::sync::{mpsc, watch};

use crate::stopping::stopped;

/// One id of one request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Ticket {
    pub(super) request: u64,
    /// The id's position in the request, or the number of a wait in `StreamWaits`.
    pub(super) position: u64,
}

/// The channel on which a request receives the positions of the jobs that it should read again.
pub(super) type Signal = mpsc::UnboundedSender<u64>;

/// The registry of awaited jobs. Each registration fires once, which bounds the channels.
#[derive(Debug, Default)]
pub(super) struct Waiters {
    by_job: Mutex<BTreeMap<(JobId, Ticket), Signal>>,
    requests: AtomicU64,
}

impl Waiters {
    /// Returns a number that no other request has.
    pub(super) fn new_request(&self) -> u64 {
        self.requests.fetch_add(1, Ordering::Relaxed)
    }

    /// Asks for a signal when the job may have finished. The caller must read the job afterwards.
    pub(super) fn register(&self, job: JobId, ticket: Ticket, signal: Signal) {
        self.by_job.lock().insert((job, ticket), signal);
    }

    pub(super) fn unregister(&self, job: JobId, ticket: Ticket) {
        self.by_job.lock().remove(&(job, ticket));
    }

    /// Sends signals until the replica or the gateway stops.
    pub(super) async fn run(&self, replica: &Replica, mut stopping: watch::Receiver<bool>) {
        let mut events = replica.events(None);
        // A request may have registered before the subscription.
        self.wake_all();
        loop {
            let entries = tokio::select! {
                () = stopped(&mut stopping) => return,
                entries = events.next() => entries,
            };
            match entries {
                Ok(entries) => self.wake_finished(&entries),
                Err(Error::Compacted { .. }) => self.wake_all(),
                Err(_) => return,
            }
        }
    }

    fn wake_finished(&self, entries: &[EntryEvents]) {
        let first = Ticket { request: 0, position: 0 };
        let mut by_job = self.by_job.lock();
        for event in entries.iter().flat_map(|entry| entry.events.iter()) {
            let Event::Ended(job) = event else { continue };
            while let Some((&(id, ticket), signal)) = by_job.range((job.id, first)..).next()
                && id == job.id
            {
                // The request may just have ended.
                let _sent = signal.send(ticket.position);
                by_job.remove(&(id, ticket));
            }
        }
    }

    /// Makes every request read its jobs again, because events were missed.
    fn wake_all(&self) {
        let all = std::mem::take(&mut *self.by_job.lock());
        for ((_, ticket), signal) in all {
            let _sent = signal.send(ticket.position);
        }
    }
}
