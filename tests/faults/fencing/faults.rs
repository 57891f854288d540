//! Faults that make a replica's worker lose its lease.

use rustix::process::Signal;

use crate::support::Cluster;
use crate::support::freezer::{Frozen, freezers};
use crate::support::guardians::{guardians, signal};

use super::heartbeats::Heartbeats;

/// A way to lose a worker for longer than its lease.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fault {
    /// SIGKILL. The worker restarts after its jobs have run elsewhere.
    Killed,
    /// SIGKILL and an immediate restart.
    Restarted,
    /// SIGSTOP.
    Stopped,
    /// SIGKILL for the worker and its guardians at once.
    KilledWithGuardians,
    /// SIGSTOP for the worker and its guardians.
    StoppedWithGuardians,
    /// Frozen by one of the machine's cgroup hierarchies.
    Frozen(usize),
    /// Its network is cut.
    Cut,
    /// SIGSTOP with the clock an hour ahead. The clock is behind when the worker resumes.
    ClockJump,
}

pub(super) const JOB: &str = r#"{"action":"beat"}"#;

/// Injects the fault into the worker of a heartbeat job, and checks that the next attempt does not overlap
/// the first.
pub(crate) fn check_fault(cluster: &mut Cluster, heartbeats: &Heartbeats, fault: Fault) {
    let (id, victim) = heartbeats.start(cluster, JOB);
    let other = (victim + 1) % cluster.replicas.len();
    let mut frozen = None;
    let guardians = guardians(cluster.pid(victim));
    assert!(!guardians.is_empty(), "job {id} has no guardian");
    match fault {
        Fault::Killed => cluster.kill(victim),
        Fault::Restarted => {
            cluster.kill(victim);
            cluster.spawn(victim);
        }
        Fault::Stopped => cluster.pause(victim),
        Fault::KilledWithGuardians => {
            // Stop the worker first, so that it cannot react to the death of its guardians.
            cluster.pause(victim);
            signal(&guardians, Signal::KILL);
            cluster.kill(victim);
        }
        Fault::StoppedWithGuardians => {
            cluster.pause(victim);
            signal(&guardians, Signal::STOP);
        }
        Fault::Frozen(hierarchy) => {
            let freezers = freezers();
            let freezer = &freezers[hierarchy % freezers.len()];
            frozen = Some(Frozen::new(freezer, cluster.pid(victim)));
        }
        Fault::Cut => cluster.hosts().disconnect(victim),
        Fault::ClockJump => {
            cluster.hosts().set_clock(victim, 3_600);
            cluster.pause(victim);
        }
    }
    let job = cluster.wait_for_status(other, &id, "done");
    heartbeats.assert_fenced(&job);
    match fault {
        Fault::Killed | Fault::KilledWithGuardians => cluster.spawn(victim),
        Fault::Restarted => {}
        Fault::Stopped => cluster.resume(victim),
        Fault::StoppedWithGuardians => {
            signal(&guardians, Signal::CONT);
            cluster.resume(victim);
        }
        Fault::Frozen(_) => drop(frozen),
        Fault::Cut => cluster.hosts().reconnect(victim),
        Fault::ClockJump => {
            cluster.hosts().set_clock(victim, -1_800);
            cluster.resume(victim);
        }
    }
    cluster.wait_until_healthy();
    // The returning worker must not write or report anything under its lost lease.
    let job = cluster.job(victim, &id);
    heartbeats.assert_fenced(&job);
    assert_eq!(job["status"], "done", "{fault:?}: {job}");
    assert_eq!(job["attempts"][0]["end"], "worker_dead", "{fault:?}: {job}");
    if fault == Fault::ClockJump {
        cluster.hosts().set_clock(victim, 0);
    }
}
