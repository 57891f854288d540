//! Injects and heals each fault.

use rustix::process::Signal;
use stint_test_rng::Rng;

use crate::support::freezer::{Frozen, freezers};
use crate::support::guardians::{guardians, signal};
use crate::support::remote::RemoteWorker;
use crate::support::wait_for;
use crate::support::worker_fault::{ActiveFault, Direction, WorkerFault};

use super::deployment::Deployment;
use super::matrix::{Cell, Fault, FaultTarget};

/// An active fault, with the state needed to heal it.
pub(super) struct InjectedFault {
    fault: Fault,
    /// The indexes of the affected replicas, or of the affected remote worker.
    pub(super) victims: Vec<usize>,
    frozen: Vec<Frozen>,
    stopped: Vec<u32>,
    targets_worker: bool,
    remote_fault: Option<ActiveFault>,
}

/// Clock jump in seconds for a single host, which the others detect as wrong.
const SINGLE_CLOCK_JUMP: i64 = 3_600;

/// Clock jump in seconds for a majority. Cluster time follows it, and stands still for as long afterwards.
const MAJORITY_CLOCK_JUMP: i64 = 5;

/// Number of jobs in an overload.
const BURST: usize = 256;

/// Resolves a target to the current indexes.
pub(super) fn victims(deployment: &Deployment, target: FaultTarget, rng: &mut Rng) -> Vec<usize> {
    let leader = deployment.cluster.leader();
    let others: Vec<_> = (0..deployment.count()).filter(|i| *i != leader).collect();
    let other = others[rng.index(others.len())];
    match target {
        FaultTarget::Leader => vec![leader],
        FaultTarget::Follower => vec![other],
        // Two replicas break the quorum of both three and four members.
        FaultTarget::Majority => vec![leader, other],
        FaultTarget::All => (0..deployment.count()).collect(),
        FaultTarget::Worker => {
            let ids = deployment.cluster.replicas.iter().map(|replica| replica.id.clone());
            vec![busy_worker(deployment, ids).unwrap_or(other)]
        }
        FaultTarget::Remote => vec![
            busy_worker(deployment, deployment.remotes.iter().map(RemoteWorker::id)).unwrap_or(0),
        ],
    }
}

/// Returns the index of one of these workers that runs a heartbeat job.
fn busy_worker(deployment: &Deployment, mut ids: impl Iterator<Item = String>) -> Option<usize> {
    let listed =
        deployment.cluster.get(0, "/api/v0/jobs?action=beat&running=true&limit=10").ok()?.json();
    let jobs = listed["jobs"].as_array()?;
    ids.position(|id| jobs.iter().any(|job| job["workerID"] == id))
}

/// Maps a fault to its equivalent for a remote worker.
fn worker_fault(fault: Fault) -> WorkerFault {
    match fault {
        Fault::Kill => WorkerFault::Killed,
        Fault::Stop => WorkerFault::Stopped,
        Fault::KillTree => WorkerFault::KilledWithGuardians,
        Fault::StopTree => WorkerFault::StoppedWithGuardians,
        Fault::Freeze => WorkerFault::Frozen,
        Fault::Partition => WorkerFault::CutFromAll(Direction::Both),
        Fault::OneWay => WorkerFault::CutFromAll(Direction::In),
        Fault::Bridge => WorkerFault::CutFromOne(Direction::Both),
        Fault::Loss => WorkerFault::Lossy,
        Fault::Clock => WorkerFault::ClockJump(SINGLE_CLOCK_JUMP),
        Fault::Restart => WorkerFault::Terminated,
        Fault::Full
        | Fault::Hang
        | Fault::Eio
        | Fault::Wipe
        | Fault::Rollback
        | Fault::Overload => {
            panic!("{fault} does not apply to a remote worker")
        }
    }
}

impl InjectedFault {
    pub(super) fn new(deployment: &mut Deployment, (fault, target): Cell, rng: &mut Rng) -> Self {
        let victims = victims(deployment, target, rng);
        let targets_worker = target == FaultTarget::Worker;
        let mut injected_fault = Self {
            fault,
            victims,
            frozen: Vec::new(),
            stopped: Vec::new(),
            targets_worker,
            remote_fault: None,
        };
        if target == FaultTarget::Remote {
            let remote = &mut deployment.remotes[injected_fault.victims[0]];
            injected_fault.remote_fault =
                Some(worker_fault(fault).inject(remote, &deployment.cluster));
        } else if fault == Fault::Overload {
            deployment.cluster.submit_many(BURST, &serde_json::json!({"action": "spin"}));
        } else if targets_worker {
            injected_fault.inject_into_worker(deployment);
        } else {
            injected_fault.inject(deployment);
        }
        injected_fault
    }

