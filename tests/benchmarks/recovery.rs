//! Measures how fast a replica recovers: after a restart with a large state, and after a long absence.

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use super::{bench, enforces_targets, fill, size};
use crate::support::memory::resident_kib;
use crate::support::{Cluster, Options, http, print, wait_for};

/// Target for the time from a restart until the replica is ready.
const READY_TARGET: Duration = Duration::from_secs(5);

/// Target for the time that a returning replica needs to catch up with the leader.
const CATCH_UP_TARGET: Duration = Duration::from_mins(1);

/// Timeout for both, long enough for any test machine.
const TIMEOUT: Duration = Duration::from_mins(10);

/// Delay between two submissions of the background load.
const SUBMIT_INTERVAL: Duration = Duration::from_millis(20);

/// Above this count, entries are generated the fastest way: by submitting jobs and deleting them before they
/// run.
const BULK_THRESHOLD: u64 = 100_000;

/// A job that never becomes due.
const FUTURE_JOB: &str = r#"{"action":"noop","scheduledAt":"2099-01-01T00:00:00Z"}"#;

#[test]
#[ignore = "a measurement; run by .ci/proof"]
fn restart_and_catch_up_times() {
    let (finished, waiting) = (size("FINISHED", 2_000), size("WAITING", 500));
    let mut cluster = Cluster::start(&Options::default());
    let finished = fill(&cluster, finished);
    let before = memory_mib(&cluster);
    let waiting = queue_jobs(&cluster, waiting);
    print(&format!(
        "{finished} jobs finished, {waiting} waiting; replica memory in MiB: {before:?} without the \
         waiting jobs, {:?} with them",
        memory_mib(&cluster)
    ));

    let follower = (cluster.leader() + 1) % 3;
    assert_eq!(cluster.stop(follower), Some(0), "{}", cluster.log_tail(follower));
    let stopped = time_until_ready(&mut cluster, follower);
    cluster.kill(follower);
    let killed = time_until_ready(&mut cluster, follower);
    print(&format!("ready {stopped:?} after a stop, {killed:?} after kill -9"));

    cluster.kill(follower);
    let entries = size("MISSED_ENTRIES", 3_000);
    let missed = commit_entries(&cluster, entries);
    let caught_up = time_until_caught_up(&mut cluster, follower);
    print(&format!("caught up in {caught_up:?} after missing {missed} entries"));
    if enforces_targets() {
        assert!(stopped.max(killed) < READY_TARGET, "{stopped:?}, {killed:?}");
        assert!(caught_up < CATCH_UP_TARGET, "{caught_up:?}");
    }
}

/// Returns the resident memory of each replica.
fn memory_mib(cluster: &Cluster) -> Vec<u64> {
    (0..cluster.replicas.len()).map(|i| resident_kib(cluster.pid(i)) / 1024).collect()
}

/// Queues at least `count` jobs and returns the actual number.
fn queue_jobs(cluster: &Cluster, count: usize) -> usize {
    let mut waiting = 0;
    while waiting < count {
        let seconds = if count > 50_000 { "5" } else { "1" };
        let figures =
            bench(cluster, &["submit", "--keep", "--clients", "32", "--seconds", seconds]);
        let accepted = figures["accepted"].as_u64().expect("invalid number");
        waiting += usize::try_from(accepted).expect("out of range");
    }
    waiting
}

fn time_until_ready(cluster: &mut Cluster, i: usize) -> Duration {
    let started = Instant::now();
    cluster.spawn(i);
    while cluster.check_ready(i).is_err() {
        assert!(started.elapsed() < TIMEOUT, "the replica is not ready: {}", cluster.log_tail(i));
        thread::sleep(Duration::from_millis(5));
    }
    started.elapsed()
}

/// Returns the index of the last entry that replica `i` has applied.
fn applied(cluster: &Cluster, i: usize) -> Result<u64, String> {
    let status = cluster.get(i, "/api/v0/meta/cluster_status")?.json();
    status["appliedIndex"].as_u64().ok_or_else(|| status.to_string())
}

/// Commits at least `entries` entries while one replica is down, and returns the actual number.
fn commit_entries(cluster: &Cluster, entries: usize) -> u64 {
    let leader = cluster.leader();
    let last = || wait_for("the leader's last entry", || applied(cluster, leader));
    let first = last();
    let entries = u64::try_from(entries).expect("out of range");
    if entries > BULK_THRESHOLD {
        // `bench life` reads every job back at the end, which would take longer than the catch-up itself.
        while last() - first < entries {
            bench(cluster, &["submit", "--clients", "64", "--seconds", "30"]);
        }
    }
    while last() - first < entries {
        fill(cluster, 500);
    }
    last() - first
}

/// Starts replica `i` under a light load and returns how long it takes to catch up with the leader.
fn time_until_caught_up(cluster: &mut Cluster, i: usize) -> Duration {
    let leader = cluster.leader();
    let address = cluster.replicas[leader].address.clone();
    let should_stop = AtomicBool::new(false);
    thread::scope(|scope| {
        scope.spawn(|| {
            while !should_stop.load(Ordering::Relaxed) {
                let response =
                    http::post(&address, "/api/v0/jobs", FUTURE_JOB).expect("request failed");
                assert_eq!(response.status, 202, "{response:?}");
                thread::sleep(SUBMIT_INTERVAL);
            }
        });
        let _stop_load = StopOnDrop(&should_stop);
        let started = Instant::now();
        cluster.spawn(i);
        loop {
            let last = wait_for("the leader's last entry", || applied(cluster, leader));
            if applied(cluster, i).is_ok_and(|applied| applied >= last) {
                break;
            }
            assert!(
                started.elapsed() < TIMEOUT,
                "the replica has not caught up: {}",
                cluster.log_tail(i)
            );
            thread::sleep(Duration::from_millis(50));
        }
        started.elapsed()
    })
}

/// Stops the load on drop, so that it also stops when the test fails.
struct StopOnDrop<'a>(&'a AtomicBool);

impl Drop for StopOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}
