//! Fencing of remote workers. Each case gets its own worker, and all cases run at once.

use serde_json::{Value, json};

use crate::harness::machine::Machine;
use crate::harness::mishap::Mishap::{
    CutFromAll, CutFromOne, Frozen, Jumped, Killed, KilledWhole, Restarted, Stopped, StoppedWhole,
};
use crate::harness::mishap::{Mishap, Way};
use crate::harness::records::{ms_of, now_ms};
use crate::harness::{Cluster, Options};

use super::beats::Beats;

/// Remote workers that each run a heartbeat job, and a spare that takes over their jobs.
struct Scene {
    victims: Vec<(Machine, String)>,
    _spare: Machine,
    beats: Beats,
    cluster: Cluster,
}

impl Scene {
    fn new(count: usize, has_hosts: bool, lease_ttl: &str) -> Self {
        let options = Options { has_hosts, spare_hosts: count, ..Options::default() };
        let cluster = Cluster::for_machines(options).started();
        let beats = Beats::new(cluster.dir());
        let machine = |label: &str| {
            let worker = format!("[worker]\nlease_ttl = '{lease_ttl}'\nlabels.{label} = ''\n");
            Machine::new(&cluster, &(worker + &beats.action()))
        };
        let victim = |i| {
            let machine = machine(&format!("case{i}"));
            let machine = if has_hosts { machine.on(3 + i) } else { machine }.start(&cluster);
            let job = json!({"action": "beat", "where": format!("case{i} || spare")});
            (machine, cluster.submit(0, &job.to_string()))
        };
        let victims: Vec<_> = (0..count).map(victim).collect();
        for (_, job) in &victims {
            beats.wait_for(job);
        }
        Self { victims, _spare: machine("spare").start(&cluster), beats, cluster }
    }
}

fn are_fenced(cases: &[&[Mishap]], has_hosts: bool) {
    let Scene { victims, beats, cluster, .. } = &mut Scene::new(cases.len(), has_hosts, "4s");
    let mut befallen = Vec::new();
    for (i, case) in cases.iter().enumerate() {
        befallen.extend(case.iter().map(|mishap| (i, mishap.befall(&mut victims[i].0, cluster))));
    }
    for (_, id) in &*victims {
        cluster.wait_for_status(0, id, "done");
        assert_eq!(beats.alive(id), Vec::<String>::new(), "orphaned processes");
    }
    for (i, befallen) in befallen {
        befallen.heal(&mut victims[i].0, cluster);
    }
    // The returning worker must not write or report anything under its lost lease.
    for ((machine, id), case) in victims.iter().zip(cases) {
        machine.wait_until(cluster, "running");
        let job = cluster.job(0, id);
        beats.are_fenced(&job);
        assert_eq!(job["status"], "done", "{case:?}: {job}");
        assert_eq!(job["attempts"][0]["end"], "worker_dead", "{case:?}: {job}");
    }
}

#[test]
fn killed_restarted_or_paused_worker_is_fenced() {
    are_fenced(&[&[Killed], &[Restarted], &[Stopped]], false);
}

#[test]
#[ignore = "needs root, network namespaces, cgroups and libfaketime"]
fn partitioned_or_frozen_worker_is_fenced() {
    let cases: &[&[Mishap]] = &[
        &[CutFromAll(Way::Both)],
        &[CutFromAll(Way::In)],
        &[CutFromAll(Way::Out)],
        &[Jumped(-3_600), CutFromAll(Way::Both)],
        &[Jumped(3_600), Stopped],
        &[Frozen],
        &[KilledWhole],
        &[StoppedWhole],
    ];
    are_fenced(cases, true);
}

#[test]
#[ignore = "needs root, network namespaces and libfaketime"]
fn partial_partition_or_clock_jump_keeps_the_job() {
    let cuts = [Way::Both, Way::In, Way::Out].map(CutFromOne);
    let cases = [[Jumped(3 * 3_600), Jumped(-3 * 3_600)].as_slice(), &cuts].concat();
    let Scene { victims, beats, cluster, .. } = &mut Scene::new(cases.len(), true, "12s");
    for ((machine, _), case) in victims.iter_mut().zip(&cases) {
        case.befall(machine, cluster);
    }
    // A lease that expires this late was renewed after the lease from the time of the fault had expired.
    let beyond = now_ms() + 2 * 12_000;
    for ((machine, id), case) in victims.iter().zip(&cases) {
        machine.wait_for(cluster, "a later lease", |worker| {
            worker["heartbeatExpiration"].as_str().map(ms_of) > Some(beyond)
        });
        let job = cluster.job(0, id);
        assert!(job["status"] == "running" && job["attempt"] == 1, "{case:?}: {job}");
        assert!(!beats.alive(id).is_empty(), "{case:?}");
    }
    let is_warned = |worker: &Value| worker["warnings"].to_string().contains("clock");
    for (i, (machine, _)) in victims[..2].iter().enumerate() {
        machine.writes("log", "clock");
        machine.wait_for(cluster, "a warning", is_warned);
        cluster.hosts().set_clock(3 + i, 0);
        machine.wait_for(cluster, "the warning to clear", |worker| !is_warned(worker));
    }
}
