//! Measures how long submissions are interrupted by a leader change.

use std::time::{Duration, Instant};

use super::{enforces_targets, size};
use crate::support::load::{Accepted, Clients, Load, longest_gap};
use crate::support::program::stint;
use crate::support::{Cluster, Options, percentile, print, wait_for};

/// Targets for the interruption after the leader is killed.
const KILLED_P50: Duration = Duration::from_millis(333);
const KILLED_P99: Duration = Duration::from_secs(3);

/// Target for the interruption during a planned leadership transfer.
const TRANSFER_MAX: Duration = Duration::from_millis(100);

/// A leader change counts as complete once this many jobs were accepted after it.
const ACCEPTED_AFTER_CHANGE: usize = 20;

/// Waits until the cluster is healthy and replica `i` is ready.
fn wait_for_recovery(cluster: &Cluster, i: usize) {
    cluster.wait_until_healthy();
    cluster.wait_until_ready(i);
}

/// Starts a light load that always has a request in flight. Its pauses are much shorter than the gaps being
/// measured.
fn clients(cluster: &Cluster) -> Load {
    let addresses = cluster.endpoints();
    let interval = Duration::from_millis(2);
    Load::start(addresses, Clients { count: 4, interval, ..Clients::default() })
}

/// Waits until jobs are accepted again, then returns the longest gap between accepted jobs after `since`.
fn longest_gap_since(load: &Load, since: Instant) -> Duration {
    let now = Instant::now();
    wait_for("jobs to be accepted again", || {
        let accepted = load.accepted();
        let accepted_since = accepted.iter().filter(|job| job.at > now).count();
        let times = accepted.iter().map(|job| job.at);
        if accepted_since < ACCEPTED_AFTER_CHANGE {
            Err(accepted_since)
        } else {
            Ok(longest_gap(since, times))
        }
    })
}

/// Asserts that all of these jobs exist and finish.
fn assert_all_done(cluster: &Cluster, jobs: &[Accepted]) {
    for job in jobs {
        cluster.wait_for_status(0, &job.id, "done");
    }
}

fn report_gaps(name: &str, mut gaps: Vec<Duration>) -> (Duration, Duration) {
    gaps.sort_unstable();
    let ms: Vec<_> =
        gaps.iter().map(|gap| u64::try_from(gap.as_millis()).expect("out of range")).collect();
    let (p50, p99) = (percentile(&ms, 50), percentile(&ms, 99));
    print(&format!("{name}, {} times: no job accepted for p50 {p50} ms, p99 {p99} ms", ms.len()));
    (Duration::from_millis(p50), Duration::from_millis(p99))
}

#[test]
#[ignore = "a measurement; run by .ci/proof"]
fn downtime_when_the_leader_is_killed() {
    let mut cluster = Cluster::start(&Options::default());
    let mut clients = clients(&cluster);
    let mut gaps = Vec::new();
    for _ in 0..size("KILLS", 3) {
        let leader = cluster.leader();
        let since = Instant::now();
        cluster.kill(leader);
        gaps.push(longest_gap_since(&clients, since));
        cluster.spawn(leader);
        wait_for_recovery(&cluster, leader);
    }
    let (p50, p99) = report_gaps("kill -9 of the leader", gaps);
    assert_all_done(&cluster, &clients.stop());
    if enforces_targets() {
        assert!(p50 < KILLED_P50 && p99 < KILLED_P99, "p50 {p50:?}, p99 {p99:?}");
    }
}

#[test]
#[ignore = "a measurement; run by .ci/proof"]
fn downtime_during_a_leadership_transfer() {
    let mut cluster = Cluster::start(&Options::default());
    let addresses = cluster.addresses();
    let mut clients = clients(&cluster);
    let (mut transferred, mut stopped) = (Vec::new(), Vec::new());
    for _ in 0..size("HANDOVERS", 2) {
        let next = cluster.replicas[(cluster.leader() + 1) % 3].id.clone();
        let since = Instant::now();
        stint(&["cluster", "transfer-leader", &next, "--address", &addresses]).assert_code(0);
        transferred.push(longest_gap_since(&clients, since));

        let leader = cluster.leader();
        let since = Instant::now();
        assert_eq!(cluster.stop(leader), Some(0), "{}", cluster.log_tail(leader));
        stopped.push(longest_gap_since(&clients, since));
        cluster.spawn(leader);
        wait_for_recovery(&cluster, leader);
    }
    let (_, transferred) = report_gaps("transfer-leader", transferred);
    let (_, stopped) = report_gaps("SIGTERM of the leader", stopped);
    assert_all_done(&cluster, &clients.stop());
    if enforces_targets() {
        assert!(
            transferred < TRANSFER_MAX && stopped < TRANSFER_MAX,
            "transfer-leader {transferred:?}, SIGTERM {stopped:?}"
        );
    }
}
