//! Backing up and restoring gigabytes takes a bounded amount of memory.
//!
//! The backup has 1 GiB, which needs 6 GiB of disk. `STINT_BACKUP_MIB=128` makes it smaller.

#![cfg(all_tests)]

use std::fs;
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use crate::integration::members::snapshot::fill;
use crate::support::cluster::path;
use crate::support::memory::anonymous_kib;
use crate::support::program::STINT;
use crate::support::{Cluster, Options, number};

/// Memory that each process may use above its idle level.
const ABOVE_IDLE_MIB: u64 = 150;

/// Size of each job's parameters.
const JOB_KIB: usize = 32;

/// Output size of each printing job, in lines of 1,000 bytes.
const OUTPUT_MIB: usize = 4;

/// Timeout of each step per 100 MiB, sized for a slow machine.
const TIMEOUT: Duration = Duration::from_mins(2);

#[test]
#[ignore = "takes minutes and needs gigabytes of disk"]
#[expect(clippy::print_stderr, reason = "prints the measurements")]
fn backup_and_restore_use_bounded_memory() {
    let size_mib: usize = number("STINT_BACKUP_MIB", 1_024);
    let options = Options {
        // Random text keeps most of its size in the backup.
        actions: "[actions.print]\nshell = 'head -c 3068928 /dev/urandom | base64 -w 999'\n",
        ..Options::one_replica()
    };
    let cluster = Cluster::start(&options);
    let memory_mib = |cluster: &Cluster| anonymous_kib(cluster.pid(0)).expect("not running") / 1024;
    let idle = memory_mib(&cluster);
    let started = Instant::now();
    let output_mib = size_mib / 4;
    let printed: Vec<_> = (0..output_mib.div_ceil(OUTPUT_MIB))
        .map(|_| cluster.submit(0, r#"{"action":"print"}"#))
        .collect();
    let ids = fill(&cluster, (size_mib - output_mib) * 1024 / JOB_KIB, JOB_KIB);
    for id in &printed {
        cluster.wait_for_status(0, id, "done");
    }
    eprintln!("{size_mib} MiB were written in {:?}; idle is {idle} MiB", started.elapsed());

    let before = memory_mib(&cluster);
    assert!(before < idle + ABOVE_IDLE_MIB, "the filled replica used {before} MiB");
    let file = cluster.dir().join("stint.backup");
    let timeout = TIMEOUT * u32::try_from(1 + size_mib / 100).expect("out of range");
    let address = &cluster.replicas[0].address;
    let started = Instant::now();
    let backup_process = start(&["backup", "--address", address, path(&file)]);
    let (client_mib, replica_mib) = peak_memory(backup_process, Some(cluster.pid(0)), timeout);
    let bytes = fs::metadata(&file).expect("I/O error").len();
    eprintln!(
        "backed up {} MiB in {:?}; peak memory in MiB: client {client_mib}, replica {replica_mib}, up from \
         {before}",
        bytes >> 20,
        started.elapsed()
    );
    assert!(
        bytes >> 20 >= u64::try_from(size_mib).expect("out of range") * 9 / 10,
        "{bytes} bytes only"
    );
    assert!(client_mib < ABOVE_IDLE_MIB, "the client used {client_mib} MiB");
    assert!(replica_mib < idle + ABOVE_IDLE_MIB, "the replica had {replica_mib} MiB");

    let config = cluster.restore_config(&cluster.dir().join("restored"));
    let started = Instant::now();
    let restore_process = start(&["restore", "--config", path(&config), path(&file)]);
    let (restore_mib, _) = peak_memory(restore_process, None, timeout);
    eprintln!("restored in {:?}, with at most {restore_mib} MiB", started.elapsed());
    assert!(restore_mib < ABOVE_IDLE_MIB, "the restore used {restore_mib} MiB");

    // The restored replica uses the same address, so stop the old one first.
    let mut cluster = cluster;
    cluster.kill(0);
    cluster.replicas[0].data_dir = config.with_extension("");
    cluster.replicas[0].config = config;
    cluster.spawn(0);
    cluster.wait_until_healthy();
    let restored = memory_mib(&cluster);
    eprintln!("the restored replica has {restored} MiB");
    assert!(restored < idle + ABOVE_IDLE_MIB, "the restored replica had {restored} MiB");
    for id in ids.iter().step_by(97) {
        assert_eq!(cluster.job(0, id)["status"], "done", "{id}");
    }
    for id in &printed {
        assert_eq!(cluster.job(0, id)["lineCount"], 4_096, "{id}");
    }
}

fn start(args: &[&str]) -> Child {
    let mut command = Command::new(STINT);
    command.args(args).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::inherit());
    command.spawn().expect("spawn failed")
}

/// Waits for `child` to exit, and returns its peak memory and that of the process `other`.
fn peak_memory(mut child: Child, other: Option<u32>, timeout: Duration) -> (u64, u64) {
    let started = Instant::now();
    let (mut peak, mut other_peak) = (0, 0);
    loop {
        peak = peak.max(anonymous_kib(child.id()).unwrap_or(0) / 1024);
        other_peak =
            other_peak.max(other.map_or(0, |pid| anonymous_kib(pid).expect("not running") / 1024));
        if let Some(status) = child.try_wait().expect("wait failed") {
            assert!(status.success(), "{status}");
            return (peak, other_peak);
        }
        assert!(started.elapsed() < timeout, "the process did not exit in time");
        thread::sleep(Duration::from_millis(20));
    }
}
