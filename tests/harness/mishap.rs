//! What can befall a machine, and how it is made good again. Networks and clocks need hosts.

use rustix::process::Signal;

use super::Cluster;
use super::freezer::{Frozen, freezers};
use super::guardians::{guardians, signal};
use super::machine::Machine;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mishap {
    /// kill -9.
    Killed,
    /// kill -9, and the guardians of its runs in the same moment.
    KilledWhole,
    /// kill -9, and it starts again at once, within its lease.
    Restarted,
    /// SIGTERM.
    Terminated,
    /// SIGSTOP.
    Stopped,
    /// SIGSTOP, and the guardians of its runs with it.
    StoppedWhole,
    /// Frozen by a cgroup.
    Frozen,
    /// Packets between it and the replicas vanish.
    CutFromAll(Way),
    /// The same for the replica that it is connected to.
    CutFromOne(Way),
    /// Of all packets to it 30 % are lost.
    Lossy,
    /// Its wall clock is wrong by so many seconds.
    Jumped(i64),
}

/// Which packets, as the machine sees it. One direction leaves connections half open.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Way {
    In,
    Out,
    Both,
}

/// A mishap that lasts.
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
                // So that it has no time to do anything about them.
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
    machine.host.expect("it is on a host of its own")
}
