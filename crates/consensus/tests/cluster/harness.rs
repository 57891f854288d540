//! Starts, stops, partitions and inspects a cluster of three replicas.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, SystemTime};

use prost::Message as _;
use stint_consensus::{LogRetention, Member, Replica, Timing, WallClock};
use stint_core::{Command, Job, Level, WorkerId};
use stint_proto::log::v1 as pb;
use stint_storage::Store;
use stint_test_replicas::{Node, RunningNode, id, line, poll_within, start_cluster, within};

use crate::relay::Relay;

/// The timeout for every wait, long enough for the slowest machine. Passing tests use a fraction of it.
pub(crate) const TIMEOUT: Duration = Duration::from_mins(1);

/// Retention settings with frequent checkpoints and a short log.
pub(crate) const SHORT: LogRetention = LogRetention {
    checkpoint_entries: 50,
    checkpoint_bytes: 1 << 30,
    checkpoint_work: 1 << 30,
    checkpoint_interval: Duration::MAX,
    entries: 10,
    bytes: 1 << 30,
};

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

/// Three replicas, numbered 0 to 2, each running or stopped.
pub(crate) struct Cluster {
    pub(crate) nodes: [Node; 3],
    running: [Option<RunningNode>; 3],
    relays: BTreeMap<(usize, usize), Relay>,
    /// How far all replicas' wall clocks are ahead of the host's.
    ahead_ms: Arc<AtomicU64>,
}

impl Cluster {
    /// Starts three replicas and waits for a leader and the newest feature level.
    pub(crate) async fn start(timing: Timing, retention: LogRetention) -> Self {
        Self::prepare(timing, retention).bootstrap().await
    }

    /// Like [`Self::start`], with a relay in each direction between every pair of replicas.
    pub(crate) async fn with_relays(timing: Timing, retention: LogRetention) -> Self {
        let mut cluster = Self::prepare(timing, retention);
        for from in 0..3 {
            for to in (0..3).filter(|to| *to != from) {
                let target = cluster.peer_address(to).parse().expect("an address");
                let relay = Relay::to(target).await;
                let initial_members = &mut cluster.nodes[from].initial_members;
                let member = initial_members.get_mut(&Self::id(to)).expect("an initial member");
                member.peer_address.clone_from(&relay.address);
                cluster.relays.insert((from, to), relay);
            }
            cluster.write_membership(from, &[&[0, 1, 2]]);
        }
        cluster.bootstrap().await
    }

    /// Starts three replicas whose logs end with a joint configuration of these voter sets.
    pub(crate) async fn with_voters(sets: &[&[usize]]) -> Self {
        let cluster = Self::prepare(timing(), LogRetention::default());
        (0..3).for_each(|number| cluster.write_membership(number, sets));
        cluster.bootstrap().await
    }

    /// Starts three replicas whose logs have the lowest feature level that serves. The first one holds it.
    pub(crate) async fn held_at_floor() -> Self {
        let mut cluster = Self::prepare(timing(), LogRetention::default());
        let raise = stint_codec::encode_command(&Command::RaiseLevel { to: Level::FLOOR });
        for number in 0..3 {
            cluster.write_membership(number, &[&[0, 1, 2]]);
            cluster.write_entry(number, 1, pb::entry::Payload::Proposal(raise.clone()));
        }
        cluster.nodes[0].holds_level = true;
        cluster.start_all().await;
        cluster
    }

    async fn bootstrap(mut self) -> Self {
        self.running = start_cluster(&mut self.nodes, TIMEOUT).await.map(Some);
        self.leader().await;
        self
    }

    /// Writes a replica's first log entry. The log ID is the same on all replicas, so the entry is never
    /// overwritten and each replica keeps its own peer addresses.
    fn write_membership(&self, number: usize, sets: &[&[usize]]) {
        let nodes = self.nodes[number].initial_members.iter().map(|(id, member)| {
            let Member { peer_address, client_address } = member.clone();
            (id.get(), pb::Node { peer_address, client_address })
        });
        let voters = |set: &&[usize]| pb::VoterSet {
            replicas: set.iter().map(|n| Self::id(*n).get()).collect(),
        };
        let membership =
            pb::Membership { configs: sets.iter().map(voters).collect(), nodes: nodes.collect() };
        self.write_entry(number, 0, pb::entry::Payload::Membership(membership));
    }

