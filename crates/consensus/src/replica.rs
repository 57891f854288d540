//! The public handle of a replica: start, propose, subscribe and shut down. Job reads are in `requests`.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use openraft::Raft;
use parking_lot::Mutex;
use stint_core::{Command, Refusal, Reply, State, Timestamp, WorkerId};
use stint_proto::peer::v1::peer_server::PeerServer;
use stint_storage::Store;
use stint_tls::{BoundListener, Listener};
use tokio::sync::mpsc;
use tokio::task::{JoinHandle, JoinSet};

use crate::apply::events::Events;
use crate::apply::restored::restored;
use crate::apply::state_machine::StateMachine;
use crate::apply::witness::Witness;
use crate::clock::Clock;
use crate::codec::audited::Origin;
use crate::config::{Config, Keep};
use crate::error::Error;
use crate::failure::Failure;
use crate::inner::{Health, Inner, Queues};
use crate::measures::Measures;
use crate::members::disks;
use crate::members::others::Others;
use crate::members::returned::{self, Past};
use crate::members::status::ClusterStatus;
use crate::peer_service::PeerService;
use crate::peers::Peers;
use crate::peers::inbound;
use crate::raft::log_store::LogStore;
use crate::raft::network::Network;
use crate::{limits, members, raft, tasks};

/// A handle to one replica of the cluster. Clones refer to the same replica.
#[derive(Clone)]
pub struct Replica(Arc<Handle>);

/// The data that clones share. This is the only reference to `inner` that survives a shutdown.
struct Handle {
    inner: Arc<Inner>,
    tasks: Mutex<Option<Tasks>>,
}

/// The background tasks of a replica.
struct Tasks {
    running: JoinSet<()>,
    peer_service: JoinHandle<()>,
}

impl std::fmt::Debug for Replica {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Replica({})", self.0.inner.id)
    }
}

impl Replica {
    /// Opens the log, restores the state, starts the peer service and joins elections.
    ///
    /// An initial member with an empty log bootstraps the cluster. Returns without waiting for a leader.
    pub async fn start(config: Config, store: Store) -> Result<Self, Error> {
        Self::start_seen(config, store, None).await
    }

    /// Like [`Self::start`], with an observer for every applied entry.
    pub async fn start_seen(
        config: Config,
        store: Store,
        witness: Option<Arc<dyn Witness>>,
    ) -> Result<Self, Error> {
        let failed = |error: &dyn std::fmt::Display| Error::Failed(error.to_string());
        let failure = Failure::new(config.id);
        let lineage = store.lineage().map_err(|error| failed(&error))?;
        let cluster = Bytes::copy_from_slice(&lineage.unwrap_or(config.cluster));
        let log = LogStore::new(store.log.clone(), store.level().clone(), failure.clone());
        let store_log = store.log.clone();
        let store = Arc::new(store);
        let applied = restored(store, failure.clone(), witness).await?;
        let applied = Arc::new(applied);
        let network = config.peer_listener.network();
        let pace = config.timing.snapshot_bytes_per_second;
        let peers = Arc::new(Peers::new(config.peer_tls.clone(), network, pace));
        let patience = config.timing.election_max * limits::APPEND_ELECTIONS;
        let network = Network { cluster: cluster.clone(), peers: Arc::clone(&peers), patience };
        let raft = Raft::new(
            config.id.get(),
            Arc::new(raft::config(&config.timing, &config.keep)?),
            network,
            log.clone(),
            StateMachine(Arc::clone(&applied)),
        )
        .await
        .map_err(|error| failure.seen().unwrap_or_else(|| failed(&error)))?;
        let is_new = !raft.is_initialized().await.map_err(|error| failed(&error))?;
        let has_joined = disks::has_joined(&store_log)?;
        let founds = is_new && !has_joined;
        if founds && !config.founders.contains_key(&config.id) {
            return Err(raft::not_invited(config.id));
        }

        let (forwards, to_forward) = mpsc::channel(limits::FORWARD_QUEUE_MAX);
        let (barriers, to_answer) = mpsc::channel(limits::FORWARD_QUEUE_MAX);
        let founders = config.founders.keys().map(|id| id.get()).collect();
        let inner = Arc::new(Inner {
            id: config.id,
            cluster,
            cluster_named: config.cluster,
            timing: config.timing,
            clock: Clock::new(config.wall_clock),
            said: raft.metrics(),
            raft,
            log,
            applied,
            peers,
            others: Others::new(founders, disks::Disks::read(&store_log)?),
            past: Past::read(&store_log)?,
            awaits_level: founds.into(),
            leader_contact: raft::silence::LeaderContact::default(),
            queues: Queues { forwards, barriers },
            health: Health::new(config.memory),
            failure,
        });
        let listening = (listen(config.peer_listener)?, config.peer_tls);
        let mut running = spawn(&inner, listening, config.keep, to_forward, to_answer);
        let founders = founds.then_some(config.founders);
        running.running.spawn(returned::run(Arc::clone(&inner), founders));
        Ok(Self(Arc::new(Handle { inner, tasks: Mutex::new(Some(running)) })))
    }

