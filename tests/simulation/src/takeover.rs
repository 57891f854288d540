//! Three voters and a standby, whose operator does the steps of a takeover at any time and in any order.
//!
//! The operator repairs or wipes any replica, rebuilds the site from a backup, edits any host's lists, cuts links, and
//! follows the advice that the replicas print. `ledger.rs` has the rules that must hold throughout.

mod host;
mod ledger;

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use stint_consensus::PeerList;
use stint_test_rng::Rng;
use turmoil::Sim;

use self::host::Host;
use self::ledger::{Ledger, Name};
use crate::disk::SimDisk;
use crate::formation::secret;
use crate::print_line;
use crate::replica::member;
use crate::scenario::{data_dir, new_sim, set_clock};
use crate::trace::Trace;

const VOTERS: [Name; 3] = ["a", "b", "c"];
const STANDBY: Name = "far";
const NAMES: [Name; 4] = ["a", "b", "c", STANDBY];
const OPERATIONS: usize = 9;
/// The time in which replicas with a working link notice each other. They survey their lists every five seconds.
const NOTICE_TIME: Duration = Duration::from_secs(13);

/// Runs one seed, and panics if a rule breaks.
pub(crate) fn run(seed: u64) {
    let dir = data_dir().expect("a temporary directory can be created");
    let (trace, ledger) = (Trace::default(), Rc::<RefCell<Ledger>>::default());
    let backups = dir.path().join("backups");
    std::fs::create_dir(&backups).expect("the disk works");
    let hosts = (1..).zip(NAMES).map(|(stream, name)| Host {
        name,
        disk: SimDisk::new(&dir.path().join(name), Rng::stream(seed, stream)),
        list: PeerList::new(BTreeSet::new(), BTreeSet::new(), secret()),
        backups: backups.clone(),
        trace: trace.clone(),
        ledger: Rc::clone(&ledger),
    });
    let hosts = hosts.collect();
    let mut operator = Operator { sim: new_sim(seed), rng: Rng::new(seed), hosts, trace, ledger };
    operator.set_up();
    for _ in 0..OPERATIONS {
        operator.act();
        let pause = operator.rng.ms(100, 6_000);
        operator.pause(pause);
    }
    operator.clean_up();
    let violations = &operator.ledger.borrow().violations;
    assert!(violations.is_empty(), "{violations:#?}");
}

struct Operator {
    sim: Sim<'static>,
    rng: Rng,
    hosts: Vec<Host>,
    trace: Trace,
    ledger: Rc<RefCell<Ledger>>,
}

impl Operator {
    fn set_up(&mut self) {
        for host in self.hosts.clone() {
            let name = host.name;
            self.list(name, &VOTERS, &[STANDBY]);
            self.sim.host(name, move || host.clone().run());
            self.kill(name);
            self.start(name);
        }
        self.run_until("the cluster to form", Ledger::is_formed);
        self.ledger.borrow_mut().wants_backup = true;
        self.run_until("the backup", |ledger| !ledger.wants_backup);
        self.run_until("the ticks", Ledger::is_ticking);
    }

    fn act(&mut self) {
        let name = *self.rng.one_of(&["a", "b", "c", STANDBY, STANDBY, STANDBY]);
        match self.rng.below(14) {
            0 => self.kill(name),
            1 => self.wipe(name),
            2 | 3 => self.repair(name),
            4 => {
                self.cut(name, 1);
                self.repair(name);
            }
            5 => {
                for voter in VOTERS {
                    self.kill(voter);
                }
                self.repair(STANDBY);
            }
            6 => {
                self.cut(STANDBY, 1);
                for voter in VOTERS {
                    self.wipe(voter);
                }
                self.pause(Duration::from_secs(5));
            }
            7 => self.cut(name, 2),
            8 | 9 => self.edit_lists(name),
            10 | 11 => self.follow_advice(),
            _ => self.heal(),
        }
    }

    /// Heals all faults, and follows the advice until at most one cluster accepts work.
    fn clean_up(&mut self) {
        self.heal();
        self.pause(NOTICE_TIME);
        self.ledger.borrow_mut().check_alerts(&self.trace);
        for name in NAMES {
            self.list(name, &VOTERS, &[STANDBY]);
        }
        for _ in NAMES {
            self.follow_advice();
            self.pause(Duration::from_secs(3));
        }
        self.ledger.borrow_mut().check_one_cluster();
    }