    fn write_entry(&self, number: usize, index: u64, payload: pb::entry::Payload) {
        let log_id = Some(pb::LogId { leader: Some(pb::LeaderId::default()), index });
        let entry = pb::Entry { log_id, payload: Some(payload) };
        let store = self.open(number).expect("a store");
        let (written, is_written) = std::sync::mpsc::channel();
        store.log.append(vec![(index, entry.encode_to_vec())], move |outcome| {
            written.send(outcome).expect("the receiver is alive");
        });
        is_written.recv().expect("an outcome").expect("storage works");
    }

    /// Prepares three replicas without starting them.
    pub(crate) fn prepare(timing: Timing, retention: LogRetention) -> Self {
        let ahead_ms = Arc::<AtomicU64>::default();
        let offset = Arc::clone(&ahead_ms);
        let clock = WallClock::simulated(move || {
            SystemTime::now() + Duration::from_millis(offset.load(Ordering::Relaxed))
        });
        let node = |n| Node { timing, retention, wall_clock: clock.clone(), ..Node::new(n) };
        let nodes = Node::group([1, 2, 3].map(node));
        Self { nodes, running: Default::default(), relays: BTreeMap::new(), ahead_ms }
    }

    pub(crate) fn id(number: usize) -> WorkerId {
        id(u64::try_from(number).expect("a small number") + 1)
    }

    pub(crate) fn node(&self, number: usize) -> &RunningNode {
        self.running[number].as_ref().expect("the replica runs")
    }

    /// Returns the last log index, which is the purged index if the log is empty.
    pub(crate) fn last_index(&self, number: usize) -> u64 {
        let log = &self.node(number).log;
        log.last_index().or_else(|| Some(log.purged()?.0)).expect("entries")
    }

    pub(crate) fn replica(&self, number: usize) -> &Replica {
        &self.node(number).replica
    }

    /// Returns the running replicas.
    pub(crate) fn replicas(&self) -> impl Iterator<Item = &Replica> {
        self.running.iter().flatten().map(|node| &node.replica)
    }

    pub(crate) fn dir(&self, number: usize) -> PathBuf {
        self.nodes[number].data_dir()
    }

    pub(crate) fn peer_address(&self, number: usize) -> &str {
        &self.nodes[number].member.peer_address
    }

    /// Opens the data directory of a stopped replica.
    pub(crate) fn open(&self, number: usize) -> Result<Store, stint_storage::Error> {
        self.nodes[number].open()
    }

    pub(crate) async fn start_one(&mut self, number: usize) {
        self.running[number] = Some(self.nodes[number].start().await);
    }

    /// Restarts all replicas, and waits for a leader.
    pub(crate) async fn start_all(&mut self) {
        for number in 0..3 {
            self.start_one(number).await;
        }
        self.leader().await;
    }

    /// Stops a replica, and releases its data directory.
    pub(crate) async fn stop(&mut self, number: usize) {
        let node = self.running[number].take().expect("the replica runs");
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
        let what = fmt::from_fn(|out| {
            out.write_str("a leader:")?;
            self.replicas().try_for_each(|replica| write!(out, "\n{:?}", replica.status()))
        });
        poll_within(TIMEOUT, what, async || {
            let nodes = numbers.iter().filter_map(|number| self.running[*number].as_ref());
            let leaders: Vec<_> = nodes.map(|node| node.replica.status().leader).collect();
            let leader = (*leaders.first()?)?;
            let runs =
                |number: &usize| Self::id(*number) == leader && self.running[*number].is_some();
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

/// Asserts that a replica serves all numbered lines of a job.
pub(crate) async fn assert_all_lines(replica: &Replica, job: &Job) {
    let found = replica.lines(job, 0, 10_000).await.expect("lines");
    let expected: Vec<_> =
        (0..job.extra().line_count).map(|number| (number, line(number))).collect();
    assert_eq!(found, expected, "the lines of {} on {replica:?}", job.id);
}

/// Waits for a condition.
pub(crate) async fn until(what: &str, mut condition: impl AsyncFnMut() -> bool) {
    poll_within(TIMEOUT, what, async || condition().await.then_some(())).await;
}

/// Awaits a future with a timeout.
pub(crate) async fn with_timeout<T>(what: &str, future: impl Future<Output = T>) -> T {
    within(TIMEOUT, what, future).await
}
