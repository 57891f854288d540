//! Injects faults into a remote worker and heals them. Network and clock faults need simulated hosts.

use rustix::process::Signal;

use super::Cluster;
use super::freezer::{Frozen, freezers};
use super::guardians::{guardians, signal};
use super::remote::RemoteWorker;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum WorkerFault {
    /// SIGKILL.
    Killed,
    /// SIGKILL for the worker and its guardians at once.
    KilledWithGuardians,
    /// SIGKILL and an immediate restart, within the lease.
    Restarted,
    /// SIGTERM.
    Terminated,
    /// SIGSTOP.
    Stopped,
    /// SIGSTOP for the worker and its guardians.
    StoppedWithGuardians,
    /// Frozen by a cgroup.
    Frozen,
    /// Packets between the worker and all replicas are dropped.
    CutFromAll(Direction),
    /// Packets between the worker and its current replica are dropped.
    CutFromOne(Direction),
    /// 30% of the packets to the worker are dropped.
    Lossy,
    /// The worker's wall clock is off by this many seconds.
    ClockJump(i64),
}

/// The direction of dropped packets, seen from the worker. Dropping one direction leaves connections half
/// open.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Direction {
    In,
    Out,
    Both,
}

/// A fault that has been injected and not yet healed.
pub(crate) struct ActiveFault {
    worker_fault: WorkerFault,
    stopped: Vec<u32>,
    frozen: Option<Frozen>,
}

impl WorkerFault {
    pub(crate) fn inject(self, remote: &mut RemoteWorker, cluster: &Cluster) -> ActiveFault {
        let (mut stopped, mut frozen) = (Vec::new(), None);
        match self {
            Self::Killed => remote.kill(),
            Self::KilledWithGuardians => {
                // Stop the worker first, so that it cannot react to the death of its guardians.
                remote.signal(Signal::STOP);
                signal(&guardians(remote.pid()), Signal::KILL);
                remote.kill();
            }
            Self::Restarted => {
                remote.kill();
                remote.spawn(cluster);
            }
            Self::Terminated => remote.stop(),
            Self::Stopped => stopped.push(remote.pid()),
            Self::StoppedWithGuardians => {
                stopped = [vec![remote.pid()], guardians(remote.pid())].concat();
            }
            Self::Frozen => frozen = Some(Frozen::new(&freezers()[0], remote.pid())),
            Self::CutFromAll(direction) => {
                (0..cluster.replicas.len()).for_each(|i| cut(remote, cluster, i, direction));
            }
            Self::CutFromOne(direction) => cut(remote, cluster, remote.replica(cluster), direction),
            Self::Lossy => cluster.hosts().drop_randomly(host(remote), "0.3"),
            Self::ClockJump(seconds) => cluster.hosts().set_clock(host(remote), seconds),
        }
        signal(&stopped, Signal::STOP);
        ActiveFault { worker_fault: self, stopped, frozen }
    }
}

impl ActiveFault {
    pub(crate) fn heal(self, remote: &mut RemoteWorker, cluster: &Cluster) {
        match self.worker_fault {
            WorkerFault::Killed | WorkerFault::KilledWithGuardians | WorkerFault::Terminated => {
                remote.spawn(cluster);
            }
            WorkerFault::Restarted => {}
            WorkerFault::Stopped | WorkerFault::StoppedWithGuardians => {
                signal(&self.stopped, Signal::CONT);
            }
            WorkerFault::Frozen => drop(self.frozen),
            WorkerFault::CutFromAll(_) | WorkerFault::CutFromOne(_) | WorkerFault::Lossy => {
                cluster.hosts().clear_filters(host(remote));
            }
            WorkerFault::ClockJump(_) => cluster.hosts().set_clock(host(remote), 0),
        }
    }
}

fn cut(remote: &RemoteWorker, cluster: &Cluster, replica: usize, direction: Direction) {
    if direction != Direction::Out {
        cluster.hosts().drop_incoming(host(remote), replica);
    }
    if direction != Direction::In {
        cluster.hosts().drop_outgoing(host(remote), replica);
    }
}

fn host(remote: &RemoteWorker) -> usize {
    remote.host.expect("not on a simulated host")
}
