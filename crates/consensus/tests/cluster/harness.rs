//! Starts, stops, partitions and inspects replicas in temporary directories.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, TcpListener};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::time::{Duration, Instant, SystemTime};

use prost::Message as _;
use stint_consensus::{Config, LogRetention, Member, Replica, Timing, WallClock};
use stint_core::{Job, WorkerId};
use stint_proto::log::v1 as pb;
use stint_storage::{Disk, Identity, Log, Output, StateStore, Store};
use tempfile::TempDir;

use crate::relay::Relay;

/// The timeout for every wait, long enough for the slowest machine. Passing tests use a fraction of it.
pub(crate) const TIMEOUT: Duration = Duration::from_mins(1);

pub(crate) const CLUSTER: [u8; 16] = [5; 16];

/// Retention settings with frequent checkpoints and a short log.
pub(crate) const SHORT: LogRetention = LogRetention {
    checkpoint_entries: 50,
    checkpoint_bytes: 1 << 30,
    checkpoint_work: 1 << 30,
    entries: 10,
    bytes: 1 << 30,
};

pub(crate) fn id(number: u64) -> WorkerId {
    WorkerId::new(number).expect("a small number")
}

/// Returns the default test timing, which tolerates a slow machine.
pub(crate) fn timing() -> Timing {
    Timing {
        heartbeat: Duration::from_millis(100),
        election_min: Duration::from_millis(500),
        election_max: Duration::from_secs(1),
        request: Duration::from_secs(10),
        lease_margin: Duration::from_millis(500),
        ..Timing::default()
    }
}

/// The parts of a replica that survive a restart.
struct Slot {
    dir: TempDir,
    disk: Disk,
    address: String,
    initial_members: BTreeMap<WorkerId, Member>,
    /// Reserves the port until the first start.
    listener: Option<TcpListener>,
}

/// A running replica and its storage.
pub(crate) struct Node {
    pub(crate) replica: Replica,
    pub(crate) output: Output,
    pub(crate) log: Log,
    pub(crate) state: StateStore,
}

impl Node {
    /// Returns the last log index, which is the purged index if the log is empty.
    fn last(&self) -> Option<u64> {
        self.log.last_index().or_else(|| Some(self.log.purged()?.0))
    }
}

/// Three replicas, numbered 0 to 2, each running or stopped.
pub(crate) struct Cluster {
    pub(crate) timing: Timing,
    pub(crate) retention: LogRetention,
    slots: Vec<Slot>,
    nodes: Vec<Option<Node>>,
    relays: BTreeMap<(usize, usize), Relay>,
    /// How far all replicas' wall clocks are ahead of the host's.
    ahead_ms: Arc<AtomicU64>,
}

impl Cluster {
    /// Starts three replicas and waits for a leader.
    pub(crate) async fn start(timing: Timing, retention: LogRetention) -> Self {
        let mut cluster = Self::prepare(timing, retention);
        cluster.start_all().await;
        cluster
    }

    /// Like [`Self::start`], with a relay in each direction between every pair of replicas.
    pub(crate) async fn with_relays(timing: Timing, retention: LogRetention) -> Self {
        let mut cluster = Self::prepare(timing, retention);
        for from in 0..3 {
            for to in (0..3).filter(|to| *to != from) {
                let target = cluster.slots[to].address.parse().expect("an address");
                let relay = Relay::to(target).await;
                let initial_members = &mut cluster.slots[from].initial_members;
                let member = initial_members.get_mut(&Self::id(to)).expect("an initial member");
                member.peer_address.clone_from(&relay.address);
                cluster.relays.insert((from, to), relay);
            }
            cluster.write_membership(from, &[&[0, 1, 2]]);
        }
        cluster.start_all().await;
        cluster
    }

    /// Starts three replicas whose logs end with a joint configuration of these voter sets.
    pub(crate) async fn with_voters(sets: &[&[usize]]) -> Self {
        let mut cluster = Self::prepare(timing(), LogRetention::default());
        (0..3).for_each(|number| cluster.write_membership(number, sets));
        cluster.start_all().await;
        cluster
    }

    /// Writes a replica's first log entry. The log ID is the same on all replicas, so the entry is never
    /// overwritten and each replica keeps its own peer addresses.
    fn write_membership(&self, number: usize, sets: &[&[usize]]) {
        let nodes = self.slots[number].initial_members.iter().map(|(id, member)| {
            let Member { peer_address, client_address } = member.clone();
            (id.get(), pb::Node { peer_address, client_address })
        });
        let voters = |set: &&[usize]| pb::VoterSet {
            replicas: set.iter().map(|n| Self::id(*n).get()).collect(),
        };
        let membership =
            pb::Membership { configs: sets.iter().map(voters).collect(), nodes: nodes.collect() };
        let entry = pb::Entry {
            log_id: Some(pb::LogId { leader: Some(pb::LeaderId::default()), index: 0 }),
            payload: Some(pb::entry::Payload::Membership(membership)),
        };
        let store = self.open(number).expect("a store");
        let (written, is_written) = std::sync::mpsc::channel();
        store.log.append(vec![(0, entry.encode_to_vec())], move |outcome| {
            written.send(outcome).expect("the receiver is alive");
        });
        is_written.recv().expect("an outcome").expect("storage works");
    }

