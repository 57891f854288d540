//! Fencing of remote workers. Each case gets its own worker, and all cases run at once.

use serde_json::{Value, json};

use crate::support::records::{now_ms, unix_ms};
use crate::support::remote::RemoteWorker;
use crate::support::worker_fault::WorkerFault::{
    ClockJump, CutFromAll, CutFromOne, Frozen, Killed, KilledWithGuardians, Restarted, Stopped,
    StoppedWithGuardians,
};
use crate::support::worker_fault::{Direction, WorkerFault};
use crate::support::{Cluster, Options};

use super::heartbeats::Heartbeats;
use super::refused::OPTIONAL_FEATURES;

/// Remote workers that each run a heartbeat job, and a spare that takes over their jobs.
struct Setup {
    victims: Vec<(RemoteWorker, String)>,
    _spare: RemoteWorker,
    heartbeats: Heartbeats,
    cluster: Cluster,
}

impl Setup {
    fn new(count: usize, simulate_hosts: bool, lease_ttl: &str, refused: &[&str]) -> Self {
        let options = Options { simulate_hosts, spare_hosts: count, ..Options::default() };
        let cluster = Cluster::for_remote_workers(options).start_replicas();
        let heartbeats = Heartbeats::new(cluster.dir());
        let remote = |label: &str| {
            let worker = format!(
                "[worker]\nlease_ttl = '{lease_ttl}'\nfinish_limit = '0s'\nlabels.{label} = ''\n"
            );
            RemoteWorker::new(&cluster, &(worker + &heartbeats.action()))
        };
        let victim = |i: usize| {
            let mut remote = remote(&format!("case{i}"));
            if let Some(features) = refused.get(i) {
                remote = remote.without(features);
            }
            let remote =
                if simulate_hosts { remote.on_host(3 + i) } else { remote }.start(&cluster);
            let job = json!({"action": "beat", "where": format!("case{i} || spare")});
            (remote, cluster.submit(0, &job.to_string()))
        };
        let victims: Vec<_> = (0..count).map(victim).collect();
        for (_, job) in &victims {
            heartbeats.wait_for(job);
        }
        Self { victims, _spare: remote("spare").start(&cluster), heartbeats, cluster }
    }
}

fn assert_fenced(cases: &[&[WorkerFault]], simulate_hosts: bool, refused: &[&str]) {
    let Setup { victims, heartbeats, cluster, .. } =
        &mut Setup::new(cases.len(), simulate_hosts, "4s", refused);
    let mut active_fault = Vec::new();
    for (i, case) in cases.iter().enumerate() {
        active_fault.extend(
            case.iter().map(|worker_fault| (i, worker_fault.inject(&mut victims[i].0, cluster))),
        );
    }
    for (_, id) in &*victims {
        cluster.wait_for_status(0, id, "done");
        assert_eq!(heartbeats.alive(id), Vec::<String>::new(), "orphaned processes");
    }
    for (i, active_fault) in active_fault {
        active_fault.heal(&mut victims[i].0, cluster);
    }
    // The returning worker must not write or report anything under its lost lease.
    for ((remote, id), case) in victims.iter().zip(cases) {
        remote.wait_for_status(cluster, "running");
        let job = cluster.job(0, id);
        heartbeats.assert_fenced(&job);
        assert_eq!(job["status"], "done", "{case:?}: {job}");
        assert_eq!(job["attempts"][0]["end"], "worker_dead", "{case:?}: {job}");
    }
}

#[test]
fn killed_restarted_or_paused_worker_is_fenced() {
    assert_fenced(&[&[Killed], &[Restarted], &[Stopped]], false, &[]);
}

#[cfg(all_tests)]
#[test]
#[ignore = "needs root"]
fn workers_are_fenced_without_each_optional_feature() {
    for fault in [Killed, Restarted, Stopped, StoppedWithGuardians] {
        assert_fenced(&[[fault].as_slice(); OPTIONAL_FEATURES.len()], false, &OPTIONAL_FEATURES);
    }
}

#[cfg(all_tests)]
#[test]
#[ignore = "needs root, network namespaces, cgroups and libfaketime"]
fn partitioned_or_frozen_worker_is_fenced() {
    let cases: &[&[WorkerFault]] = &[
        &[CutFromAll(Direction::Both)],
        &[CutFromAll(Direction::In)],
        &[CutFromAll(Direction::Out)],
        &[ClockJump(-3_600), CutFromAll(Direction::Both)],
        &[ClockJump(3_600), Stopped],
        &[Frozen],
        &[KilledWithGuardians],
        &[StoppedWithGuardians],
    ];
    assert_fenced(cases, true, &[]);
}

#[cfg(all_tests)]
#[test]
#[ignore = "needs root, network namespaces and libfaketime"]
fn partial_partition_or_clock_jump_keeps_the_job() {
    let cuts = [Direction::Both, Direction::In, Direction::Out].map(CutFromOne);
    let cases = [[ClockJump(3 * 3_600), ClockJump(-3 * 3_600)].as_slice(), &cuts].concat();
    let Setup { victims, heartbeats, cluster, .. } = &mut Setup::new(cases.len(), true, "12s", &[]);
    for ((remote, _), case) in victims.iter_mut().zip(&cases) {
        case.inject(remote, cluster);
    }
    // An expiry more than two TTLs away proves that the worker kept renewing its lease during the fault.
    let min_expiry_ms = now_ms() + 2 * 12_000;
    for ((remote, id), case) in victims.iter().zip(&cases) {
        remote.wait_for(cluster, "a later lease", |worker| {
            worker["heartbeatExpiration"].as_str().map(unix_ms) > Some(min_expiry_ms)
        });
        let job = cluster.job(0, id);
        assert!(job["status"] == "running" && job["attempt"] == 1, "{case:?}: {job}");
        assert!(!heartbeats.alive(id).is_empty(), "{case:?}");
    }
    let is_warned = |worker: &Value| worker["warnings"].to_string().contains("clock");
    for (i, (remote, _)) in victims[..2].iter().enumerate() {
        remote.wait_for_text("log", "clock");
        remote.wait_for(cluster, "a warning", is_warned);
        cluster.hosts().set_clock(3 + i, 0);
        remote.wait_for(cluster, "the warning to clear", |worker| !is_warned(worker));
    }
}
