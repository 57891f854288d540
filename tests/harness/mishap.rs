//! Injects faults into a remote worker and heals them. Network and clock faults need simulated hosts.

use rustix::process::Signal;

use super::Cluster;
use super::freezer::{Frozen, freezers};
use super::guardians::{guardians, signal};
use super::machine::Machine;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mishap {
    /// SIGKILL.
    Killed,
    /// SIGKILL for the worker and its guardians at once.
    KilledWhole,
    /// SIGKILL and an immediate restart, within the lease.
    Restarted,
    /// SIGTERM.
    Terminated,
    /// SIGSTOP.
    Stopped,
    /// SIGSTOP for the worker and its guardians.
    StoppedWhole,
    /// Frozen by a cgroup.
    Frozen,
    /// Packets between the worker and all replicas are dropped.
    CutFromAll(Way),
    /// Packets between the worker and its current replica are dropped.
    CutFromOne(Way),
    /// 30% of the packets to the worker are dropped.
    Lossy,
    /// The worker's wall clock is off by this many seconds.
    Jumped(i64),
}

/// The direction of dropped packets, seen from the worker. Dropping one direction leaves connections half
/// open.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Way {
    In,
    Out,
    Both,
}

/// A fault that has been injected and not yet healed.
pub(crate) struct Befallen {
    mishap: Mishap,
    stopped: Vec<u32>,
    frozen: Option<Frozen>,
}

impl Mishap {
    pub(crate) fn befall(self, machine: &mut Machine, cluster: &Cluster) -> Befallen {
        let (mut stopped, mut frozen) = (Vec::new(), None);
        match self {
            Self::Killed => machine.kill(),
            Self::KilledWhole => {
                // Stop the worker first, so that it cannot react to the death of its guardians.
                machine.signal(Signal::STOP);
                signal(&guardians(machine.pid()), Signal::KILL);
                machine.kill();
            }
            Self::Restarted => {
                machine.kill();
                machine.spawn(cluster);
            }
            Self::Terminated => machine.stop(),
            Self::Stopped => stopped.push(machine.pid()),
            Self::StoppedWhole => {
                stopped = [vec![machine.pid()], guardians(machine.pid())].concat();
            }
            Self::Frozen => frozen = Some(Frozen::new(&freezers()[0], machine.pid())),
            Self::CutFromAll(way) => {
                (0..cluster.replicas.len()).for_each(|i| cut(machine, cluster, i, way));
            }
            Self::CutFromOne(way) => cut(machine, cluster, machine.replica(cluster), way),
            Self::Lossy => cluster.hosts().lose(host(machine), "0.3"),
            Self::Jumped(seconds) => cluster.hosts().set_clock(host(machine), seconds),
        }
        signal(&stopped, Signal::STOP);
        Befallen { mishap: self, stopped, frozen }
    }
}

impl Befallen {
    pub(crate) fn heal(self, machine: &mut Machine, cluster: &Cluster) {
        match self.mishap {
            Mishap::Killed | Mishap::KilledWhole | Mishap::Terminated => machine.spawn(cluster),
            Mishap::Restarted => {}
            Mishap::Stopped | Mishap::StoppedWhole => signal(&self.stopped, Signal::CONT),
            Mishap::Frozen => drop(self.frozen),
            Mishap::CutFromAll(_) | Mishap::CutFromOne(_) | Mishap::Lossy => {
                cluster.hosts().hear(host(machine));
            }
            Mishap::Jumped(_) => cluster.hosts().set_clock(host(machine), 0),
        }
    }
}

fn cut(machine: &Machine, cluster: &Cluster, replica: usize, way: Way) {
    if way != Way::Out {
        cluster.hosts().deafen(host(machine), replica);
    }
    if way != Way::In {
        cluster.hosts().mute(host(machine), replica);
    }
}

fn host(machine: &Machine) -> usize {
    machine.host.expect("not on a simulated host")
}
