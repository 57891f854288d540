//! The handle on one replica: start, propose, follow, stop. What is read of its jobs stands in `requests`.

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

/// One replica of the cluster. Clones are the same replica.
#[derive(Clone)]
pub struct Replica(Arc<Handle>);

/// What clones share. Only here is `inner` kept for as long as somebody has the replica: all others
/// let go of it when it stops.
struct Handle {
    inner: Arc<Inner>,
    tasks: Mutex<Option<Tasks>>,
}

/// Everything that runs, and what stops it.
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
    /// Opens the log, restores the state, listens to peers and takes part in elections.
    ///
    /// If the log is empty, the founders found the cluster. Returns before there is a leader.
    pub async fn start(config: Config, store: Store) -> Result<Self, Error> {
        Self::start_seen(config, store, None).await
    }

    /// The same, where somebody is to see each entry as it is applied.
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

    /// The replica's id.
    pub fn id(&self) -> WorkerId {
        self.0.inner.id
    }

    /// Has `command` carried out by the cluster, on whichever replica leads, and gives its answer
    /// once the entry is applied there *and* here: what this replica shows afterwards includes it.
    ///
    /// Waits for a leader for as long as [`crate::Timing::request`], if one was heard of lately. A command
    /// is proposed anew only where it is known not to be in the log, or where twice changes nothing.
    pub async fn propose(&self, command: Command) -> Result<Result<Reply, Refusal>, Error> {
        self.0.inner.propose(command, None).await
    }

    /// The same for a client: the audit log keeps who it was, and how it ended.
    pub async fn propose_for(
        &self,
        origin: &Origin,
        command: Command,
    ) -> Result<Result<Reply, Refusal>, Error> {
        self.0.inner.propose(command, Some(origin)).await
    }

    /// The time as this replica would stamp an entry now: the cluster's clock, but no instant before
    /// the last entry. For what has to be worked out before it is proposed, such as a cron's first tick.
    pub fn now(&self) -> Timestamp {
        let now = self.0.inner.clock.now().unwrap_or_else(|| self.0.inner.clock.wall());
        now.max(self.with_state(State::now))
    }

    /// Looks at the applied state of this replica, which may lag behind. Must not block.
    pub fn with_state<T>(&self, look: impl FnOnce(&State) -> T) -> T {
        look(&self.0.inner.applied.read().state)
    }

    /// Returns once this replica has applied all that was committed anywhere when it was called:
    /// what [`Self::with_state`] shows next is linearizable.
    pub async fn barrier(&self) -> Result<(), Error> {
        self.0.inner.barrier().await
    }

    /// What this replica applies from the entry of index `from` on, or from now on. The latest of what it
    /// has applied is kept in memory; it is the same on every replica.
    pub fn events(&self, from: Option<u64>) -> Events {
        let inner = &self.0.inner;
        Events::new(Arc::clone(&inner.applied.feed), from, inner.failure.stopping())
    }

    /// The cluster's id, as the configurations of its replicas have it, also of those that are to join;
    /// by which lineage a restored one is known they learn when they do.
    pub fn cluster(&self) -> [u8; 16] {
        self.0.inner.cluster_named
    }

    /// What this replica knows of its cluster.
    pub fn status(&self) -> ClusterStatus {
        members::status::of(&self.0.inner)
    }

    /// Has the status say these things too, in place of those that were said of this topic before:
    /// what is wrong with this process, and not with its disk or Raft. It is as ready as it was.
    pub fn notice(&self, topic: &'static str, notices: Vec<String>) {
        self.0.inner.health.notices.lock().insert(topic, notices);
    }

    /// For how long its disk has not taken what was written, if that is so long that it seems to hang.
    pub fn disk_hangs_for(&self) -> Option<Duration> {
        Some(self.0.inner.log.waits_for()).filter(|waits| *waits >= limits::DISK_SLOW)
    }

    /// What it has counted since its start, and what its log and its disk are like now.
    pub fn measures(&self) -> Measures {
        crate::measures::of(&self.0.inner)
    }

    /// Who has led when it last heard of it. Cheap enough to be asked for each request.
    pub fn leader(&self) -> Option<WorkerId> {
        self.0.inner.metrics().current_leader.and_then(WorkerId::new)
    }

    /// Whether it leads, as far as it knows.
    pub fn is_leader(&self) -> bool {
        self.0.inner.raft.is_leader()
    }

    /// Returns when the replica has failed by itself (disk, Raft, impossible state), with why.
    pub async fn failed(&self) -> Error {
        self.0.inner.failure.wait().await
    }

    /// Hands leadership over if it has it, stops taking part, and returns when all is on disk.
    /// When the last handle is dropped after that, the data directory is free.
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
    bound.listen().map_err(|error| Error::Failed(format!("the peer address: {error}")))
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
            failure.note(Error::Failed(format!("the peer service: {error}")));
        }
    });
    // Whoever waits for these is answered while Raft stops.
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
