//! A virtual machine is cloned with its memory, and the worker in the clone is restarted.

#![cfg(all_tests)]

use std::fs;

use rustix::process::Signal;

use super::{assert_first_attempt, cluster, heartbeat_worker, start_heartbeat_job};
use crate::faults::fencing::heartbeats::Heartbeats;
use crate::support::Cluster;
use crate::support::cluster::path;
use crate::support::remote::RemoteWorker;

/// Starts a second worker with the same identity, boot id, device and inode. Like a clone, it sees neither the
/// original's lock nor its runs.
fn clone_of(original: &RemoteWorker, cluster: &Cluster) -> RemoteWorker {
    fs::remove_file(original.file("data/worker.lock")).expect("I/O error");
    fs::rename(original.file("data/runs"), original.file("runs")).expect("I/O error");
    let [data, config] = ["data", "worker.toml"].map(|name| original.file(name));
    let mut clone =
        RemoteWorker::with_args(&["--data-dir", path(&data), "--config", path(&config)]);
    clone.spawn(cluster);
    clone
}

#[test]
fn a_clone_waits_for_the_lease_of_an_unreachable_original() {
    let cluster = cluster(1);
    let heartbeats = Heartbeats::new(cluster.dir());
    let original = heartbeat_worker(&cluster, &heartbeats, "a", "");
    let id = start_heartbeat_job(&cluster, &heartbeats, "a");
    original.signal(Signal::STOP);
    let _clone = clone_of(&original, &cluster);
    heartbeats.assert_fenced(&cluster.wait_for_status(0, &id, "done"));
}

#[test]
fn two_connected_copies_do_not_evict_each_other() {
    let cluster = cluster(1);
    let heartbeats = Heartbeats::new(cluster.dir());
    let original = heartbeat_worker(&cluster, &heartbeats, "a", "");
    // The clone may take over from an idle worker process. The cluster then rejects the original.
    let _clone = clone_of(&original, &cluster);
    original.wait_for(&cluster, "a refusal or a third epoch", |worker| {
        worker["epoch"].as_u64() > Some(2) || original.read("log").contains("in use")
    });
    assert_eq!(original.wait_for_status(&cluster, "running")["epoch"], 2);
}

#[test]
fn stale_clone_cannot_release_the_runs_of_the_original() {
    let cluster = cluster(1);
    let heartbeats = Heartbeats::new(cluster.dir());
    let original = heartbeat_worker(&cluster, &heartbeats, "a", "disconnect_timeout = '1h'\n");
    cluster.wait_for_status(0, &cluster.submit(0, r#"{"action":"noop"}"#), "done");
    let copied = original.read("data/claims");
    let id = start_heartbeat_job(&cluster, &heartbeats, "a");
    original.signal(Signal::STOP);
    original.write("data/claims", &copied);
    let _clone = clone_of(&original, &cluster);
    original.wait_for(&cluster, "the clone's epoch", |worker| worker["epoch"] == 2);
    assert_first_attempt(&cluster.job(0, &id), "running");
    let status = cluster.stint(&["status"]).out;
    assert!(status.contains("cannot confirm the end of 1 run"), "{status}");
    heartbeats.assert_no_overlap(&id);
}
