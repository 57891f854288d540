//! Repeats the fencing faults many times, on several clusters at once.

#![cfg(all_tests)]

use std::thread;

use crate::support::{Cluster, Options};

use super::faults::{Fault, check_fault};
use super::heartbeats::Heartbeats;

const CLUSTERS: usize = 4;
const ROUNDS: usize = 25;

const FAULTS: &[Fault] = &[
    Fault::Killed,
    Fault::Stopped,
    Fault::Frozen(0),
    Fault::Cut,
    Fault::ClockJump,
    Fault::Restarted,
    Fault::Frozen(1),
    Fault::KilledWithGuardians,
    Fault::StoppedWithGuardians,
];

#[test]
fn killed_restarted_or_paused_worker_is_fenced() {
    let dir = tempfile::tempdir().expect("no temp dir");
    let heartbeats = Heartbeats::new(dir.path());
    let actions = Box::leak(heartbeats.action().into_boxed_str());
    let mut cluster = Cluster::start(&Options { actions, lease_ttl: "2s", ..Options::default() });
    for fault in [Fault::Killed, Fault::Restarted, Fault::Stopped] {
        check_fault(&mut cluster, &heartbeats, fault);
    }
}

#[test]
fn shared_process_is_fenced() {
    let dir = tempfile::tempdir().expect("no temp dir");
    let heartbeats = Heartbeats::new(dir.path());
    let actions = Box::leak(heartbeats.shared_action().into_boxed_str());
    let mut cluster = Cluster::start(&Options { actions, lease_ttl: "2s", ..Options::default() });
    for fault in [Fault::Killed, Fault::Stopped] {
        check_fault(&mut cluster, &heartbeats, fault);
    }
}

#[test]
#[ignore = "needs only root"]
fn run_ends_when_its_guardians_fail_with_the_worker() {
    let dir = tempfile::tempdir().expect("no temp dir");
    let heartbeats = Heartbeats::new(dir.path());
    let actions = Box::leak(heartbeats.action().into_boxed_str());
    let mut cluster = Cluster::start(&Options { actions, lease_ttl: "2s", ..Options::default() });
    for fault in [Fault::KilledWithGuardians, Fault::StoppedWithGuardians] {
        check_fault(&mut cluster, &heartbeats, fault);
    }
}

#[test]
fn run_without_a_namespace_ends_when_all_are_paused() {
    let dir = tempfile::tempdir().expect("no temp dir");
    let heartbeats = Heartbeats::new(dir.path());
    let actions =
        Box::leak(format!("{}private_pids = false\n", heartbeats.action()).into_boxed_str());
    let mut cluster = Cluster::start(&Options { actions, lease_ttl: "2s", ..Options::default() });
    check_fault(&mut cluster, &heartbeats, Fault::StoppedWithGuardians);
}

#[test]
#[ignore = "takes minutes, and needs root, network namespaces, cgroups and libfaketime"]
fn no_runs_overlap_across_a_hundred_lost_workers() {
    let cluster = |number: usize| {
        let dir = tempfile::tempdir().expect("no temp dir");
        let heartbeats = Heartbeats::new(dir.path());
        let action = if number == 0 { heartbeats.shared_action() } else { heartbeats.action() };
        let actions = Box::leak(action.into_boxed_str());
        let options =
            Options { actions, simulate_hosts: true, lease_ttl: "2s", ..Options::default() };
        let mut cluster = Cluster::start(&options);
        for round in 0..ROUNDS {
            check_fault(&mut cluster, &heartbeats, FAULTS[(number + round) % FAULTS.len()]);
        }
    };
    thread::scope(|scope| {
        let clusters: Vec<_> =
            (0..CLUSTERS).map(|number| scope.spawn(move || cluster(number))).collect();
        for cluster in clusters {
            cluster.join().expect("thread panicked");
        }
    });
}
