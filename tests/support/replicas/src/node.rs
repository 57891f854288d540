//! Starts replicas in temporary directories.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, TcpListener};
use std::path::PathBuf;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use stint_consensus::{Config, LogRetention, Member, Memory, Replica, Timing, WallClock};
use stint_core::{Level, State, WorkerId};
use stint_storage::{Disk, Identity, Log, Output, StateStore, Store};
use stint_tls::Peers;
use tempfile::TempDir;

use crate::turn::wait_for_turn;
use crate::wait::poll_within;

/// The default cluster ID.
pub const CLUSTER: [u8; 16] = [5; 16];

/// The parts of a replica that survive a restart. A changed setting applies from the next start.
pub struct Node {
    pub id: WorkerId,
    pub cluster: [u8; 16],
    /// The parent of [`Self::data_dir`], where a test may keep its own files.
    pub dir: TempDir,
    pub member: Member,
    /// The listener for the next start, which reserves the port until then.
    pub listener: Option<TcpListener>,
    pub initial_members: BTreeMap<WorkerId, Member>,
    pub holds_level: bool,
    pub disk: Disk,
    pub wall_clock: WallClock,
    pub peer_tls: Option<Peers>,
    pub timing: Timing,
    pub retention: LogRetention,
}

/// A running replica and its storage.
pub struct RunningNode {
    pub replica: Replica,
    pub output: Output,
    pub log: Log,
    pub state: StateStore,
}

impl Node {
    /// Prepares a replica that has no initial members, and so must join a cluster.
    pub fn new(number: u64) -> Self {
        wait_for_turn();
        let listener = listen();
        let peer_address = listener.local_addr().expect("no local address").to_string();
        Self {
            id: id(number),
            cluster: CLUSTER,
            dir: tempfile::tempdir().expect("cannot create a directory"),
            member: Member { peer_address, client_address: format!("127.0.0.1:1{number}") },
            listener: Some(listener),
            initial_members: BTreeMap::new(),
            holds_level: false,
            disk: Disk::default(),
            wall_clock: WallClock::default(),
            peer_tls: None,
            timing: Timing::default(),
            retention: LogRetention::default(),
        }
    }

    /// Makes these replicas the initial members of one cluster.
    pub fn group<const N: usize>(mut nodes: [Self; N]) -> [Self; N] {
        let members = BTreeMap::from(nodes.each_ref().map(|node| (node.id, node.member.clone())));
        for node in &mut nodes {
            node.initial_members.clone_from(&members);
        }
        nodes
    }

    pub fn data_dir(&self) -> PathBuf {
        self.dir.path().join("data")
    }

    /// Opens the data directory of a stopped replica.
    pub fn open(&self) -> Result<Store, stint_storage::Error> {
        let identity = Identity { replica: self.id.get(), cluster: self.cluster };
        Store::open_on(&self.data_dir(), identity, &self.disk)
    }

    /// Starts the replica, and does not wait for a leader.
    pub async fn start(&mut self) -> RunningNode {
        self.start_on(self.open().expect("cannot open the store")).await
    }

    /// Like [`Self::start`], with a store from [`Self::open`].
    pub async fn start_on(&mut self, store: Store) -> RunningNode {
        let address = &self.member.peer_address;
        // A stopped replica's lingering connections do not prevent binding its address again.
        let listener = self.listener.take().unwrap_or_else(|| {
            TcpListener::bind(address).unwrap_or_else(|error| panic!("{address}: {error}"))
        });
        let config = Config {
            id: self.id,
            cluster: self.cluster,
            initial_members: self.initial_members.clone(),
            holds_level: self.holds_level,
            peer_listener: listener.into(),
            wall_clock: self.wall_clock.clone(),
            memory: Memory::default(),
            peer_tls: self.peer_tls.clone(),
            timing: self.timing,
            retention: self.retention,
        };
        let (output, log, state) = (store.output.clone(), store.log.clone(), store.state.clone());
        let replica = Replica::start(config, store).await.expect("cannot start the replica");
        RunningNode { replica, output, log, state }
    }
}

/// Starts all initial members of a cluster, and waits until each has the newest feature level.
pub async fn start_cluster<const N: usize>(
    nodes: &mut [Node; N],
    timeout: Duration,
) -> [RunningNode; N] {
    let mut running = Vec::new();
    for node in nodes {
        running.push(node.start().await);
    }
    let is_newest = |node: &RunningNode| node.replica.with_state(State::level) == Level::NEWEST;
    let check = async || running.iter().all(is_newest).then_some(());
    poll_within(timeout, "the newest feature level", check).await;
    running.try_into().ok().expect("each node has started")
}

pub fn id(number: u64) -> WorkerId {
    WorkerId::new(number).expect("invalid worker ID")
}

/// Binds a unique loopback address, so that no other test can take the port while a replica is stopped.
fn listen() -> TcpListener {
    static NEXT: AtomicU32 = AtomicU32::new(Ipv4Addr::new(127, 1, 0, 1).to_bits());
    let host = Ipv4Addr::from_bits(NEXT.fetch_add(1, Ordering::Relaxed));
    TcpListener::bind((host, 0)).expect("cannot bind a port")
}