    fn inject(&mut self, deployment: &mut Deployment) {
        let all: Vec<_> = (0..deployment.count()).collect();
        for &i in &self.victims {
            let others = all.iter().copied().filter(|other| *other != i);
            match self.fault {
                Fault::Kill | Fault::Restart | Fault::Overload => {}
                Fault::Stop => deployment.cluster.pause(i),
                Fault::KillTree | Fault::StopTree => {
                    let guardians = guardians(deployment.cluster.pid(i));
                    // Stop the replica first, so that it cannot react to what happens to its guardians.
                    deployment.cluster.pause(i);
                    if self.fault == Fault::KillTree {
                        signal(&guardians, Signal::KILL);
                    } else {
                        signal(&guardians, Signal::STOP);
                        self.stopped.extend(guardians);
                    }
                }
                Fault::Freeze => {
                    self.frozen.push(Frozen::new(&freezers()[0], deployment.cluster.pid(i)));
                }
                Fault::Partition => {
                    for other in others {
                        deployment.cluster.hosts().drop_incoming(i, other);
                        deployment.cluster.hosts().drop_incoming(other, i);
                    }
                }
                Fault::OneWay => {
                    others.for_each(|other| deployment.cluster.hosts().drop_incoming(i, other));
                }
                Fault::Bridge => {
                    for first in others.clone() {
                        let peers = others.clone().filter(|other| *other != first);
                        peers.for_each(|other| {
                            deployment.cluster.hosts().drop_incoming(first, other);
                        });
                    }
                }
                Fault::Loss => deployment.cluster.hosts().drop_randomly(i, "0.3"),
                Fault::Clock => {
                    let offset_seconds = if self.victims.len() == 1 {
                        SINGLE_CLOCK_JUMP
                    } else {
                        MAJORITY_CLOCK_JUMP
                    };
                    deployment.cluster.hosts().set_clock(i, offset_seconds);
                }
                Fault::Full => deployment.disks[i].fill(20 << 20),
                Fault::Hang => deployment.disks[i].freeze(),
                Fault::Eio => deployment.disks[i].fail(),
                Fault::Wipe => {
                    deployment.cluster.kill(i);
                    deployment.wipe_disk(i);
                }
                Fault::Rollback => {
                    deployment.cluster.kill(i);
                    deployment.copy_disk(i);
                    deployment.cluster.spawn(i);
                }
            }
        }
        // These faults hit all victims at the same time.
        if matches!(self.fault, Fault::Kill | Fault::KillTree) {
            self.victims.iter().for_each(|i| deployment.cluster.kill(*i));
        }
        if self.fault == Fault::Restart {
            self.victims.iter().for_each(|i| deployment.cluster.send_sigterm(*i));
            for &i in &self.victims {
                deployment.cluster.wait_for_exit(i);
            }
        }
    }

    fn inject_into_worker(&mut self, deployment: &Deployment) {
        let i = self.victims[0];
        let guardians = guardians(deployment.cluster.pid(i));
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
            Fault::Restart => post_to_worker(deployment, i, "drain", r#"{"limit":"1s"}"#),
            Fault::KillTree
            | Fault::StopTree
            | Fault::Partition
            | Fault::OneWay
            | Fault::Bridge
            | Fault::Loss
            | Fault::Clock
            | Fault::Full
            | Fault::Hang
            | Fault::Eio
            | Fault::Wipe
            | Fault::Rollback
            | Fault::Overload => panic!("{} does not apply to a worker alone", self.fault),
        }
    }

    /// Heals the fault and restarts any stopped processes.
    pub(super) fn heal(mut self, deployment: &mut Deployment) {
        if let Some(active_fault) = self.remote_fault {
            return active_fault
                .heal(&mut deployment.remotes[self.victims[0]], &deployment.cluster);
        }
        if self.fault == Fault::Overload {
            return cancel_burst(deployment);
        }
        self.frozen.clear();
        signal(&self.stopped, Signal::CONT);
        if self.targets_worker {
            if self.fault == Fault::Restart {
                post_to_worker(deployment, self.victims[0], "resume", "");
            }
            return;
        }
        for &i in &self.victims {
            match self.fault {
                Fault::Kill | Fault::KillTree | Fault::Restart => deployment.cluster.spawn(i),
                Fault::Stop | Fault::StopTree => deployment.cluster.resume(i),
                Fault::Freeze | Fault::Overload => {}
                Fault::Partition | Fault::OneWay | Fault::Bridge | Fault::Loss => {
                    (0..deployment.count())
                        .for_each(|i| deployment.cluster.hosts().clear_filters(i));
                }
                Fault::Clock => deployment.cluster.hosts().set_clock(i, 0),
                Fault::Full => deployment.disks[i].unfill(),
                Fault::Hang => deployment.disks[i].thaw(),
                Fault::Eio => {
                    // The replica has already exited, unless it wrote nothing since the failure.
                    deployment.cluster.kill(i);
                    deployment.disks[i].unmount();
                    deployment.disks[i].recover();
                    deployment.cluster.spawn(i);
                }
                Fault::Wipe => deployment.replace_wiped(i),
                Fault::Rollback => {
                    deployment.cluster.kill(i);
                    deployment.roll_back_disk(i);
                    deployment.cluster.spawn(i);
                }
            }
        }
    }
}

fn cancel_burst(deployment: &Deployment) {
    let body = r#"{"operation":"cancel","filter":{"action":"spin"}}"#;
    wait_for("the burst to be canceled", || {
        let response = deployment.cluster.post(0, "/api/v0/jobs/bulk", body)?;
        let is_done = response.status == 200 && response.json()["matched"] == 0;
        if is_done { Ok(()) } else { Err(format!("{response:?}")) }
    });
}

/// Retries a drain or resume request until it is accepted.
fn post_to_worker(deployment: &Deployment, i: usize, operation: &str, body: &str) {
    let path = format!("/api/v0/workers/{}/{operation}", deployment.cluster.replicas[i].id);
    deployment.cluster.post_until(i, &path, body, 202);
}
