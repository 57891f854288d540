//! Fencing when a disk hangs: the one that holds a worker's data and executables, or one that a job has mounted.

#![cfg(all_tests)]

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::support::disk::Disk;
use crate::support::guardians::guardians;
use crate::support::program::STINT;
use crate::support::stall::Stall;
use crate::support::{Cluster, Options, wait_for};

use super::heartbeats::Heartbeats;

/// Enough space for the large debug executables and the data.
const DISK_BYTES: u64 = 1 << 30;

/// Copies the executables to the disk, and returns the path of `stint`.
fn install(disk: &Disk) -> PathBuf {
    let program = disk.mount.join("stint");
    fs::copy(STINT, &program).expect("I/O error");
    fs::copy(format!("{STINT}-guardian"), disk.mount.join("stint-guardian")).expect("I/O error");
    program
}

/// Sets a replica's `only` capacity, which controls where the job can run.
fn set_capacity(cluster: &Cluster, replica: usize, count: u64) {
    let path = format!("/api/v0/workers/{}/capacity", cluster.replicas[replica].id);
    let body = format!(r#"{{"capacityMap":{{"only":{count}}}}}"#);
    cluster.assert_post(1, &path, &body, 202);
}

/// Starts a cluster whose first replica has its data and executables on the disk.
fn cluster(disk: &Disk, stall: &Stall, dir: &Path, actions: &'static str) -> Cluster {
    let data_dirs = vec![disk.mount.join("data")];
    let mut cluster =
        Cluster::prepare(&Options { actions, data_dirs, lease_ttl: "6s", ..Options::default() });
    let program = dir.join("stalled");
    stall.wrap(&install(disk), &program);
    cluster.replicas[0].program = program;
    cluster.spawn_all();
    cluster
}

#[test]
#[ignore = "needs root, loop devices and a cgroup I/O controller"]
fn worker_with_a_hung_disk_is_fenced() {
    let dir = tempfile::tempdir().expect("no temp dir");
    let heartbeats = Heartbeats::new(dir.path());
    let actions = Box::leak(heartbeats.action().into_boxed_str());
    let disk = Disk::with_size(DISK_BYTES);
    let stall = Stall::new(&disk);
    let cluster = cluster(&disk, &stall, dir.path(), actions);
    for _ in 0..2 {
        set_capacity(&cluster, 0, 1);
        set_capacity(&cluster, 1, 0);
        let (id, victim) =
            heartbeats.start(&cluster, r#"{"action":"beat","capacityMap":{"only":1}}"#);
        assert_eq!(victim, 0);
        set_capacity(&cluster, 1, 1);
        let stalled = stall.start();
        let job = cluster.wait_for_status(1, &id, "done");
        heartbeats.assert_fenced(&job);
        assert_eq!(job["attempts"][0]["end"], "worker_dead", "{job}");
        assert_eq!(job["workerID"], cluster.replicas[1].id.as_str(), "{job}");
        drop(stalled);
        cluster.wait_until_healthy();
    }
}

/// Leaving the run's mount namespace blocks the guardian, so that its kill timer fires.
#[test]
#[ignore = "needs root and loop devices"]
fn a_finished_job_survives_its_blocked_guardian() {
    let mut disk = Disk::new();
    let (image, gate) = (disk.mount.join("image"), tempfile::NamedTempFile::new().unwrap());
    assert!(Command::new("mkfs.ext4").arg("-q").arg(&image).arg("16M").status().unwrap().success());
    // Mounts below `/proc` are private to the run.
    let actions = format!(
        "[actions.mount]\nuser = 'root'\nwait_for_background = true\nshell = '''mount -o loop {} /proc/fs && echo > /proc/fs/dirty \
         && echo > {gate} && while [ -s {gate} ]; do sleep 0.01; done'''\n",
        image.display(),
        gate = gate.path().display()
    );
    let actions = Box::leak(actions.into_boxed_str());
    let cluster = Cluster::start(&Options { actions, lease_ttl: "6s", ..Options::one_replica() });
    let id = cluster.submit(0, r#"{"action":"mount"}"#);
    wait_for("the job to mount", || fs::read(&gate).unwrap().pop().ok_or("not yet"));
    let outer = guardians(cluster.pid(0))[0];

    disk.freeze();
    fs::write(&gate, "").unwrap();
    wait_for("the kill timer", || fs::read_link(format!("/proc/{outer}/exe")).err().ok_or("alive"));
    disk.thaw();

    let job = cluster.wait_for_status(0, &id, "done");
    assert_eq!(job["attempt"], 1, "{job}");
}
