//! Injects and heals each fault.

use rustix::process::Signal;

use crate::harness::dice::Dice;
use crate::harness::freezer::{Frozen, freezers};
use crate::harness::guardians::{guardians, signal};
use crate::harness::machine::Machine;
use crate::harness::mishap::{Befallen, Mishap, Way};
use crate::harness::wait_for;

use super::matrix::{Cell, Fault, Target};
use super::site::Site;

/// An active fault, with the state needed to heal it.
pub(super) struct Inflicted {
    fault: Fault,
    /// The indexes of the affected replicas, or of the affected remote worker.
    pub(super) victims: Vec<usize>,
    frozen: Vec<Frozen>,
    stopped: Vec<u32>,
    is_of_worker: bool,
    of_machine: Option<Befallen>,
}

/// Clock jump in seconds for a single host, which the others detect as wrong.
const ONE_JUMPS: i64 = 3_600;

/// Clock jump in seconds for a majority. Cluster time follows it, and stands still for as long afterwards.
const MOST_JUMP: i64 = 5;

/// Number of jobs in an overload.
const BURST: usize = 256;

/// Resolves a target to the current indexes.
pub(super) fn victims(site: &Site, target: Target, dice: &mut Dice) -> Vec<usize> {
    let leader = site.cluster.leader();
    let others: Vec<_> = (0..site.count()).filter(|i| *i != leader).collect();
    let other = others[dice.index(others.len())];
    match target {
        Target::Leader => vec![leader],
        Target::Follower => vec![other],
        // Two replicas break the quorum of both three and four members.
        Target::Majority => vec![leader, other],
        Target::All => (0..site.count()).collect(),
        Target::Worker => {
            let ids = site.cluster.replicas.iter().map(|replica| replica.id.clone());
            vec![runner(site, ids).unwrap_or(other)]
        }
        Target::Machine => vec![runner(site, site.machines.iter().map(Machine::id)).unwrap_or(0)],
    }
}

/// Returns the index of one of these workers that runs a heartbeat job.
fn runner(site: &Site, mut ids: impl Iterator<Item = String>) -> Option<usize> {
    let listed = site.cluster.get(0, "/api/v0/jobs?action=beat&running=true&limit=10").ok()?.json();
    let jobs = listed["jobs"].as_array()?;
    ids.position(|id| jobs.iter().any(|job| job["workerID"] == id))
}

/// Maps a fault to its equivalent for a remote worker.
fn mishap(fault: Fault) -> Mishap {
    match fault {
        Fault::Kill => Mishap::Killed,
        Fault::Stop => Mishap::Stopped,
        Fault::KillWhole => Mishap::KilledWhole,
        Fault::StopWhole => Mishap::StoppedWhole,
        Fault::Freeze => Mishap::Frozen,
        Fault::Partition => Mishap::CutFromAll(Way::Both),
        Fault::OneWay => Mishap::CutFromAll(Way::In),
        Fault::Bridge => Mishap::CutFromOne(Way::Both),
        Fault::Loss => Mishap::Lossy,
        Fault::Clock => Mishap::Jumped(ONE_JUMPS),
        Fault::Restart => Mishap::Terminated,
        Fault::Full | Fault::Hang | Fault::Eio | Fault::Wipe | Fault::Back | Fault::Overload => {
            panic!("{fault} does not apply to a remote worker")
        }
    }
}

impl Inflicted {
    pub(super) fn new(site: &mut Site, (fault, target): Cell, dice: &mut Dice) -> Self {
        let victims = victims(site, target, dice);
        let is_of_worker = target == Target::Worker;
        let mut made = Self {
            fault,
            victims,
            frozen: Vec::new(),
            stopped: Vec::new(),
            is_of_worker,
            of_machine: None,
        };
        if target == Target::Machine {
            let machine = &mut site.machines[made.victims[0]];
            made.of_machine = Some(mishap(fault).befall(machine, &site.cluster));
        } else if fault == Fault::Overload {
            site.cluster.submit_many(BURST, &serde_json::json!({"action": "spin"}));
        } else if is_of_worker {
            made.befall_worker(site);
        } else {
            made.befall(site);
        }
        made
    }

