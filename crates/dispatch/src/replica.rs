//! The replica's side: one task follows the log for all attached workers, including the local one.

mod admission;
mod authorization;
mod compaction;
pub(crate) mod enrollment;
mod local;
mod offers;
mod queries;
mod races;
mod renewals;
mod service;
mod sessions;
mod worker_stream;

use std::sync::Arc;

use parking_lot::Mutex;
use stint_consensus::{EntryEvents, Events, Replica};
use stint_core::{Command, Refusal, Reply, WorkerId};
use stint_worker_api::{Error, Link, Update, Want};
use tokio::sync::{Notify, Semaphore, mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout};
use tonic::service::Routes;

use crate::limits::{MAINTENANCE_INTERVAL, OUTPUT_BYTES_MAX, STANDING_CLAIM_TIME, UPDATES_MAX};
use crate::proofs::SecretFiles;

use admission::Refusals;
use offers::SessionId;
use renewals::Renewals;
use sessions::Sessions;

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
    sessions: Mutex<Sessions>,
    /// Notified when a worker asks for an offer or detaches.
    changed: Notify,
    renewals: Renewals,
    refusals: Mutex<Refusals>,
    refused_invitations: enrollment::RefusedInvitations,
    public_url: Mutex<Option<String>>,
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
            sessions: Mutex::default(),
            changed: Notify::new(),
            renewals: Renewals::start(replica.clone(), &mut tasks),
            refusals: Mutex::default(),
            refused_invitations: enrollment::RefusedInvitations::default(),
            public_url: Mutex::default(),
            output: Arc::new(Semaphore::new(OUTPUT_BYTES_MAX)),
            addresses: watch::Sender::default(),
            replica,
        });
        tasks.spawn(Arc::clone(&hub).follow(events));
        Self { hub, _tasks: Arc::new(tasks) }
    }

    /// Sets the URL that remote workers link to in notifications.
    pub fn set_public_url(&self, url: &str) {
        *self.hub.public_url.lock() = Some(url.to_owned());
    }

    /// Returns the link for the replica's own worker.
    pub fn link(&self) -> Link {
        let (session, updates) = self.open_session(self.hub.replica.id());
        Link { cluster: Arc::new(local::Local::new(session)), updates }
    }

    /// Returns the gRPC service for remote workers, to be served on the client port.
    pub fn service(&self) -> Routes {
        self.service_with(SecretFiles::default())
    }

    /// Returns [`Self::service`] for a replica that has shared secrets.
    pub fn service_with(&self, secrets: SecretFiles) -> Routes {
        service::routes(self.clone(), secrets)
    }

    fn open_session(&self, worker: WorkerId) -> (SessionHandle, mpsc::Receiver<Update>) {
        let (updates_tx, updates) = mpsc::channel(UPDATES_MAX);
        let id = self.hub.sessions.lock().attach(&self.hub.replica, worker, updates_tx);
        (SessionHandle { dispatcher: self.clone(), id }, updates)
    }
}

impl Hub {
    async fn follow(self: Arc<Self>, mut events: Events) {
        let _closing = Closing(&self);
        let mut maintain_at = Instant::now();
        let mut received = Ok(Vec::new());
        loop {
            let now = Instant::now();
            if maintain_at <= now {
                self.maintain(now);
                maintain_at = now + MAINTENANCE_INTERVAL;
            }
            let expires_at = match received {
                Ok(entries) => self.dispatch(Some(entries.as_slice()), now),
                Err(stint_consensus::Error::Compacted { .. }) => self.dispatch(None, now),
                Err(_) => return,
            };
            received = tokio::select! {
                biased;
                received = events.next() => received,
                () = self.changed.notified() => Ok(Vec::new()),
                () = sleep_until(expires_at.map_or(maintain_at, |at| at.min(maintain_at))) => Ok(Vec::new()),
            };
        }
    }

