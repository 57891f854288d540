//! The public handle of a replica: start, propose, subscribe and shut down. Its submodules add the reads.
//!
//! The body of an `async fn` is compiled in every crate that awaits it, with that crate's optimization level. So the
//! methods that reach Raft or the peers return boxed futures, and are compiled once, here.

pub(crate) mod audit;
mod calls;
pub(crate) mod compaction;
pub(crate) mod count;
mod job_status;
mod jobs;
mod level;
mod past_ticks;
mod quotas;
mod readiness;
mod revisions;
mod run_stats;
pub(crate) mod runs;
mod secrets;
pub(crate) mod stats;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{BoxFuture, LocalBoxFuture};
use openraft::Raft;
use parking_lot::Mutex;
use stint_codec::Origin;
use stint_core::{Command, Level, Refusal, Reply, State, TimeReset, Timestamp, WorkerId};
use stint_proto::peer::v1::peer_server::PeerServer;
use stint_storage::{Counter, Store};
use stint_tls::Managed;
use tokio::sync::{mpsc, watch};
use tokio::task::{JoinHandle, JoinSet};

use crate::apply::events::Events;
use crate::apply::observer::ApplyObserver;
use crate::apply::restored::restored;
use crate::apply::state_machine::StateMachine;
use crate::blocking::blocking;
use crate::clock::Clock;
use crate::config::{Addresses, Config, LogRetention, Member};
use crate::error::Error;
use crate::failure::Failure;
use crate::formation::transport::PeerList;
use crate::members::disks;
use crate::members::group::Group;
use crate::members::rollback;
use crate::members::status::ClusterStatus;
use crate::memory::MemoryUsage;
use crate::peer_service::PeerService;
use crate::peers::door::Door;
use crate::peers::table::PeerTable;
use crate::peers::warning::WarningKind;
use crate::peers::{Peers, inbound};
use crate::raft::leader_contact::LeaderContact;
use crate::raft::leader_streams::LeaderStreams;
use crate::raft::log_store::LogStore;
use crate::raft::network::Network;
use crate::raft::node::Node;
use crate::replica::stats::RaftStats;
use crate::requests::backup::Backup;
use crate::requests::handle::Requests;
use crate::secret_keys::SecretKeys;
use crate::{limits, members, raft, tasks};

/// A handle to one replica of the cluster. Clones refer to the same replica.
#[derive(Clone, derive_more::Debug)]
#[debug("Replica({})", self.id())]
pub struct Replica(Arc<Handle>);

/// The data that clones share. This is the only reference to `group` that survives a shutdown.
struct Handle {
    group: Arc<Group>,
    tasks: Mutex<Option<Tasks>>,
    retention: LogRetention,
}

/// The background tasks of a replica.
struct Tasks {
    running: JoinSet<()>,
    peer_service: JoinHandle<()>,
}

impl Replica {
    /// Opens the log, restores the state, starts the peer service and joins elections.
    ///
    /// An initial member with an empty log bootstraps the cluster. Returns without waiting for a leader.
    pub async fn start(config: Config, store: Store) -> Result<Self, Error> {
        Self::start_with_observer(config, store, None).await
    }