    /// Prepares three replicas without starting them.
    pub(crate) fn prepare(timing: Timing, retention: LogRetention) -> Self {
        let listeners: Vec<_> = (0..3).map(|_| listen()).collect();
        let initial_members: BTreeMap<_, _> = listeners
            .iter()
            .enumerate()
            .map(|(number, listener)| (Self::id(number), member(listener)))
            .collect();
        let slot = |listener: TcpListener| Slot {
            dir: tempfile::tempdir().expect("a temporary directory"),
            disk: Disk::default(),
            address: address(&listener),
            initial_members: initial_members.clone(),
            listener: Some(listener),
        };
        let slots = listeners.into_iter().map(slot).collect();
        let nodes = (0..3).map(|_| None).collect();
        Self { timing, retention, slots, nodes, relays: BTreeMap::new(), ahead_ms: Arc::default() }
    }

    pub(crate) fn id(number: usize) -> WorkerId {
        id(u64::try_from(number).expect("a small number") + 1)
    }

    pub(crate) fn node(&self, number: usize) -> &Node {
        self.nodes[number].as_ref().expect("the replica runs")
    }

    pub(crate) fn last_index(&self, number: usize) -> u64 {
        self.node(number).last().expect("entries")
    }

    pub(crate) fn replica(&self, number: usize) -> &Replica {
        &self.node(number).replica
    }

    /// Returns the running replicas.
    pub(crate) fn replicas(&self) -> impl Iterator<Item = &Replica> {
        self.nodes.iter().flatten().map(|node| &node.replica)
    }

    pub(crate) fn dir(&self, number: usize) -> &std::path::Path {
        self.slots[number].dir.path()
    }

    pub(crate) fn peer_address(&self, number: usize) -> &str {
        &self.slots[number].address
    }

    pub(crate) fn initial_members(&self) -> BTreeMap<WorkerId, Member> {
        self.slots[0].initial_members.clone()
    }

    /// Opens the data directory of a stopped replica.
    pub(crate) fn open(&self, number: usize) -> Result<Store, stint_storage::Error> {
        let identity = Identity { replica: Self::id(number).get(), cluster: CLUSTER };
        Store::open_on(self.dir(number), identity, &self.slots[number].disk)
    }

    /// Sets the disk hooks that a replica uses from its next start.
    pub(crate) fn set_disk(&mut self, number: usize, disk: Disk) {
        self.slots[number].disk = disk;
    }

    pub(crate) async fn start_one(&mut self, number: usize) {
        let store = self.open(number).expect("a store");
        let (output, log, state) = (store.output.clone(), store.log.clone(), store.state.clone());
        let slot = &mut self.slots[number];
        let listener = slot.listener.take().unwrap_or_else(|| listen_again(&slot.address));
        let config = Config {
            id: Self::id(number),
            cluster: CLUSTER,
            initial_members: slot.initial_members.clone(),
            peer_listener: listener.into(),
            wall_clock: {
                let ahead_ms = Arc::clone(&self.ahead_ms);
                WallClock::simulated(move || {
                    SystemTime::now() + Duration::from_millis(ahead_ms.load(Ordering::Relaxed))
                })
            },
            memory: stint_consensus::Memory::default(),
            peer_tls: None,
            timing: self.timing,
            retention: self.retention,
        };
        let replica = Replica::start(config, store).await.expect("a replica");
        self.nodes[number] = Some(Node { replica, output, log, state });
    }

    pub(crate) async fn start_all(&mut self) {
        for number in 0..3 {
            self.start_one(number).await;
        }
        self.leader().await;
        // A new replica may learn the leader before it has any entry.
        until("entries", async || self.nodes.iter().flatten().all(|node| node.last().is_some()))
            .await;
    }

    /// Stops a replica, and releases its data directory.
    pub(crate) async fn stop(&mut self, number: usize) {
        let node = self.nodes[number].take().expect("the replica runs");
        with_timeout("a replica to stop", node.replica.shutdown()).await.expect("a clean shutdown");
    }

    /// Stops all replicas, the leader last to avoid leadership transfers.
    pub(crate) async fn stop_all(&mut self) {
        let leader = self.leader().await;
        for number in (0..3).filter(|number| *number != leader).chain([leader]) {
            self.stop(number).await;
        }
    }

    /// Waits until all running replicas agree on a leader, and returns it.
    pub(crate) async fn leader(&self) -> usize {
        self.leader_among(&[0, 1, 2]).await
    }

