//! Sending gigabytes of history to a new replica takes a bounded amount of memory on both sides.
//!
//! The history has 2 GiB, which needs 10 GiB of disk. `STINT_SNAPSHOT_MIB=512` makes it smaller, and
//! `STINT_SNAPSHOT_JOB_KIB=250` makes its jobs larger.

#![cfg(all_tests)]

use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use crate::support::memory::anonymous_kib;
use crate::support::{Cluster, Options, http, number};

/// Memory that each side may use above an idle replica's.
const ABOVE_IDLE_MIB: u64 = 150;

/// Size of each job's parameters in KiB, unless `STINT_SNAPSHOT_JOB_KIB` is set.
const JOB_KIB: usize = 32;

/// Timeout per 100 MiB for the new replica to catch up, sized for a slow machine.
const TIMEOUT: Duration = Duration::from_mins(1);

#[test]
#[ignore = "takes minutes and needs gigabytes of disk"]
#[expect(clippy::print_stderr, reason = "prints the measurements")]
fn snapshot_transfer_uses_bounded_memory() {
    let size_mib = number("STINT_SNAPSHOT_MIB", 2_048);
    let job_kib = number("STINT_SNAPSHOT_JOB_KIB", JOB_KIB);
    let options = Options::one_replica();
    let mut cluster = Cluster::start(&options);
    let memory_mib = |pid| anonymous_kib(pid).expect("not running") / 1024;
    let idle = memory_mib(cluster.pid(0));
    let started = Instant::now();
    let ids = fill(&cluster, size_mib * 1024 / job_kib, job_kib);
    eprintln!("{size_mib} MiB were written in {:?}; idle is {idle} MiB", started.elapsed());

    let new = cluster.new_replica(2, &options);
    let before = memory_mib(cluster.pid(0));
    assert_eq!(cluster.join(new, &cluster.invite(0, "5m")).code, Some(0));
    cluster.spawn(new);
    let started = Instant::now();
    let mut snapshot = PeakMemory::default();
    let mut log_tail = PeakMemory::default();
    let deadline = TIMEOUT * u32::try_from(1 + size_mib / 100).expect("out of range");
    loop {
        // After the snapshot comes the tail of the log, as for any replica that was down.
        let has_snapshot = cluster.get(new, "/api/v0/meta/cluster_status").is_ok_and(|status| {
            status.json()["appliedIndex"].as_u64().is_some_and(|index| index > 0)
        });
        let peak = if has_snapshot { &mut log_tail } else { &mut snapshot };
        peak.sender = peak.sender.max(memory_mib(cluster.pid(0)));
        peak.receiver = peak.receiver.max(memory_mib(cluster.pid(new)));
        let members = cluster.members(new).unwrap_or_default();
        if members.iter().filter(|member| member["isVoter"] == true).count() == 2 {
            break;
        }
        assert!(
            started.elapsed() < deadline,
            "the replica has not caught up: {}",
            cluster.log_tail(new)
        );
        thread::sleep(Duration::from_millis(50));
    }
    let elapsed = started.elapsed();
    eprintln!(
        "transferred {size_mib} MiB in {elapsed:?}; the sender used {before} MiB before; peak MiB during \
         the snapshot: {snapshot:?}, and after it: {log_tail:?}"
    );
    let bound = idle + ABOVE_IDLE_MIB;
    let peak = |field: fn(&PeakMemory) -> u64| field(&snapshot).max(field(&log_tail));
    assert!(peak(|peak| peak.receiver) < bound, "the receiver had {snapshot:?}, {log_tail:?} MiB");
    assert!(
        peak(|peak| peak.sender) < bound.max(before + ABOVE_IDLE_MIB),
        "the sender had {snapshot:?}, {log_tail:?} MiB"
    );
    for id in ids.iter().step_by(97) {
        let job = cluster.job(new, id);
        assert_eq!(job["status"], "done", "{id}");
    }
}

/// The peak memory of both sides in MiB.
#[derive(Debug, Default)]
struct PeakMemory {
    sender: u64,
    receiver: u64,
}

/// Submits `jobs` no-op jobs of the given size, and returns their IDs.
pub(crate) fn fill(cluster: &Cluster, jobs: usize, job_kib: usize) -> Vec<String> {
    let body = format!(
        r#"{{"action":"noop","parameters":{{"text":"{}"}}}}"#,
        "x".repeat(job_kib * 1024 - 16)
    );
    let next = AtomicUsize::new(0);
    let ids = Mutex::new(Vec::new());
    thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| {
                while next.fetch_add(1, Ordering::Relaxed) < jobs {
                    let give_up_at = Instant::now() + crate::support::TIMEOUT;
                    loop {
                        let response =
                            http::post(&cluster.replicas[0].address, "/api/v0/jobs", &body);
                        match response {
                            Ok(response) if response.status == 202 => {
                                let id = response.json()["id"].as_str().expect("no ID").to_owned();
                                ids.lock().expect("lock poisoned").push(id);
                                break;
                            }
                            other => assert!(Instant::now() < give_up_at, "{other:?}"),
                        }
                    }
                }
            });
        }
    });
    ids.into_inner().expect("lock poisoned")
}