    /// Like [`Self::start`], with an observer for every applied entry.
    pub fn start_with_observer(
        config: Config,
        store: Store,
        observer: Option<Arc<dyn ApplyObserver>>,
    ) -> BoxFuture<'static, Result<Self, Error>> {
        Box::pin(Self::open(config, store, observer, None))
    }

    /// Like [`Self::start`], for a replica that announces its addresses and follows those of its peers.
    pub fn start_at(
        config: Config,
        store: Store,
        addresses: Addresses,
    ) -> BoxFuture<'static, Result<Self, Error>> {
        Box::pin(Self::open(config, store, None, Some(addresses)))
    }

    async fn open(
        config: Config,
        store: Store,
        observer: Option<Arc<dyn ApplyObserver>>,
        addresses: Option<Addresses>,
    ) -> Result<Self, Error> {
        let failure = Failure::new(config.id);
        let lineage = store.lineage().map_err(Error::failed)?;
        let cluster = Bytes::copy_from_slice(&lineage.unwrap_or(config.cluster));
        // This version stores output and history as only the releases from the floor on can read them.
        store.level().raise(Level::FLOOR.get()).map_err(Error::failed)?;
        let log = LogStore::open(&store, failure.clone())?;
        let (store_log, store) = (store.log.clone(), Arc::new(store));
        let applied = restored(store, failure.clone(), config.memory.clone(), observer).await?;
        let applied = Arc::new(applied);
        let rate = config.timing.snapshot_bytes_per_second;
        let peers = Peers::new(config.peer_tls.clone(), config.peer_listener.network(), rate);
        let peers = Arc::new(peers.with_leader_lease(config.timing.election_max));
        let network = Network {
            cluster: cluster.clone(),
            peers: Arc::clone(&peers),
            timing: config.timing,
            failure: failure.clone(),
        };
        let raft = Raft::new(
            config.id.get(),
            Arc::new(raft::config(&config.timing, &config.retention)?),
            network,
            log.clone(),
            StateMachine(Arc::clone(&applied)),
        )
        .await
        .map_err(|error| failure.current_error().unwrap_or_else(|| Error::failed(error)))?;
        let is_new = !raft.is_initialized().await.map_err(Error::failed)?;
        let has_joined = disks::has_joined(&store_log)?;
        let (bootstraps, inviters) = (is_new && !has_joined, disks::inviters(&store_log)?);
        if bootstraps && !config.initial_members.contains_key(&config.id) {
            return Err(raft::not_invited(config.id));
        }

        let initial_members = config.initial_members.keys().map(|id| id.get()).collect();
        let node = Arc::new(Node {
            id: config.id,
            cluster,
            timing: config.timing,
            clock: Clock::new(config.wall_clock),
            raft_metrics: raft.metrics(),
            role: watch::Sender::default(),
            raft,
            log,
            secret_keys: Arc::new(SecretKeys::open(applied.store().dir())?),
            applied,
            peers,
            peer_table: PeerTable::new(initial_members),
            leader_contact: LeaderContact::default(),
            leader_streams: LeaderStreams::default(),
            leader_changes: Counter::default(),
            notices: Mutex::default(),
            failure,
        });
        let (requests, forward_queue, read_queues) = Requests::new(node, config.memory);
        let group = Arc::new(Group::new(requests, config.cluster, addresses, &store_log)?);
        group.hold_level(config.holds_level);
        let (door, tls) =
            (Door::open(config.peer_listener).map_err(Error::failed)?, config.peer_tls);
        let mut running = spawn(&group, door, tls, config.retention, forward_queue, read_queues);
        let admission =
            rollback::run(Arc::clone(&group), config.initial_members, inviters, bootstraps);
        running.running.spawn(admission);
        let tasks = Mutex::new(Some(running));
        Ok(Self(Arc::new(Handle { group, tasks, retention: config.retention })))
    }

    fn requests(&self) -> &Arc<Requests> {
        &self.0.group.requests
    }

    fn node(&self) -> &Node {
        self.0.group.node()
    }

    /// Returns the replica's ID.
    pub fn id(&self) -> WorkerId {
        self.node().id
    }

    /// Proposes `command` through the leader. Returns its answer once the entry is applied on both the leader
    /// and this replica, so later local reads include it.
    ///
    /// Waits up to [`crate::Timing::request`] for a leader, if there was recent contact with one. A command
    /// is retried only if it is known not to be in the log, or is idempotent.
    pub fn propose(
        &self,
        command: Command,
    ) -> BoxFuture<'_, Result<Result<Reply, Refusal>, Error>> {
        self.requests().propose(command, None)
    }

    /// Like [`Self::propose`], but records the client and the outcome in the audit log. If a retry is refused
    /// after an attempt that may have been applied, the outcome is [`Error::Unknown`].
    pub fn propose_for<'a>(
        &'a self,
        origin: &'a Origin,
        command: Command,
    ) -> BoxFuture<'a, Result<Result<Reply, Refusal>, Error>> {
        self.requests().propose(command, Some(origin))
    }

    /// Runs the same checks as [`Self::propose_for`] without proposing anything: free disk space and memory,
    /// feature level and size.
    pub fn check_proposal<'a>(
        &'a self,
        origin: &'a Origin,
        command: &'a Command,
    ) -> BoxFuture<'a, Result<Result<(), Refusal>, Error>> {
        Box::pin(async move { Ok(self.requests().prepare(command, Some(origin)).await?.map(drop)) })
    }

    /// Returns this replica's memory use and limit.
    pub fn memory(&self) -> MemoryUsage {
        self.requests().memory.usage()
    }

    /// Starts a backup of unfinished jobs, history, the audit log and output, as of an entry no older than
    /// this call. The cluster keeps working and memory use stays constant. The disk space of data deleted
    /// during the backup is reclaimed after it ends.
    pub fn backup(&self) -> BoxFuture<'_, Result<Backup, Error>> {
        Box::pin(async {
            self.barrier().await?;
            // The authority is encrypted with this key, which may not have reached this replica yet. The data is
            // worth saving without it, and the backup's summary reports the omission.
            if let Some(record) = self.with_state(|state| state.secret_key().cloned()) {
                drop(members::secret_keys::find(self.requests(), &record).await);
            }
            Ok(self.requests().backup())
        })
    }

    /// Drains the worker of a live replica that may be removed, and fails while it has work.
    pub fn drain_for_removal<'a>(
        &'a self,
        origin: &'a Origin,
        replica: WorkerId,
    ) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(members::draining::drain(&self.0.group, origin, replica))
    }

    /// Removes a replica on behalf of a client. The replica may be down. Its ID is never reused.
    pub fn remove<'a>(
        &'a self,
        origin: &'a Origin,
        replica: WorkerId,
    ) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(self.0.group.remove(origin, replica))
    }

    /// Admits replicas and records their roles according to `list`, for as long as the future is polled.
    pub fn follow_peers(
        &self,
        list: PeerList,
        initial_members: BTreeMap<WorkerId, Member>,
    ) -> LocalBoxFuture<'_, std::convert::Infallible> {
        crate::formation::lists::run(&self.0.group, list, initial_members)
    }

    /// Transfers leadership to a replica on behalf of a client.
    pub fn transfer_leader<'a>(
        &'a self,
        origin: &'a Origin,
        replica: WorkerId,
    ) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(self.0.group.transfer_leader(origin, replica))
    }

    /// Returns this replica's certificates if the cluster manages them.
    pub fn managed_tls(&self) -> Option<&Arc<Managed>> {
        self.node().peers.managed()
    }

    /// Returns whether this replica is being removed or has outdated keys. It may then lack a leader although
    /// the cluster works.
    pub fn is_shut_out(&self) -> bool {
        members::certificates::is_shut_out(self.node())
    }

    /// Returns the timestamp that a new entry would get: cluster time, but not before the last entry. Use it
    /// for values computed before proposing, such as a cron's first tick.
    pub fn now(&self) -> Timestamp {
        let now = self.node().clock.now().unwrap_or_else(|| self.node().clock.wall());
        now.max(self.with_state(State::now))
    }

    /// Returns the command that moves log time back to cluster time, or `None` if log time is not ahead. The read is
    /// linearizable.
    pub fn plan_time_reset(&self) -> BoxFuture<'_, Result<Option<TimeReset>, Error>> {
        Box::pin(self.requests().plan_time_reset())
    }

    /// Calls a closure with the locally applied state, which may be stale. The closure must not block.
    pub fn with_state<T>(&self, read: impl FnOnce(&State) -> T) -> T {
        read(&self.node().applied.read().state)
    }

    /// Like [`Self::with_state`], for a read of many records. Raft and the worker go on on another thread meanwhile.
    pub fn scan_state<T>(&self, read: impl FnOnce(&State) -> T) -> T {
        crate::blocking::in_place(|| self.with_state(read))
    }

    /// Waits until this replica has applied everything committed before the call. A following
    /// [`Self::with_state`] is then linearizable.
    pub fn barrier(&self) -> BoxFuture<'_, Result<(), Error>> {
        self.requests().barrier()
    }

    /// Subscribes to applied events from index `from`, or from now. Recent events are kept in memory, and are
    /// identical on every replica.
    pub fn events(&self, from: Option<u64>) -> Events {
        let node = self.node();
        Events::new(Arc::clone(&node.applied.feed), from, node.failure.stopping())
    }

    /// Returns the cluster ID from the configuration, which joining replicas also use. After a restore or
    /// repair, peers exchange a different ID (the lineage), which a new replica receives when it joins.
    pub fn cluster(&self) -> [u8; 16] {
        self.0.group.configured_cluster
    }

    /// Returns the members' addresses in this replica's log.
    pub fn members(&self) -> BTreeMap<WorkerId, Member> {
        let nodes = self.node().nodes().into_iter();
        nodes.filter_map(|(id, (member, _))| Some((WorkerId::new(id)?, member))).collect()
    }

    /// Returns this replica's view of the cluster.
    pub fn status(&self) -> ClusterStatus {
        members::status::of(&self.0.group)
    }

    /// Replaces the status warnings for `topic`. Use it for problems of this process other than its disk or
    /// Raft. It does not affect readiness.
    pub fn notice(&self, topic: &'static str, notices: Vec<String>) {
        self.node().notices.lock().insert(topic, notices);
    }

    /// Like [`Self::notice`], for warnings of a kind other than [`WarningKind::Other`].
    pub fn notice_as(&self, topic: &'static str, kind: WarningKind, notices: Vec<String>) {
        self.node().notices.lock().insert_as(topic, kind, notices);
    }

    /// Returns the age of the oldest pending log write, if it is so old that the disk appears to hang.
    pub fn disk_hangs_for(&self) -> Option<Duration> {
        Some(self.node().log.longest_wait()).filter(|waits| *waits >= limits::DISK_SLOW)
    }

    /// Returns the current metrics.
    pub fn stats(&self) -> RaftStats {
        stats::of(self.requests())
    }

    /// Returns the last known leader. This is cheap enough to call for every request.
    pub fn leader(&self) -> Option<WorkerId> {
        self.node().metrics().current_leader.and_then(WorkerId::new)
    }

    /// Returns whether this replica believes that it is the leader.
    pub fn is_leader(&self) -> bool {
        self.node().is_leader()
    }

    /// Waits for a fatal error, such as a disk failure, a Raft failure or a corrupt state.
    pub async fn failed(&self) -> Error {
        self.node().failure.wait().await
    }

    /// Writes a checkpoint if that makes a restart quicker, while the replica keeps working. [`Self::shutdown`] does
    /// this too, so call it only to shorten the shutdown.
    pub fn prepare_to_stop(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {
            let (applied, base) =
                (Arc::clone(&self.node().applied), self.0.retention.checkpoint_work);
            let write = blocking(move || applied.checkpoint_before_stop(base));
            let written =
                tokio::time::timeout(limits::history::STOP_CHECKPOINT_TIMEOUT, write).await;
            if !matches!(written, Ok(Ok(Ok(())))) {
                tracing::warn!(
                    "the last checkpoint failed or timed out; the next start replays the log"
                );
            }
        })
    }

    /// Transfers leadership if necessary, stops the replica and flushes its data. The data directory is
    /// unlocked when the last handle is dropped afterwards.
    pub fn shutdown(&self) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(async move {
            let tasks = self.0.tasks.lock().take();
            let Some(Tasks { mut running, mut peer_service }) = tasks else { return Ok(()) };
            self.node().hand_over().await;
            self.prepare_to_stop().await;
            self.node().failure.stop();
            let stopped = self.node().raft.shutdown().await;
            running.abort_all();
            while running.join_next().await.is_some() {}
            if tokio::time::timeout(limits::SHUTDOWN_TIMEOUT, &mut peer_service).await.is_err() {
                peer_service.abort();
            }
            self.node().flush_on_shutdown().await;
            Group::wait_until_released(&self.0.group).await;
            stopped.map_err(Error::failed)
        })
    }
}

