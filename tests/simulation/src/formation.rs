//! Replicas with a list of peers, under random starts, kills, wipes, partitions and changes of the list.
//!
//! Only one cluster may ever accept a job, and in the end every listed replica must vote and have every accepted job. A wipe
//! spares a majority of the disks, where a wiped one counts again once its replica votes.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use stint_consensus::{
    Config, Error, FormationConfig, LogRetention, Memory, PeerList, Replica, Timing, WallClock,
};
use stint_core::{Command, JobId, JobSpec, NewJob, State, WorkerId};
use stint_storage::Store;
use stint_test_rng::Rng;
use stint_tls::SharedSecret;
use tokio::time::sleep;
use turmoil::Sim;

use crate::disk::SimDisk;
use crate::replica::{HostResult, PEER_PORT, member};
use crate::scenario::{data_dir, new_sim, set_clock};
use crate::trace::Trace;
use crate::{net, print_line};

type Name = &'static str;

const NAMES: [Name; 5] = ["a", "b", "c", "d", "e"];
const FAULTS: usize = 16;
/// How long the cluster may take to match its list once all faults are healed.
const RECOVERY_MAX: Duration = Duration::from_mins(1);

/// Runs one seed, and panics if a promise breaks.
pub(crate) fn run(seed: u64) {
    let dir = data_dir().expect("a temporary directory can be created");
    let mut rng = Rng::new(seed);
    let [size, new_size] = *rng.one_of(&[[3, 5], [3, 5], [5, 3]]);
    let mut world =
        Site { sim: new_sim(seed), rng, hosts: Vec::new(), size, ledger: Rc::default() };
    let trace = Trace::default();
    for (stream, name) in (1..).zip(NAMES) {
        let host = Host {
            name,
            disk: SimDisk::new(&dir.path().join(name), Rng::stream(seed, stream)),
            list: PeerList::new(addresses(size), BTreeSet::new(), secret()),
            trace: trace.clone(),
            ledger: Rc::clone(&world.ledger),
        };
        world.hosts.push(host.clone());
        let software = host.clone();
        world.sim.host(name, move || software.clone().run());
        world.kill(&host);
    }
    world.interrupt_founding();
    for _ in 0..FAULTS {
        world.inject(true);
    }
    world.settle();
    world.size = NAMES.len();
    let mut outdated = world.hosts.clone();
    while !outdated.is_empty() {
        let host = outdated.swap_remove(world.rng.index(outdated.len()));
        host.list.replace(addresses(new_size), BTreeSet::new(), secret());
        world.inject(false);
    }
    world.size = new_size;
    world.settle();
    world.edit_lists();
}

/// The observations of all hosts.
#[derive(Debug, Default)]
struct Ledger {
    /// The cluster that has accepted jobs.
    cluster: Option<[u8; 16]>,
    submitted: u128,
    accepted: Vec<JobId>,
    /// The hosts that have had a member's data, in the order of their starts.
    formed: Vec<Name>,
    /// The hosts that have not voted since their last wipe.
    wiped: BTreeSet<Name>,
    /// The voters' addresses when each host last accepted a job.
    voters: BTreeMap<Name, BTreeSet<String>>,
}

struct Site {
    sim: Sim<'static>,
    rng: Rng,
    hosts: Vec<Host>,
    /// The number of hosts in use.
    size: usize,
    ledger: Rc<RefCell<Ledger>>,
}

impl Site {
    /// Starts the hosts, and may wipe the founder while its grants are on their way. Random timing rarely hits that moment.
    fn interrupt_founding(&mut self) {
        let mut waiting = self.used_hosts();
        while !waiting.is_empty() {
            self.pause(300);
            let host = waiting.swap_remove(self.rng.index(waiting.len()));
            self.start(&host);
        }
        if self.rng.one_in(4) {
            return;
        }
        self.run_until(|ledger| !ledger.formed.is_empty());
        self.pause(400);
        let first = self.ledger.borrow().formed.first().copied();
        let founder = self.used_hosts().into_iter().find(|host| Some(host.name) == first);
        if let (false, Some(founder)) = (self.rng.one_in(3), founder) {
            self.wipe(&founder);
        }
    }