    pub(crate) fn inner(&self) -> &Arc<Inner> {
        &self.0.inner
    }

    /// Returns the replica's ID.
    pub fn id(&self) -> WorkerId {
        self.0.inner.id
    }

    /// Proposes `command` through the leader. Returns its answer once the entry is applied on both the leader
    /// and this replica, so later local reads include it.
    ///
    /// Waits up to [`crate::Timing::request`] for a leader, if there was recent contact with one. A command
    /// is retried only if it is known not to be in the log, or is idempotent.
    pub async fn propose(&self, command: Command) -> Result<Result<Reply, Refusal>, Error> {
        self.0.inner.propose(command, None).await
    }

    /// Like [`Self::propose`], but records the client and the outcome in the audit log.
    pub async fn propose_for(
        &self,
        origin: &Origin,
        command: Command,
    ) -> Result<Result<Reply, Refusal>, Error> {
        self.0.inner.propose(command, Some(origin)).await
    }

    /// Returns the timestamp that a new entry would get: cluster time, but not before the last entry. Use it
    /// for values computed before proposing, such as a cron's first tick.
    pub fn now(&self) -> Timestamp {
        let now = self.0.inner.clock.now().unwrap_or_else(|| self.0.inner.clock.wall());
        now.max(self.with_state(State::now))
    }

    /// Calls a closure with the locally applied state, which may be stale. The closure must not block.
    pub fn with_state<T>(&self, look: impl FnOnce(&State) -> T) -> T {
        look(&self.0.inner.applied.read().state)
    }

    /// Waits until this replica has applied everything committed before the call. A following
    /// [`Self::with_state`] is then linearizable.
    pub async fn barrier(&self) -> Result<(), Error> {
        self.0.inner.barrier().await
    }

    /// Subscribes to applied events from index `from`, or from now. Recent events are kept in memory, and are
    /// identical on every replica.
    pub fn events(&self, from: Option<u64>) -> Events {
        let inner = &self.0.inner;
        Events::new(Arc::clone(&inner.applied.feed), from, inner.failure.stopping())
    }

    /// Returns the cluster ID that configurations use, including those of joining replicas. These learn a
    /// restored cluster's lineage when they join.
    pub fn cluster(&self) -> [u8; 16] {
        self.0.inner.cluster_named
    }

    /// Returns this replica's view of the cluster.
    pub fn status(&self) -> ClusterStatus {
        members::status::of(&self.0.inner)
    }

    /// Replaces the status warnings for `topic`. Use it for problems of this process other than its disk or
    /// Raft. It does not affect readiness.
    pub fn notice(&self, topic: &'static str, notices: Vec<String>) {
        self.0.inner.health.notices.lock().insert(topic, notices);
    }

    /// Returns the age of the oldest pending log write, if it is so old that the disk appears to hang.
    pub fn disk_hangs_for(&self) -> Option<Duration> {
        Some(self.0.inner.log.waits_for()).filter(|waits| *waits >= limits::DISK_SLOW)
    }

    /// Returns the current metrics.
    pub fn measures(&self) -> Measures {
        crate::measures::of(&self.0.inner)
    }

    /// Returns the last known leader. This is cheap enough to call for every request.
    pub fn leader(&self) -> Option<WorkerId> {
        self.0.inner.metrics().current_leader.and_then(WorkerId::new)
    }

