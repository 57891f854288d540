//! Replicas without workers or gateways. Each keeps writing and reading, and panics if a read is stale.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use stint_consensus::{Config, LogRetention, Memory, Replica, Timing, WallClock};
use stint_core::{Command, State, Timestamp, WorkerId};
use stint_storage::{Identity, Store};
use stint_test_rng::Rng;
use tempfile::TempDir;
use tokio::time::{sleep, timeout};
use turmoil::Sim;

use crate::disk::SimDisk;
use crate::net;
use crate::replica::{CLUSTER, HostResult, PEER_PORT, member};
use crate::scenario::{data_dir, new_sim, set_clock};
use crate::trace::Trace;

type Name = &'static str;

/// The hosts, in the order of their replica IDs.
const NAMES: [Name; 5] = ["a", "b", "c", "d", "e"];
/// The pause after each write, and after each read.
const PAUSE: Duration = Duration::from_millis(100);
/// When a write is given up, because a silent leader never answers it.
const WRITE_TIMEOUT: Duration = Duration::from_secs(1);
/// How long the cluster may take to recover from any fault.
const RECOVERY_MAX: Duration = Duration::from_secs(15);

pub(super) struct Cluster {
    sim: Sim<'static>,
    disks: BTreeMap<Name, SimDisk>,
    trace: Trace,
    load: Rc<RefCell<Load>>,
    _dir: TempDir,
}

/// The progress of all writers and readers.
#[derive(Default)]
struct Load {
    are_writes_paused: bool,
    /// The highest term of any replica.
    term: u64,
    /// The term in which each replica last completed a write, and whether it was the leader.
    writes: BTreeMap<Name, (u64, bool)>,
    /// The latest log time that a writer has seen.
    written: Option<Timestamp>,
    reads: u64,
    /// The replicas that are ready, and those that fail requests without waiting for a leader.
    ready: BTreeSet<Name>,
    refusing: BTreeSet<Name>,
}

impl Cluster {
    pub(super) fn start(seed: u64, size: usize) -> Self {
        let dir = data_dir().expect("a temporary directory can be created");
        let (mut sim, trace, load) = (new_sim(seed), Trace::default(), Rc::default());
        let mut disks = BTreeMap::new();
        for (id, name) in replicas(size) {
            let disk = SimDisk::new(&dir.path().join(name), Rng::stream(seed, id.get()));
            disks.insert(name, disk.clone());
            let host =
                BareHost { id, name, size, disk, trace: trace.clone(), load: Rc::clone(&load) };
            sim.host(name, move || host.clone().run());
        }
        Self { sim, disks, trace, load, _dir: dir }
    }

    /// Heals all faults, and waits until all replicas write in one term. Returns the leader, and the followers by ID.
    #[track_caller]
    pub(super) fn settle(&mut self) -> (Name, Vec<Name>) {
        let firewall = std::mem::take(&mut self.trace.observations().firewall);
        for (name, disk) in &self.disks {
            disk.set_free(None);
            disk.set_frozen(false);
            disk.set_overloaded(false);
            for other in self.disks.keys().filter(|other| *other != name) {
                self.sim.release(*name, *other);
            }
        }
        for name in firewall.closed {
            self.restart(&name);
        }
        self.load.borrow_mut().are_writes_paused = false;
        let size = self.disks.len();
        // The first writes may predate the fault, and the heartbeats need time to reconnect.
        for _ in 0..3 {
            self.load.borrow_mut().writes.clear();
            self.run_until(|load| {
                load.writes.values().filter(|(term, _)| *term == load.term).count() == size
            });
        }
        let load = self.load.borrow();
        let (leader, _) =
            load.writes.iter().find(|(_, (_, leads))| *leads).expect("one replica leads");
        (leader, self.disks.keys().copied().filter(|name| name != leader).collect())
    }

    pub(super) fn disk(&self, name: &str) -> &SimDisk {
        self.disks.get(name).expect("the host exists")
    }

    pub(super) fn kill(&mut self, name: &str) {
        self.disk(name).kill().expect("the disk works");
        self.sim.crash(name);
        self.disk(name).recover(false).expect("the disk works");
        self.trace.observations().firewall.closed.insert(name.to_owned());
    }

    pub(super) fn restart(&mut self, name: &str) {
        self.sim.bounce(name);
    }

    /// Holds all messages from and to a host.
    pub(super) fn silence(&self, name: &str) {
        for other in self.disks.keys().filter(|other| **other != name) {
            self.sim.hold(name, *other);
        }
    }

    /// Resets and refuses the connections that one host opens to another.
    pub(super) fn reject(&self, from: &str, to: &str) {
        self.trace.observations().firewall.rejected.insert((from.to_owned(), to.to_owned()));
    }

    /// Drops the packets of the connections that one host opens to another.
    pub(super) fn block(&self, from: &str, to: &str) {
        self.trace.observations().firewall.dropped.insert((from.to_owned(), to.to_owned()));
    }

    pub(super) fn ready(&self) -> Vec<Name> {
        self.load.borrow().ready.iter().copied().collect()
    }