    fn edit_lists(&mut self, name: Name) {
        let mut roles = [Vec::new(), Vec::new(), Vec::new()];
        for other in NAMES {
            let usual = usize::from(other == STANDBY);
            roles[if self.rng.one_in(3) { self.rng.index(3) } else { usual }].push(other);
        }
        if !roles[0].is_empty() {
            self.list(name, &roles[0], &roles[1]);
        }
    }

    fn list(&self, name: Name, peers: &[Name], standbys: &[Name]) {
        self.note(name, &format!("lists {peers:?}, and the standbys {standbys:?}"));
        let addresses = |all: &[Name]| all.iter().map(|it| member(it).peer_address).collect();
        self.host(name).list.replace(addresses(peers), addresses(standbys), secret());
        self.ledger.borrow_mut().list(name, peers, standbys);
    }

    fn repair(&mut self, name: Name) {
        self.kill(name);
        self.note(name, "is to be repaired");
        self.ledger.borrow_mut().to_repair = Some(name);
        self.start(name);
        self.run_until("the repair", |ledger| ledger.to_repair.is_none());
    }

    fn follow_advice(&mut self) {
        let emptied = self.ledger.borrow_mut().follow_advice(&mut self.rng);
        for name in &emptied {
            self.kill(name);
        }
        for name in emptied {
            self.wipe(name);
        }
    }

    fn wipe(&mut self, name: Name) {
        self.kill(name);
        self.note(name, "is wiped");
        self.ledger.borrow_mut().wipe(name);
        let dir = self.host(name).disk.dir();
        if dir.exists() {
            std::fs::remove_dir_all(dir).expect("the disk works");
        }
        self.start(name);
    }

    /// Cuts each route to and from a host, with a chance of one in `odds`.
    fn cut(&mut self, name: Name, odds: u64) {
        let others = NAMES.into_iter().filter(|other| *other != name);
        for (from, to) in others.flat_map(|other| [(name, other), (other, name)]) {
            if self.rng.one_in(odds) {
                self.note(from, &format!("cannot reach {to}"));
                self.trace.observations().firewall.rejected.insert((from.into(), to.into()));
            }
        }
    }

    fn heal(&mut self) {
        self.note("the network", "is healed");
        self.trace.observations().firewall.rejected.clear();
        for name in NAMES {
            self.start(name);
        }
    }

    fn kill(&mut self, name: Name) {
        self.note(name, "stops");
        let disk = self.host(name).disk.clone();
        disk.kill().expect("the disk works");
        self.sim.crash(name);
        disk.recover(false).expect("the disk works");
        self.trace.observations().firewall.closed.insert(name.to_owned());
        self.ledger.borrow_mut().stop(name);
    }

    fn start(&mut self, name: Name) {
        if !self.sim.is_host_running(name) {
            self.note(name, "starts");
            self.sim.bounce(name);
        }
    }

    fn host(&self, name: Name) -> &Host {
        self.hosts.iter().find(|host| host.name == name).expect("each name has a host")
    }

    fn pause(&mut self, duration: Duration) {
        let end = self.sim.elapsed() + duration;
        while self.sim.elapsed() < end {
            self.step();
        }
    }

    fn run_until(&mut self, what: &str, is_done: impl Fn(&Ledger) -> bool) {
        let end = self.sim.elapsed() + Duration::from_secs(30);
        while !is_done(&self.ledger.borrow()) {
            assert!(self.sim.elapsed() < end, "timed out waiting for {what}");
            self.step();
        }
    }

    fn step(&mut self) {
        set_clock(self.sim.elapsed()).expect("the clock is simulated");
        self.ledger.borrow_mut().now = self.sim.elapsed();
        self.sim.step().expect("no host fails");
        let exited = std::mem::take(&mut self.ledger.borrow_mut().exited);
        for name in exited {
            self.kill(name);
        }
    }

    fn note(&self, subject: &str, event: &str) {
        print_line(&format!("{:?} {subject} {event}", self.sim.elapsed()));
    }
}