    /// Returns whether this replica believes that it is the leader.
    pub fn is_leader(&self) -> bool {
        self.0.inner.raft.is_leader()
    }

    /// Waits for a fatal error, such as a disk failure, a Raft failure or a corrupt state.
    pub async fn failed(&self) -> Error {
        self.0.inner.failure.wait().await
    }

    /// Transfers leadership if necessary, stops the replica and flushes its data. The data directory is
    /// unlocked when the last handle is dropped afterwards.
    pub async fn shutdown(&self) -> Result<(), Error> {
        let tasks = self.0.tasks.lock().take();
        let Some(Tasks { mut running, mut peer_service }) = tasks else { return Ok(()) };
        self.0.inner.hand_over().await;
        self.0.inner.failure.stop();
        let stopped = self.0.inner.raft.shutdown().await;
        running.abort_all();
        while running.join_next().await.is_some() {}
        if tokio::time::timeout(limits::GOODBYE_TIMEOUT, &mut peer_service).await.is_err() {
            peer_service.abort();
        }
        self.0.inner.write_down_the_rest().await;
        Inner::wait_until_let_go(&self.0.inner).await;
        stopped.map_err(|error| Error::Failed(error.to_string()))
    }
}

fn listen(bound: BoundListener) -> Result<Listener, Error> {
    bound
        .listen()
        .map_err(|error| Error::Failed(format!("cannot listen on the peer address: {error}")))
}

fn spawn(
    inner: &Arc<Inner>,
    (listener, tls): (Listener, Option<stint_tls::Peers>),
    keep: Keep,
    to_forward: mpsc::Receiver<crate::requests::propose::Forward>,
    to_answer: mpsc::Receiver<crate::requests::read::Waiting>,
) -> Tasks {
    let (opened, incoming) = mpsc::channel(1);
    let incoming = tokio_stream::wrappers::ReceiverStream::new(incoming);
    let mut running = JoinSet::new();
    running.spawn(inbound::accept(listener, tls, opened));
    let service = PeerServer::new(PeerService(Arc::downgrade(inner)))
        .max_decoding_message_size(limits::MESSAGE_BYTES_MAX)
        .max_encoding_message_size(limits::MESSAGE_BYTES_MAX);
    let (failure, stop) = (inner.failure.clone(), inner.failure.stopped());
    let peer_service = tokio::spawn(async move {
        let server = tonic::transport::Server::builder()
            .http2_keepalive_interval(Some(limits::CALLER_PING_INTERVAL))
            .http2_keepalive_timeout(Some(limits::CALLER_PING_INTERVAL))
            .initial_stream_window_size(4 * 1024 * 1024)
            .initial_connection_window_size(8 * 1024 * 1024)
            .add_service(service)
            .serve_with_incoming_shutdown(incoming, stop);
        if let Err(error) = server.await {
            failure.note(Error::Failed(format!("the peer service failed: {error}")));
        }
    });
    // These two keep running during shutdown, so that pending callers get an answer while Raft stops.
    running.spawn(Arc::clone(inner).forward(to_forward));
    running.spawn(Arc::clone(inner).answer_barriers(to_answer));
    let tasks: [BoxFuture<'static, ()>; 11] = [
        Box::pin(members::run(Arc::clone(inner))),
        Box::pin(members::ask::run(Arc::clone(inner))),
        Box::pin(members::condition::run(Arc::clone(inner))),
        Box::pin(members::level::run(Arc::clone(inner))),
        Box::pin(raft::pulse::run(Arc::clone(inner))),
        Box::pin(raft::watch(Arc::clone(inner))),
        Box::pin(tasks::ticker::run(Arc::clone(inner))),
        Box::pin(tasks::upkeep::run(Arc::clone(inner), keep)),
        Box::pin(tasks::tidy::run(Arc::clone(inner))),
        Box::pin(tasks::refill::run(Arc::clone(inner))),
        Box::pin(tasks::sweep::run(Arc::clone(inner))),
    ];
    for task in tasks {
        let stopped = inner.failure.stopped();
        running.spawn(async move {
            tokio::select! {
                biased;
                () = stopped => {}
                () = task => {}
            }
        });
    }
    Tasks { running, peer_service }
}