    fn befall(&mut self, site: &mut Site) {
        let all: Vec<_> = (0..site.count()).collect();
        for &i in &self.victims {
            let others = all.iter().copied().filter(|other| *other != i);
            match self.fault {
                Fault::Kill | Fault::Restart | Fault::Overload => {}
                Fault::Stop => site.cluster.pause(i),
                Fault::KillWhole | Fault::StopWhole => {
                    let guardians = guardians(site.cluster.pid(i));
                    // Stop the replica first, so that it cannot react to what happens to its guardians.
                    site.cluster.pause(i);
                    if self.fault == Fault::KillWhole {
                        signal(&guardians, Signal::KILL);
                    } else {
                        signal(&guardians, Signal::STOP);
                        self.stopped.extend(guardians);
                    }
                }
                Fault::Freeze => self.frozen.push(Frozen::new(&freezers()[0], site.cluster.pid(i))),
                Fault::Partition => {
                    for other in others {
                        site.cluster.hosts().deafen(i, other);
                        site.cluster.hosts().deafen(other, i);
                    }
                }
                Fault::OneWay => others.for_each(|other| site.cluster.hosts().deafen(i, other)),
                Fault::Bridge => {
                    for one in others.clone() {
                        let apart = others.clone().filter(|other| *other != one);
                        apart.for_each(|other| site.cluster.hosts().deafen(one, other));
                    }
                }
                Fault::Loss => site.cluster.hosts().lose(i, "0.3"),
                Fault::Clock => {
                    let by = if self.victims.len() == 1 { ONE_JUMPS } else { MOST_JUMP };
                    site.cluster.hosts().set_clock(i, by);
                }
                Fault::Full => site.disks[i].fill(20 << 20),
                Fault::Hang => site.disks[i].freeze(),
                Fault::Eio => site.disks[i].fail(),
                Fault::Wipe => {
                    site.cluster.kill(i);
                    site.empty(i);
                }
                Fault::Back => {
                    site.cluster.kill(i);
                    site.copy_disk(i);
                    site.cluster.spawn(i);
                }
            }
        }
        // These faults hit all victims at the same time.
        if matches!(self.fault, Fault::Kill | Fault::KillWhole) {
            self.victims.iter().for_each(|i| site.cluster.kill(*i));
        }
        if self.fault == Fault::Restart {
            self.victims.iter().for_each(|i| site.cluster.begin_to_stop(*i));
            for &i in &self.victims {
                site.cluster.wait_until_ended(i);
            }
        }
    }

    fn befall_worker(&mut self, site: &Site) {
        let i = self.victims[0];
        let guardians = guardians(site.cluster.pid(i));
        match self.fault {
            Fault::Kill => signal(&guardians, Signal::KILL),
            Fault::Stop => {
                signal(&guardians, Signal::STOP);
                self.stopped = guardians;
            }
            Fault::Freeze => {
                let freezer = &freezers()[0];
                self.frozen = guardians.iter().map(|pid| Frozen::new(freezer, *pid)).collect();
            }
            Fault::Restart => worker(site, i, "drain", r#"{"limit":"1s"}"#),
            Fault::KillWhole
            | Fault::StopWhole
            | Fault::Partition
            | Fault::OneWay
            | Fault::Bridge
            | Fault::Loss
            | Fault::Clock
            | Fault::Full
            | Fault::Hang
            | Fault::Eio
            | Fault::Wipe
            | Fault::Back
            | Fault::Overload => panic!("{} does not apply to a worker alone", self.fault),
        }
    }

    /// Heals the fault and restarts any stopped processes.
    pub(super) fn heal(mut self, site: &mut Site) {
        if let Some(befallen) = self.of_machine {
            return befallen.heal(&mut site.machines[self.victims[0]], &site.cluster);
        }
        if self.fault == Fault::Overload {
            return cancel_burst(site);
        }
        self.frozen.clear();
        signal(&self.stopped, Signal::CONT);
        if self.is_of_worker {
            if self.fault == Fault::Restart {
                worker(site, self.victims[0], "resume", "");
            }
            return;
        }
        for &i in &self.victims {
            match self.fault {
                Fault::Kill | Fault::KillWhole | Fault::Restart => site.cluster.spawn(i),
                Fault::Stop | Fault::StopWhole => site.cluster.resume(i),
                Fault::Freeze | Fault::Overload => {}
                Fault::Partition | Fault::OneWay | Fault::Bridge | Fault::Loss => {
                    (0..site.count()).for_each(|i| site.cluster.hosts().hear(i));
                }
                Fault::Clock => site.cluster.hosts().set_clock(i, 0),
                Fault::Full => site.disks[i].clear(),
                Fault::Hang => site.disks[i].thaw(),
                Fault::Eio => {
                    // The replica has already exited, unless it wrote nothing since the failure.
                    site.cluster.kill(i);
                    site.disks[i].unmount();
                    site.disks[i].recover();
                    site.cluster.spawn(i);
                }
                Fault::Wipe => site.replace_wiped(i),
                Fault::Back => {
                    site.cluster.kill(i);
                    site.set_disk_back(i);
                    site.cluster.spawn(i);
                }
            }
        }
    }
}

fn cancel_burst(site: &Site) {
    let body = r#"{"operation":"cancel","filter":{"action":"spin"}}"#;
    wait_for("the burst to be canceled", || {
        let answer = site.cluster.post(0, "/api/v0/jobs/bulk", body)?;
        let is_done = answer.status == 200 && answer.json()["matched"] == 0;
        if is_done { Ok(()) } else { Err(format!("{answer:?}")) }
    });
}

/// Retries a drain or resume request until it is accepted.
fn worker(site: &Site, i: usize, what: &str, body: &str) {
    let path = format!("/api/v0/workers/{}/{what}", site.cluster.replicas[i].id);
    wait_for(what, || {
        let answer = site.cluster.post(i, &path, body)?;
        if answer.status == 202 { Ok(()) } else { Err(format!("{answer:?}")) }
    });
}
