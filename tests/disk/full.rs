//! On a full disk, new work is rejected, while accepted work and operations that free space continue.

use serde_json::json;

use super::House;
use crate::actions::scripts::{begin, over};
use crate::actions::wait_for_newest_level;
use crate::harness::disk::Disk;
use crate::harness::machine::Machine;
use crate::harness::{Cluster, Options, wait_for};
use crate::notifications::servers::Receiver;

/// Free space between the two thresholds: too little for new work, but enough to continue.
const FEW: u64 = 48 << 20;

/// A lease TTL that outlasts an election on a busy machine.
const KEPT: &str = "6s";

#[test]
#[ignore = "needs root and loop devices"]
fn leader_with_a_full_disk_steps_down() {
    let house = House::start(1);
    house.make_leader(0);
    // The replica continues on its reserve.
    house.disks[0].fill(20 << 20);
    wait_for("another leader", || match house.cluster.leader() {
        0 => Err("replica 0 is still the leader"),
        _ => Ok(()),
    });
    // Leave only the worker on the full disk. Its output must not wait for free space there.
    for replica in &house.cluster.replicas[1..] {
        let drain = format!("/api/v0/workers/{}/drain", replica.id);
        wait_for("a worker to be drained", || {
            let answer = house.cluster.post(1, &drain, "")?;
            if answer.status == 202 { Ok(()) } else { Err(format!("{answer:?}")) }
        });
    }
    house.works(1);
    house.warns(0, "the disk is full");
    house.warns(0, "free some space");
    let refused =
        house.cluster.post(0, "/api/v0/jobs", r#"{"action":"say"}"#).expect("request failed");
    assert_eq!((refused.status, refused.error_code().as_str()), (507, "INSUFFICIENT_STORAGE"));

    house.disks[0].clear();
    house.works(0);
    let status = house.status(0).expect("no status");
    assert!(!status["warnings"].to_string().contains("full"), "{status}");
}

#[test]
#[ignore = "needs root and loop devices"]
fn full_disks_keep_runs_and_allow_compaction() {
    let house = House::with_leases(3, KEPT);
    let cluster = &house.cluster;
    for _ in 0..30 {
        house.works(0);
    }
    let long = cluster.submit(0, r#"{"action":"long"}"#);
    cluster.wait_for_status(0, &long, "running");
    for disk in &house.disks {
        disk.fill(FEW);
    }
    wait_for("new work to be refused", || {
        let answer = cluster.post(1, "/api/v0/jobs", r#"{"action":"say"}"#)?;
        if answer.status == 507 { Ok(()) } else { Err(format!("{answer:?}")) }
    });
    // Wait for longer than the lease TTL, to show that leases are still renewed.
    let lease = cluster.job(0, &long)["attempts"][0]["lease"].clone();
    let renewed = |from: &str| {
        let workers = cluster.get(0, "/api/v0/workers")?.json();
        let at = workers["workers"][0]["heartbeatExpiration"].as_str().unwrap_or_default();
        if at > from { Ok(at.to_owned()) } else { Err(workers.to_string()) }
    };
    let mut at = String::new();
    for _ in 0..4 {
        at = wait_for("a renewal", || renewed(&at));
    }
    let job = cluster.job(0, &long);
    assert_eq!(
        (&job["status"], &job["attempts"][0]["lease"]),
        (&"running".into(), &lease),
        "{job}"
    );

    let settings = r#"{"jobHistoryCompactionEnabled":true,"jobHistoryToKeep":5}"#;
    let answer = cluster.post(0, "/api/v0/meta/settings", settings).expect("request failed");
    assert_eq!(answer.status, 202, "{answer:?}");
    let run = cluster.submit(0, r#"{"action":"onlinegc_joblogs"}"#);
    cluster.wait_for_status(0, &run, "done");
    let listed = cluster.get(0, "/api/v0/jobs?limit=100").expect("request failed").json();
    let count = listed["jobs"].as_array().map(Vec::len);
    assert!(count.is_some_and(|count| count <= 8), "{count:?} jobs are left");

    for disk in &house.disks {
        disk.clear();
    }
    house.works(2);
}

#[test]
#[ignore = "needs root and loop devices"]
fn replicas_survive_completely_full_disks() {
    let mut house = House::with_leases(3, KEPT);
    house.works(0);
    let long = house.cluster.submit(0, r#"{"action":"long"}"#);
    house.cluster.wait_for_status(0, &long, "running");
    let reserves: Vec<_> =
        house.cluster.replicas.iter().map(|replica| replica.data_dir.join("reserve")).collect();
    let held = |path: &std::path::Path| std::fs::metadata(path).map_or(0, |found| found.len());
    let are_held = || {
        let all: Vec<_> = reserves.iter().map(|path| held(path)).collect();
        if all.iter().all(|bytes| *bytes == 48 << 20) { Ok(()) } else { Err(all) }
    };
    wait_for("the reserve to be allocated", are_held);
    for disk in &house.disks {
        disk.fill(0);
    }
    wait_for("new work to be refused", || {
        let answer = house.cluster.post(1, "/api/v0/jobs", r#"{"action":"say"}"#)?;
        if answer.status == 507 { Ok(()) } else { Err(format!("{answer:?}")) }
    });
    // Each renewal writes a log entry to every disk.
    let mut at = String::new();
    for _ in 0..4 {
        at = wait_for("a renewal", || {
            let workers = house.cluster.get(0, "/api/v0/workers")?.json();
            let next = workers["workers"][0]["heartbeatExpiration"].as_str().unwrap_or_default();
            if next > at.as_str() { Ok(next.to_owned()) } else { Err(workers.to_string()) }
        });
    }
    for i in 0..3 {
        assert!(!house.cluster.has_ended(i), "{}", house.cluster.log_tail(i));
        assert_eq!(house.cluster.job(i, &long)["status"], "running");
    }
    // A restarted replica starts on its reserve.
    house.cluster.kill(2);
    house.cluster.spawn(2);
    house.cluster.wait_until_whole();
    assert_eq!(house.cluster.job(2, &long)["id"], long.as_str());

    for disk in &house.disks {
        disk.clear();
    }
    house.works(2);
    wait_for("the reserve to be allocated again", are_held);
}

#[test]
#[ignore = "needs root and loop devices"]
fn a_failed_job_is_reported_while_the_disk_is_full() {
    let (disk, receiver) = (Disk::new(), Receiver::start(0));
    let cluster = Cluster::for_machines(Options {
        replicas: 1,
        data_dirs: vec![disk.mount.join("data")],
        ..Options::default()
    })
    .started();
    let _machine = Machine::new(&cluster, "[worker]\ndeclared_actions = true").start(&cluster);
    wait_for_newest_level(&cluster);
    let go = cluster.dir().join("go");
    // More output than the job's pipe and the worker's usual buffer hold.
    cluster.apply(&format!(
        "[notifiers.ops]\nwebhook.url = '{}'\n[actions.fail]\nnotify.failure = 'ops'\nmerge_stderr = true\n\
         shell = 'echo up; until [ -e {} ]; do sleep 0.1; done; seq 50000; echo no space; exit 3'",
        receiver.url,
        go.display()
    ));
    let failing = begin(&cluster, &json!({"action": "fail"}));
    disk.fill(FEW);
    wait_for("new work to be refused", || {
        let answer = cluster.post(0, "/api/v0/jobs", r#"{"action":"sleep"}"#)?;
        if answer.status == 507 { Ok(()) } else { Err(format!("{answer:?}")) }
    });
    std::fs::write(go, "").unwrap();
    let ended = over(&cluster, &failing);
    ended.failed("code 3");
    assert_eq!(ended.out.last().unwrap(), "no space");
    assert!(ended.rest.contains("output before these last lines was dropped"), "{}", ended.rest);
    let message = receiver.requests(1)[0].body.to_string();
    assert!(message.contains("no space"), "{message}");
}