    /// Waits until the running replicas among `numbers` agree on one of them as the leader.
    pub(crate) async fn leader_among(&self, numbers: &[usize]) -> usize {
        let what = || {
            let runs = self.replicas().map(|replica| format!("\n{:?}", replica.status()));
            format!("a leader: {}", runs.collect::<String>())
        };
        eventually(what, async || {
            let nodes = numbers.iter().filter_map(|number| self.nodes[*number].as_ref());
            let leaders: Vec<_> = nodes.map(|node| node.replica.status().leader).collect();
            let leader = (*leaders.first()?)?;
            let runs =
                |number: &usize| Self::id(*number) == leader && self.nodes[*number].is_some();
            let number = numbers.iter().copied().find(runs)?;
            leaders.iter().all(|one| *one == Some(leader)).then_some(number)
        })
        .await
    }

    /// Returns a replica that is not the leader.
    pub(crate) async fn follower(&self) -> usize {
        (self.leader().await + 1) % 3
    }

    /// Sets all replicas' wall clocks ahead of the host's.
    pub(crate) fn set_clocks_ahead(&self, by: Duration) {
        let ms = u64::try_from(by.as_millis()).expect("the offset fits u64");
        self.ahead_ms.store(ms, Ordering::Relaxed);
    }

    /// Partitions a replica from the others in both directions.
    pub(crate) fn cut_off(&self, number: usize) {
        self.relays_of(number).for_each(Relay::cut);
    }

    pub(crate) fn heal(&self, number: usize) {
        self.relays_of(number).for_each(Relay::heal);
    }

    /// Delays all requests between a replica and the others.
    pub(crate) fn slow_down(&self, number: usize, delay: Duration) {
        self.relays_of(number).for_each(|relay| relay.set_delay(delay));
    }

    /// Closes a replica's inbound connections. Peers may reconnect immediately.
    pub(crate) fn reset_connections(&self, number: usize) {
        self.relays_to(number).for_each(Relay::reset_connections);
    }

    /// Returns the number of bytes that peers have sent to a replica.
    pub(crate) fn bytes_sent_to(&self, number: usize) -> u64 {
        self.relays_to(number).map(Relay::passed).sum()
    }

    pub(crate) fn relay(&self, from: usize, to: usize) -> &Relay {
        &self.relays[&(from, to)]
    }

    fn relays_to(&self, number: usize) -> impl Iterator<Item = &Relay> {
        let is_to = move |(_, to): &(usize, usize)| *to == number;
        self.relays.iter().filter(move |(route, _)| is_to(route)).map(|(_, relay)| relay)
    }

    fn relays_of(&self, number: usize) -> impl Iterator<Item = &Relay> {
        let is_of = move |(from, to): &(usize, usize)| *from == number || *to == number;
        self.relays.iter().filter(move |(route, _)| is_of(route)).map(|(_, relay)| relay)
    }

    /// Counts the job's consecutive lines, from the first, on the replica's own disk.
    pub(crate) fn local_lines(&self, number: usize, job: &Job) -> u64 {
        let (day, id) = (job.output_day(), job.id.to_bytes());
        let batches = self.node(number).output.read(day, &id, 0, 1 << 20).expect("storage works");
        batches.iter().map(|batch| u64::from(batch.line_count)).sum()
    }
}

/// Polls until the closure returns a value.
pub(crate) async fn eventually<T>(
    what: impl Fn() -> String,
    mut check: impl AsyncFnMut() -> Option<T>,
) -> T {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        if let Some(found) = check().await {
            return found;
        }
        assert!(Instant::now() < deadline, "timed out waiting for {}", what());
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

/// Waits for a condition.
pub(crate) async fn until(what: &str, mut condition: impl AsyncFnMut() -> bool) {
    eventually(|| what.to_owned(), async || condition().await.then_some(())).await;
}

/// Awaits a future with a timeout.
pub(crate) async fn with_timeout<T>(what: &str, future: impl Future<Output = T>) -> T {
    let outcome = tokio::time::timeout(TIMEOUT, future).await;
    outcome.unwrap_or_else(|_| panic!("timed out waiting for {what}"))
}

/// Binds a unique loopback address, so that no other test can take the port while a replica is stopped.
pub(crate) fn listen() -> TcpListener {
    static NEXT: AtomicU32 = AtomicU32::new(Ipv4Addr::new(127, 1, 0, 1).to_bits());
    let host = Ipv4Addr::from_bits(NEXT.fetch_add(1, Ordering::Relaxed));
    TcpListener::bind((host, 0)).expect("a port")
}

/// Binds a stopped replica's address again. Its lingering connections do not prevent that.
fn listen_again(address: &str) -> TcpListener {
    TcpListener::bind(address).unwrap_or_else(|error| panic!("{address}: {error}"))
}

fn address(listener: &TcpListener) -> String {
    listener.local_addr().expect("an address").to_string()
}

pub(crate) fn member(listener: &TcpListener) -> Member {
    Member { peer_address: address(listener), client_address: "127.0.0.1:1".to_owned() }
}