    /// Gives random hosts random lists, and starts all hosts. The members have a list that names the others, so they call.
    fn edit_lists(&mut self) {
        for _ in 0..3 {
            let all = addresses(NAMES.len());
            let mut list: BTreeSet<_> = all.into_iter().filter(|_| self.rng.one_in(2)).collect();
            list.insert(member(self.rng.one_of(&self.hosts).name).peer_address);
            self.note("the list", &format!("becomes {list:?}"));
            let members =
                self.ledger.borrow().voters.values().flatten().cloned().collect::<BTreeSet<_>>();
            let is_member = |host: &Host| members.contains(&member(host.name).peer_address);
            for host in self.hosts.clone() {
                if is_member(&host) || self.rng.chance(2, 3) {
                    host.list.replace(list.clone(), BTreeSet::new(), secret());
                }
            }
            self.pause(1_000);
            for host in self.hosts.clone() {
                self.start(&host);
            }
            self.pause(10_000);
        }
    }

    fn inject(&mut self, may_wipe: bool) {
        let hosts = self.used_hosts();
        let host = self.rng.one_of(&hosts);
        match self.rng.below(8) {
            0 => self.kill(host),
            1 | 2 if may_wipe => self.wipe(host),
            3 => {
                for other in NAMES.into_iter().filter(|other| *other != host.name) {
                    if self.rng.chance(2, 3) {
                        self.note(host.name, &format!("is cut off from {other}"));
                        self.sim.hold(host.name, other);
                    }
                }
            }
            4 => self.start(host),
            _ => self.heal(),
        }
        let longest_ms = *self.rng.one_of(&[100, 1_000, 3_000]);
        self.pause(longest_ms);
    }

    fn wipe(&mut self, host: &Host) {
        let others = self.ledger.borrow().wiped.iter().filter(|name| **name != host.name).count();
        if others < self.size / 2 {
            self.kill(host);
            self.note(host.name, "is wiped");
            self.ledger.borrow_mut().wiped.insert(host.name);
            if host.disk.dir().exists() {
                std::fs::remove_dir_all(host.disk.dir()).expect("the disk works");
            }
            self.start(host);
        }
    }

    fn kill(&mut self, host: &Host) {
        self.note(host.name, "is killed");
        host.disk.kill().expect("the disk works");
        self.sim.crash(host.name);
        host.disk.recover(false).expect("the disk works");
        host.trace.observations().firewall.closed.insert(host.name.to_owned());
    }

    fn start(&mut self, host: &Host) {
        if !self.sim.is_host_running(host.name) {
            self.note(host.name, "starts");
            self.sim.bounce(host.name);
        }
    }

    fn heal(&mut self) {
        self.note("the network", "is healed");
        for host in self.used_hosts() {
            self.start(&host);
            for other in NAMES.into_iter().filter(|other| *other != host.name) {
                self.sim.release(host.name, other);
            }
        }
    }

    fn settle(&mut self) {
        self.heal();
        self.ledger.borrow_mut().voters.clear();
        let wanted = addresses(self.size);
        self.run_until(|ledger| {
            NAMES.iter().take(wanted.len()).all(|name| ledger.voters.get(name) == Some(&wanted))
        });
    }

    fn used_hosts(&self) -> Vec<Host> {
        self.hosts.iter().take(self.size).cloned().collect()
    }

    fn pause(&mut self, longest_ms: u64) {
        let end = self.sim.elapsed() + self.rng.ms(1, longest_ms);
        while self.sim.elapsed() < end {
            self.step();
        }
    }

    fn run_until(&mut self, is_done: impl Fn(&Ledger) -> bool) {
        let end = self.sim.elapsed() + RECOVERY_MAX;
        while !is_done(&self.ledger.borrow()) {
            assert!(
                self.sim.elapsed() < end,
                "the voters stay at {:?}",
                self.ledger.borrow().voters
            );
            self.step();
        }
    }

    fn step(&mut self) {
        set_clock(self.sim.elapsed()).expect("the clock is simulated");
        self.sim.step().expect("no replica fails");
    }