fn spawn(
    group: &Arc<Group>,
    door: Door,
    tls: Option<stint_tls::Peers>,
    retention: LogRetention,
    forward_queue: crate::requests::handle::ForwardQueues,
    read_queues: crate::requests::handle::ReadQueues,
) -> Tasks {
    let (opened, incoming) = mpsc::channel(1);
    let incoming = tokio_stream::wrappers::ReceiverStream::new(incoming);
    let mut running = JoinSet::new();
    running.spawn(inbound::accept(door, Arc::clone(&group.node().peers.formation), tls, opened));
    let service = PeerServer::new(PeerService(Arc::downgrade(group)))
        .max_decoding_message_size(limits::MESSAGE_BYTES_MAX)
        .max_encoding_message_size(limits::MESSAGE_BYTES_MAX);
    let (failure, stop) = (group.node().failure.clone(), group.node().failure.stopped());
    let peer_service = tokio::spawn(async move {
        let server = tonic::transport::Server::builder()
            .http2_keepalive_interval(Some(limits::CALLER_PING_INTERVAL))
            .http2_keepalive_timeout(Some(limits::CALLER_PING_INTERVAL))
            .initial_stream_window_size(4 * 1024 * 1024)
            .initial_connection_window_size(8 * 1024 * 1024)
            .add_service(service)
            .serve_with_incoming_shutdown(incoming, stop);
        if let Err(error) = server.await {
            failure.record(Error::Failed(format!("the peer service failed: {error}")));
        }
    });
    // These tasks keep running during shutdown, so that pending callers get an answer while Raft stops.
    running.spawn(Arc::clone(&group.requests).forward(forward_queue));
    running.spawn(Arc::clone(&group.requests).answer_barriers(read_queues.barriers));
    running.spawn(Arc::clone(&group.requests).answer_job_lookups(read_queues.job_lookups));
    let tasks: [BoxFuture<'static, ()>; _] = [
        Box::pin(members::reconcile::run(Arc::clone(group))),
        Box::pin(members::addresses::run(Arc::clone(group))),
        Box::pin(members::authority::run(Arc::clone(&group.requests))),
        Box::pin(members::certificates::run(Arc::clone(group))),
        Box::pin(members::secret_keys::run(Arc::clone(&group.requests))),
        Box::pin(members::monitor::poll_peers(Arc::clone(group))),
        Box::pin(members::monitor::poll_standbys(Arc::clone(group))),
        Box::pin(members::monitor::refresh_condition(Arc::clone(group))),
        Box::pin(members::level::run(Arc::clone(group))),
        Box::pin(members::early_election::run(Arc::clone(group))),
        Box::pin(raft::silence::watch(Arc::clone(group.node()))),
        Box::pin(raft::reach::watch(Arc::clone(group.node()))),
        Box::pin(raft::watch(Arc::clone(group.node()))),
        Box::pin(tasks::ticker::run(Arc::clone(&group.requests))),
        Box::pin(tasks::log_time::run(Arc::clone(&group.requests))),
        Box::pin(tasks::backfills::run(Arc::clone(&group.requests))),
        Box::pin(tasks::full_teams::run(Arc::clone(&group.requests))),
        Box::pin(tasks::shifts::run(Arc::clone(&group.requests))),
        Box::pin(tasks::dependants::run(Arc::clone(&group.requests))),
        Box::pin(tasks::waits::run(Arc::clone(&group.requests))),
        Box::pin(tasks::maintenance::run(Arc::clone(&group.requests), retention)),
        Box::pin(tasks::disk_usage::run(Arc::clone(group.node()))),
        Box::pin(tasks::index::run(Arc::clone(group.node()))),
        Box::pin(crate::apply::output::run(Arc::clone(&group.node().applied))),
        Box::pin(tasks::output_upkeep::run(Arc::clone(group.node()))),
        Box::pin(tasks::refill::run(Arc::clone(&group.requests))),
        Box::pin(tasks::sweep::run(Arc::clone(group.node()))),
    ];
    for task in tasks {
        let stopped = group.node().failure.stopped();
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