    /// Sends updates for new events, or resynchronizes all workers if events were missed, then makes offers.
    /// Returns when the first offer expires.
    fn dispatch(&self, entries: Option<&[EntryEvents]>, now: Instant) -> Option<Instant> {
        let (time, is_leader) = (self.replica.now(), self.replica.is_leader());
        let mut sessions = self.sessions.lock();
        self.replica.with_state(|state| {
            match entries {
                Some(all) => {
                    for event in all.iter().flat_map(|entry| entry.events.iter()) {
                        sessions.handle_event(state, time, event);
                    }
                }
                None => sessions.fall_behind(),
            }
            if is_leader {
                sessions.reset_races();
            }
            sessions.catch_up(state, time);
            sessions.offer(state, now)
        })
    }

    /// Returns whether this session would get the offer for a new job of `action`.
    fn is_next(&self, session: SessionId, action: &str) -> bool {
        let sessions = self.sessions.lock();
        // If other jobs of the action wait, something holds them back.
        self.replica.with_state(|state| {
            state.due_count_of(action) == 0 && sessions.first_for(state, action) == Some(session)
        })
    }

    fn maintain(&self, now: Instant) {
        self.refusals.lock().publish(&self.replica, now);
        if self.addresses.receiver_count() > 0 {
            self.refresh_addresses();
        }
    }

    fn refresh_addresses(&self) {
        let new = queries::addresses(&self.replica);
        self.addresses.send_if_modified(|known| std::mem::replace(known, new) != *known);
    }
}

/// Closes all sessions when the task ends, even by a panic, so that no worker keeps renewing leases without
/// getting updates.
struct Closing<'a>(&'a Hub);

impl Drop for Closing<'_> {
    fn drop(&mut self) {
        self.0.sessions.lock().close();
    }
}

/// A worker's attachment to a replica, which ends on drop.
struct SessionHandle {
    dispatcher: Dispatcher,
    id: SessionId,
}

impl SessionHandle {
    fn hub(&self) -> &Arc<Hub> {
        &self.dispatcher.hub
    }

    fn want(&self, want: Want) {
        self.hub().sessions.lock().want(self.id, want);
        self.hub().changed.notify_one();
    }

    /// Leaves a claim with this replica, until the worker gets an offer or the claim is too old.
    fn stand(
        &self,
        claim: Command,
    ) -> impl Future<Output = Result<Result<Reply, Refusal>, Error>> + use<> {
        let (hub, worker) = (Arc::clone(self.hub()), self.id.worker);
        let (weak, id) = (Arc::downgrade(&hub), self.id);
        let is_next = move |action: &str| weak.upgrade().is_some_and(|hub| hub.is_next(id, action));
        let offered = hub.sessions.lock().stand(self.id);
        hub.changed.notify_one();
        async move {
            let is_useful = hub.replica.is_leader() && matches!(claim, Command::Claim { .. });
            let ended = async { drop(timeout(STANDING_CLAIM_TIME, offered).await) };
            let answer = if is_useful {
                hub.replica
                    .propose_standing(worker, &claim, is_next, ended)
                    .await
                    .map_err(failed)?
            } else {
                None
            };
            Ok(answer.unwrap_or(Ok(Reply::Ok)))
        }
    }
}

impl Drop for SessionHandle {
    fn drop(&mut self) {
        self.hub().sessions.lock().detach(self.id);
        self.hub().changed.notify_one();
    }
}

/// Converts a replica error for a worker.
#[expect(clippy::needless_pass_by_value, reason = "used with map_err")]
fn failed(error: stint_consensus::Error) -> Error {
    if matches!(error, stint_consensus::Error::ShuttingDown) {
        Error::ReplicaStopped
    } else if let stint_consensus::Error::DiskFull(detail) = &error {
        Error::DiskFull(detail.clone())
    } else if let stint_consensus::Error::SecretUnreadable(reason) = &error {
        Error::Refused(reason.clone())
    } else {
        Error::Unavailable(error.to_string())
    }
}