    fn note(&self, subject: &str, event: &str) {
        print_line(&format!("{:?} {subject} {event}", self.sim.elapsed()));
    }
}

#[derive(Clone)]
struct Host {
    name: Name,
    disk: SimDisk,
    list: PeerList,
    trace: Trace,
    ledger: Rc<RefCell<Ledger>>,
}

impl Host {
    async fn run(self) -> HostResult {
        let listen = || net::peer_listener(PEER_PORT, self.name, &self.trace);
        let formation = FormationConfig {
            dir: self.disk.dir(),
            list: self.list.clone(),
            advertised: Some(member(self.name).peer_address),
            recorded: None,
            client_address: &|_| member(self.name).client_address,
            grants_access: true,
            restore_from: None,
            recovery_key: &|| Ok(None),
            on_wait: &|reason| print_line(&format!("  {} waits: {reason}", self.name)),
        };
        let record = stint_consensus::form(formation, listen().await?).await?;
        self.ledger.borrow_mut().formed.push(self.name);
        let identity = Store::identity_of(&self.disk.dir())?.ok_or("there is no data")?;
        print_line(&format!("  {} runs replica {:012x}", self.name, identity.replica));
        let store = Store::open_on(&self.disk.dir(), identity, &self.disk.disk())?;
        let config = Config {
            id: WorkerId::new(identity.replica).ok_or("the ID is invalid")?,
            cluster: identity.cluster,
            initial_members: record.initial_members(),
            holds_level: false,
            peer_listener: listen().await?,
            wall_clock: WallClock::default(),
            memory: Memory::default(),
            peer_tls: None,
            timing: Timing::default(),
            retention: LogRetention::default(),
        };
        let replica = Replica::start(config, store).await?;
        let submitting = async {
            loop {
                self.submit(&replica).await;
                sleep(Duration::from_millis(400)).await;
            }
        };
        tokio::select! {
            never = replica.follow_peers(self.list.clone(), record.initial_members()) => match never {},
            never = submitting => never,
            error = replica.failed() => match error {
                Error::Removed(_) => std::future::pending().await,
                error => Err(error.into()),
            },
        }
    }

    /// Submits a job, which no worker runs. If it is accepted, the replica must have all earlier ones.
    async fn submit(&self, replica: &Replica) {
        self.ledger.borrow_mut().submitted += 1;
        let job = noop(self.ledger.borrow().submitted, replica);
        let (id, earlier) = (job.id, self.ledger.borrow().accepted.clone());
        let Ok(Ok(_)) = replica.propose(Command::Submit(job)).await else { return };
        let mut ledger = self.ledger.borrow_mut();
        assert_eq!(
            *ledger.cluster.get_or_insert(replica.cluster()),
            replica.cluster(),
            "two clusters accept jobs"
        );
        let lost =
            replica.with_state(|state| earlier.into_iter().find(|id| state.job(*id).is_none()));
        assert_eq!(lost, None, "{} lacks an accepted job", self.name);
        ledger.accepted.push(id);
        let members = replica.status().members;
        if members.iter().all(|one| one.is_voter)
            && members.iter().any(|one| one.id == replica.id())
        {
            ledger.wiped.remove(self.name);
            ledger.voters.insert(
                self.name,
                members.into_iter().map(|one| one.member.peer_address).collect(),
            );
        }
    }
}

pub(crate) fn job_id(number: u128) -> JobId {
    JobId::from_bytes(number.to_be_bytes())
}

pub(crate) fn noop(number: u128, replica: &Replica) -> NewJob {
    let spec = JobSpec {
        action: "noop".into(),
        parameters: None,
        capacity_map: None,
        deadline: None,
        stop_timeout: None,
    };
    NewJob::new(job_id(number), replica.with_state(State::sequence), spec)
}

fn addresses(size: usize) -> BTreeSet<String> {
    NAMES.into_iter().take(size).map(|name| member(name).peer_address).collect()
}

pub(crate) fn secret() -> SharedSecret {
    SharedSecret::parse(&"made-up-".repeat(4)).expect("the secret is long enough")
}
