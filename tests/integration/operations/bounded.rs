//! Memory and the log stay bounded while large entries keep coming.

#![cfg(all_tests)]

use crate::support::disk::Disk;
use crate::support::memory::anonymous_kib;
use crate::support::{Cluster, Options, wait_for};

const CONFIG_BYTES: usize = 200_000;

/// Overwrites one action config `count` times. The state stays the same size.
fn overwrite_config(cluster: &Cluster, i: usize, count: usize) {
    let text = "x".repeat(CONFIG_BYTES);
    for n in 0..count {
        let body = format!(r#"{{"action":"noop","parameters":{{"text":"{n}{text}"}}}}"#);
        wait_for("an action config to be accepted", || {
            let response = cluster.post(i, "/api/v0/action_configs", &body)?;
            assert!([202, 503].contains(&response.status), "{}", response.status);
            (response.status == 202).then_some(()).ok_or(response.body)
        });
    }
}

#[test]
fn overwritten_action_configs_do_not_stay_in_memory() {
    let cluster = Cluster::start(&Options::one_replica());
    // This fills the event buffer and the caches of the log.
    overwrite_config(&cluster, 0, 150);
    let before = anonymous_kib(cluster.pid(0)).expect("not running");
    let count = 400;
    overwrite_config(&cluster, 0, count);
    let growth = anonymous_kib(cluster.pid(0)).expect("not running").saturating_sub(before);
    let written = u64::try_from(count * CONFIG_BYTES / 1024).expect("out of range");
    assert!(growth < written / 2, "memory grew by {growth} KiB for {written} KiB of configs");
}

/// Thaws the disk before the cluster is dropped: a replica that waits for its disk cannot be killed.
struct ThawOnDrop<'a>(&'a mut Disk);

impl Drop for ThawOnDrop<'_> {
    fn drop(&mut self) {
        self.0.thaw();
    }
}

#[test]
#[ignore = "needs root and loop devices, and writes 3 GB"]
fn a_hung_follower_does_not_block_log_purging() {
    // A leader keeps up to 256 MiB since its last checkpoint, and purges in steps of about as much.
    const LOG_BYTES_MAX: u64 = 800 << 20;
    let mut disk = Disk::with_size(2 << 30);
    let options = Options { data_dirs: vec![disk.mount.join("data")], ..Options::default() };
    let cluster = Cluster::start(&options);
    cluster.make_leader(1, 1);

    disk.freeze();
    let frozen = ThawOnDrop(&mut disk);
    for _ in 0..7 {
        overwrite_config(&cluster, 1, 1_000);
        wait_for("both logs to be purged", || {
            let largest = log_bytes(&cluster, 1).max(log_bytes(&cluster, 2));
            (largest < LOG_BYTES_MAX).then_some(()).ok_or(largest)
        });
        assert_eq!(cluster.get(0, "/healthz").expect("request failed").status, 200);
    }
    drop(frozen);

    let job = cluster.submit(1, r#"{"action":"noop"}"#);
    cluster.wait_for_status(0, &job, "done");
}

fn log_bytes(cluster: &Cluster, i: usize) -> u64 {
    let segments = std::fs::read_dir(cluster.replicas[i].data_dir.join("log")).expect("I/O error");
    segments.filter_map(|segment| Some(segment.ok()?.metadata().ok()?.len())).sum()
}
