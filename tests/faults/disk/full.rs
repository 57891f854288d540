//! On a full disk, new work is rejected, while accepted work and operations that free space continue.

use serde_json::json;

use super::DiskCluster;
use crate::integration::actions::scripts::{start_job, wait_for_finish};
use crate::integration::notifications::servers::Receiver;
use crate::support::disk::Disk;
use crate::support::remote::RemoteWorker;
use crate::support::{Cluster, Options, wait_for};

/// Free space between the two thresholds: too little for new work, but enough to continue.
const LOW_SPACE: u64 = 48 << 20;

/// A lease TTL that outlasts an election on a busy machine.
const LEASE_TTL: &str = "6s";

/// Waits until a worker has renewed its lease several times.
fn wait_for_renewals(cluster: &Cluster) {
    let mut expiry = String::new();
    for _ in 0..4 {
        expiry = wait_for("a renewal", || {
            let workers = cluster.get(0, "/api/v0/workers")?.json();
            let next = workers["workers"][0]["heartbeatExpiration"].as_str().unwrap_or_default();
            if next > expiry.as_str() { Ok(next.to_owned()) } else { Err(workers.to_string()) }
        });
    }
}

#[test]
#[ignore = "needs root and loop devices"]
fn leader_with_a_full_disk_steps_down() {
    let setup = DiskCluster::start(1);
    setup.cluster.make_leader(0, 0);
    // The replica continues on its reserve.
    setup.disks[0].fill(20 << 20);
    wait_for("another leader", || match setup.cluster.leader() {
        0 => Err("replica 0 is still the leader"),
        _ => Ok(()),
    });
    // Leave only the worker on the full disk. Its output must not wait for free space there.
    for replica in &setup.cluster.replicas[1..] {
        let drain = format!("/api/v0/workers/{}/drain", replica.id);
        setup.cluster.post_until(1, &drain, "", 202);
    }
    setup.assert_runs_job(1);
    setup.wait_for_warning(0, "the disk is full");
    setup.wait_for_warning(0, "free some space");
    // As a follower, it passes submissions on.
    setup.assert_runs_job(0);

    setup.disks[0].unfill();
    setup.assert_runs_job(0);
    let status = setup.status(0).expect("no status");
    assert!(!status["warnings"].to_string().contains("full"), "{status}");
}

#[test]
#[ignore = "needs root and loop devices"]
fn full_disks_keep_runs_and_allow_compaction() {
    let setup = DiskCluster::with_lease_ttl(3, LEASE_TTL);
    let cluster = &setup.cluster;
    for _ in 0..30 {
        setup.assert_runs_job(0);
    }
    let long = cluster.submit(0, r#"{"action":"long"}"#);
    cluster.wait_for_status(0, &long, "running");
    for disk in &setup.disks {
        disk.fill(LOW_SPACE);
    }
    cluster.post_until(1, "/api/v0/jobs", r#"{"action":"say"}"#, 507);
    // Wait for longer than the lease TTL, to show that leases are still renewed.
    let lease = cluster.job(0, &long)["attempts"][0]["lease"].clone();
    wait_for_renewals(cluster);
    let job = cluster.job(0, &long);
    assert_eq!(
        (&job["status"], &job["attempts"][0]["lease"]),
        (&"running".into(), &lease),
        "{job}"
    );

    let settings = r#"{"jobHistoryCompactionEnabled":true,"jobHistoryToKeep":5}"#;
    cluster.assert_post(0, "/api/v0/meta/settings", settings, 202);
    cluster.run_job(0, r#"{"action":"onlinegc_joblogs"}"#);
    let listed = cluster.get_json(0, "/api/v0/jobs?limit=100");
    let count = listed["jobs"].as_array().map(Vec::len);
    assert!(count.is_some_and(|count| count <= 8), "{count:?} jobs are left");

    for disk in &setup.disks {
        disk.unfill();
    }
    setup.assert_runs_job(2);
}

#[test]
#[ignore = "needs root and loop devices"]
fn replicas_survive_completely_full_disks() {
    let mut setup = DiskCluster::with_lease_ttl(3, LEASE_TTL);
    setup.assert_runs_job(0);
    let long = setup.cluster.submit(0, r#"{"action":"long"}"#);
    setup.cluster.wait_for_status(0, &long, "running");
    let reserves: Vec<_> =
        setup.cluster.replicas.iter().map(|replica| replica.data_dir.join("reserve")).collect();
    let file_size =
        |path: &std::path::Path| std::fs::metadata(path).map_or(0, |metadata| metadata.len());
    let reserves_allocated = || {
        let sizes: Vec<_> = reserves.iter().map(|path| file_size(path)).collect();
        if sizes.iter().all(|bytes| *bytes == 48 << 20) { Ok(()) } else { Err(sizes) }
    };
    wait_for("the reserve to be allocated", reserves_allocated);
    for disk in &setup.disks {
        disk.fill(0);
    }
    setup.cluster.post_until(1, "/api/v0/jobs", r#"{"action":"say"}"#, 507);
    // Each renewal writes a log entry to every disk.
    wait_for_renewals(&setup.cluster);
    for i in 0..3 {
        assert!(!setup.cluster.reap_if_exited(i), "{}", setup.cluster.log_tail(i));
        assert_eq!(setup.cluster.job(i, &long)["status"], "running");
    }
    // A restarted replica starts on its reserve.
    setup.cluster.kill(2);
    setup.cluster.spawn(2);
    setup.cluster.wait_until_healthy();
    assert_eq!(setup.cluster.job(2, &long)["id"], long.as_str());

    for disk in &setup.disks {
        disk.unfill();
    }
    setup.assert_runs_job(2);
    wait_for("the reserve to be allocated again", reserves_allocated);
}

#[test]
#[ignore = "needs root and loop devices"]
fn a_failed_job_is_reported_while_the_disk_is_full() {
    let (disk, receiver) = (Disk::new(), Receiver::start(0));
    let cluster = Cluster::for_remote_workers(Options {
        data_dirs: vec![disk.mount.join("data")],
        ..Options::one_replica()
    })
    .start_replicas();
    let _remote = RemoteWorker::new(&cluster, "[worker]\ndeclared_actions = true").start(&cluster);
    cluster.wait_for_newest_level();
    let go = cluster.dir().join("go");
    // More output than the job's pipe and the worker's usual buffer hold.
    cluster.apply(&format!(
        "[notifiers.ops]\nwebhook.url = '{}'\n[actions.fail]\nnotify.failure = 'ops'\nmerge_stderr = true\n\
         shell = 'echo up; until [ -e {} ]; do sleep 0.1; done; seq 50000; echo no space; exit 3'",
        receiver.url,
        go.display()
    ));
    let failing = start_job(&cluster, &json!({"action": "fail"}));
    disk.fill(LOW_SPACE);
    cluster.post_until(0, "/api/v0/jobs", r#"{"action":"sleep"}"#, 507);
    std::fs::write(go, "").unwrap();
    let finished = wait_for_finish(&cluster, &failing);
    finished.assert_failed("code 3");
    assert_eq!(finished.out.last().unwrap(), "no space");
    assert!(
        finished.rest.contains("output before these last lines was dropped"),
        "{}",
        finished.rest
    );
    let message = receiver.requests(1)[0].body.to_string();
    assert!(message.contains("no space"), "{message}");
}