    pub(super) fn refusing(&self) -> Vec<Name> {
        self.load.borrow().refusing.iter().copied().collect()
    }

    /// Stops the writers, and waits for their last entries to reach all logs.
    pub(super) fn pause_writes(&mut self) {
        self.load.borrow_mut().are_writes_paused = true;
        self.run_for(PAUSE);
    }

    pub(super) fn term(&self) -> u64 {
        self.load.borrow().term
    }

    #[track_caller]
    pub(super) fn time_to_write_in_new_term(&mut self) -> Duration {
        let before = self.term();
        self.run_until(|load| load.writes.values().any(|(term, _)| *term > before))
    }

    /// Returns how many replicas complete a write.
    pub(super) fn writers_within(&mut self, length: Duration) -> usize {
        self.load.borrow_mut().writes.clear();
        self.run_for(length);
        self.load.borrow().writes.len()
    }

    /// Sets the one-way latency of all links.
    pub(super) fn set_latency(&self, latency: Duration) {
        for name in self.disks.keys() {
            self.set_latency_of(name, latency);
        }
    }

    pub(super) fn set_latency_of(&self, name: &str, latency: Duration) {
        for other in self.disks.keys().filter(|other| **other != name) {
            self.sim.set_link_latency(name, *other, latency);
        }
    }

    pub(super) fn serves_reads_within(&mut self, length: Duration) -> bool {
        let before = self.load.borrow().reads;
        self.run_for(length);
        self.load.borrow().reads > before
    }

    pub(super) fn run_for(&mut self, length: Duration) {
        let end = self.sim.elapsed() + length;
        while self.sim.elapsed() < end {
            self.step();
        }
    }

    #[track_caller]
    fn run_until(&mut self, is_done: impl Fn(&Load) -> bool) -> Duration {
        let started = self.sim.elapsed();
        while !is_done(&self.load.borrow()) {
            let is_late = self.sim.elapsed() > started + RECOVERY_MAX;
            assert!(!is_late, "writes in term {}: {:?}", self.term(), self.load.borrow().writes);
            self.step();
        }
        self.sim.elapsed().saturating_sub(started)
    }

    fn step(&mut self) {
        set_clock(self.sim.elapsed()).expect("the clock is simulated");
        self.sim.step().expect("no replica fails");
    }
}

fn replicas(size: usize) -> impl Iterator<Item = (WorkerId, Name)> {
    (1..).filter_map(WorkerId::new).zip(NAMES).take(size)
}

/// A host that runs only a replica and its load.
#[derive(Clone)]
struct BareHost {
    id: WorkerId,
    name: Name,
    size: usize,
    disk: SimDisk,
    trace: Trace,
    load: Rc<RefCell<Load>>,
}

impl BareHost {
    async fn run(self) -> HostResult {
        let identity = Identity { replica: self.id.get(), cluster: CLUSTER };
        let store = Store::open_on(&self.disk.dir(), identity, &self.disk.disk())?;
        let config = Config {
            id: self.id,
            cluster: CLUSTER,
            initial_members: replicas(self.size).map(|(id, name)| (id, member(name))).collect(),
            holds_level: false,
            peer_listener: net::peer_listener(PEER_PORT, self.name, &self.trace).await?,
            wall_clock: WallClock::default(),
            memory: Memory::default(),
            peer_tls: None,
            timing: Timing::default(),
            retention: LogRetention::default(),
        };
        let replica = Replica::start(config, store).await?;
        let load = async {
            tokio::join!(self.write(&replica), self.read(&replica), self.watch_status(&replica))
        };
        tokio::select! {
            error = replica.failed() => Err(error.into()),
            _ = load => Ok(()),
        }
    }

    async fn write(&self, replica: &Replica) {
        loop {
            let is_paused = self.load.borrow().are_writes_paused;
            if !is_paused
                && let Ok(Ok(_)) = timeout(WRITE_TIMEOUT, replica.propose(Command::Tick)).await
            {
                let mut load = self.load.borrow_mut();
                load.written = load.written.max(Some(replica.with_state(State::now)));
                load.writes.insert(self.name, (replica.status().term, replica.is_leader()));
            }
            sleep(PAUSE).await;
        }
    }

    async fn read(&self, replica: &Replica) {
        loop {
            let written = self.load.borrow().written;
            if replica.barrier().await.is_ok() {
                let read = Some(replica.with_state(State::now));
                assert!(
                    read >= written,
                    "{} read {read:?} after {written:?} was written",
                    self.name
                );
                self.load.borrow_mut().reads += 1;
            }
            sleep(PAUSE).await;
        }
    }

    async fn watch_status(&self, replica: &Replica) {
        let mark = |names: &mut BTreeSet<Name>, is_member: bool| {
            if is_member { names.insert(self.name) } else { names.remove(self.name) }
        };
        loop {
            {
                let (status, mut load) = (replica.status(), self.load.borrow_mut());
                load.term = load.term.max(status.term);
                mark(&mut load.ready, replica.check_ready_now().is_ok());
                mark(&mut load.refusing, status.outage.is_some());
            }
            sleep(PAUSE / 2).await;
        }
    }
}
