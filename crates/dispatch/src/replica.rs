//! The replica's side: one task follows the log for all attached workers, including the local one.

mod admission;
mod compaction;
mod downgrade;
mod line;
mod local;
mod questions;
mod races;
mod renewals;
mod rights;
mod seats;
mod service;
mod session;

use std::sync::Arc;

use parking_lot::Mutex;
use stint_consensus::{Events, Happening, Replica};
use stint_core::{Level, State, WorkerId};
use stint_work::{Error, Link, News, Want};
use tokio::sync::{Notify, Semaphore, mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};
use tonic::service::Routes;

use crate::limits::{LEVEL_PAUSE, NEWS_MAX, OUTPUT_BYTES_MAX, UPKEEP_PAUSE};

use admission::Refusals;
use line::SeatId;
use renewals::Renewals;
use seats::Seats;

/// Serves the workers of one replica. It runs until it and all its links and services are dropped.
#[derive(Clone)]
pub struct Dispatcher {
    hub: Arc<Hub>,
    _tasks: Arc<JoinSet<()>>,
}

/// The state shared by the dispatcher's tasks and sessions.
struct Hub {
    replica: Replica,
    /// Lock this before the replica's state.
    seats: Mutex<Seats>,
    /// Notified when a worker asks for an offer or detaches.
    stirred: Notify,
    renewals: Renewals,
    refusals: Mutex<Refusals>,
    /// Limits the bytes of remote workers' output in flight to the log.
    output: Arc<Semaphore>,
    /// The client addresses of the replicas.
    addresses: watch::Sender<Vec<String>>,
}

impl Dispatcher {
    /// Starts the dispatcher. Must be called within a Tokio runtime.
    pub fn start(replica: Replica) -> Self {
        let mut tasks = JoinSet::new();
        let events = replica.events(None);
        let hub = Arc::new(Hub {
            seats: Mutex::default(),
            stirred: Notify::new(),
            renewals: Renewals::start(replica.clone(), &mut tasks),
            refusals: Mutex::default(),
            output: Arc::new(Semaphore::new(OUTPUT_BYTES_MAX)),
            addresses: watch::Sender::default(),
            replica,
        });
        tasks.spawn(Arc::clone(&hub).follow(events));
        Self { hub, _tasks: Arc::new(tasks) }
    }

    /// Returns the link for the replica's own worker.
    pub fn link(&self) -> Link {
        let (seat, news) = self.seat(self.hub.replica.id());
        Link { cluster: Arc::new(local::Local(seat)), news }
    }

    /// Returns the gRPC service for remote workers, to be served on the client port.
    pub fn service(&self) -> Routes {
        service::routes(self.clone())
    }

    fn seat(&self, worker: WorkerId) -> (Seat, mpsc::Receiver<News>) {
        let (tell, news) = mpsc::channel(NEWS_MAX);
        let id = self.hub.seats.lock().attach(&self.hub.replica, worker, tell);
        (Seat { dispatcher: self.clone(), id }, news)
    }
}

impl Hub {
    async fn follow(self: Arc<Self>, mut events: Events) {
        let _closing = Closing(&self);
        let (mut upkeep_at, mut known_level) = (Instant::now(), Level::FIRST);
        let mut happened = Ok(Vec::new());
        loop {
            let now = Instant::now();
            // Announce the level before its first offer, because a worker's labels must be registered by
            // then.
            let level = self.replica.with_state(State::level);
            if level > known_level && level >= Level::FIFTH {
                known_level = level;
                self.seats.lock().tell_all(&News::Upgraded);
            }
            if upkeep_at <= now {
                self.keep_up(now);
                upkeep_at = now + UPKEEP_PAUSE;
            }
            let lapse_at = match happened {
                Ok(happenings) => self.dispatch(Some(happenings.as_slice()), now),
                Err(stint_consensus::Error::Compacted { .. }) => self.dispatch(None, now),
                Err(_) => return,
            };
            let look_at = if known_level >= Level::SIXTH { upkeep_at } else { now + LEVEL_PAUSE };
            happened = tokio::select! {
                biased;
                happened = events.next() => happened,
                () = self.stirred.notified() => Ok(Vec::new()),
                () = sleep_until(lapse_at.map_or(look_at, |at| at.min(look_at))) => Ok(Vec::new()),
            };
        }
    }

    /// Sends updates for new events, or resynchronizes all workers if events were missed, then makes offers.
    /// Returns when the first offer expires.
    fn dispatch(&self, happenings: Option<&[Happening]>, now: Instant) -> Option<Instant> {
        let (time, is_leader) = (self.replica.now(), self.replica.is_leader());
        let mut seats = self.seats.lock();
        self.replica.with_state(|state| {
            match happenings {
                Some(all) => {
                    for event in all.iter().flat_map(|happening| happening.events.iter()) {
                        seats.hear(state, time, event);
                    }
                }
                None => seats.fall_behind(),
            }
            if is_leader {
                seats.go_first();
            }
            seats.catch_up(state, time);
            seats.offer(state, now)
        })
    }

    fn keep_up(&self, now: Instant) {
        self.refusals.lock().show(&self.replica, now);
        if self.addresses.receiver_count() > 0 {
            self.look_at_members();
        }
    }

    fn look_at_members(&self) {
        let new = questions::addresses(&self.replica);
        self.addresses.send_if_modified(|known| std::mem::replace(known, new) != *known);
    }
}

/// Closes all sessions when the task ends, even by a panic, so that no worker keeps renewing leases without
/// getting updates.
struct Closing<'a>(&'a Hub);

impl Drop for Closing<'_> {
    fn drop(&mut self) {
        self.0.seats.lock().close();
    }
}

/// A worker's attachment to a replica, which ends on drop.
struct Seat {
    dispatcher: Dispatcher,
    id: SeatId,
}

impl Seat {
    fn hub(&self) -> &Arc<Hub> {
        &self.dispatcher.hub
    }

    fn want(&self, want: Want) {
        self.hub().seats.lock().want(self.id, want);
        self.hub().stirred.notify_one();
    }
}

impl Drop for Seat {
    fn drop(&mut self) {
        self.hub().seats.lock().detach(self.id);
        self.hub().stirred.notify_one();
    }
}

/// Converts a replica error for a worker.
#[expect(clippy::needless_pass_by_value, reason = "used with map_err")]
fn failed(error: stint_consensus::Error) -> Error {
    if matches!(error, stint_consensus::Error::ShuttingDown) {
        Error::ReplicaStopped
    } else if let stint_consensus::Error::DiskFull(detail) = &error {
        Error::disk_full(detail)
    } else {
        Error::Unavailable(error.to_string())
    }
}
