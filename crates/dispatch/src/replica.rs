//! A replica's end: one task follows the log for all workers that are attached to it, its own among them.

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

/// Serves the workers of one replica. It works for as long as it, a link or a service of it is kept.
#[derive(Clone)]
pub struct Dispatcher {
    hub: Arc<Hub>,
    _tasks: Arc<JoinSet<()>>,
}

/// What its tasks and all its workers share.
struct Hub {
    replica: Replica,
    /// Locked before the state is.
    seats: Mutex<Seats>,
    /// A worker wants something, or is gone.
    stirred: Notify,
    renewals: Renewals,
    refusals: Mutex<Refusals>,
    /// Bytes of machines' output on their way into the log.
    output: Arc<Semaphore>,
    /// Where clients reach the replicas.
    addresses: watch::Sender<Vec<String>>,
}

impl Dispatcher {
    /// Must be called within a runtime.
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

    /// The link of the replica's own worker.
    pub fn link(&self) -> Link {
        let (seat, news) = self.seat(self.hub.replica.id());
        Link { cluster: Arc::new(local::Local(seat)), news }
    }

    /// What machines call, to be served on the client port.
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
            // Told before the first offer of that level: a worker's labels have to be known by then.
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

    /// Tells what has happened, or all anew if that is not known, and makes offers. Returns when the first of
    /// those lapses.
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

/// However the task ends, a panic included: no worker goes on renewing leases of which it hears nothing.
struct Closing<'a>(&'a Hub);

impl Drop for Closing<'_> {
    fn drop(&mut self) {
        self.0.seats.lock().close();
    }
}

/// One worker's place at a replica, until it is dropped.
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

/// A replica's error as its workers take it.
#[expect(clippy::needless_pass_by_value, reason = "it is for map_err")]
fn failed(error: stint_consensus::Error) -> Error {
    if matches!(error, stint_consensus::Error::ShuttingDown) {
        Error::ReplicaStopped
    } else if let stint_consensus::Error::DiskFull(detail) = &error {
        Error::disk_full(detail)
    } else {
        Error::Unavailable(error.to_string())
    }
}
