//! A cluster grows and shrinks while jobs are submitted and run.

#![cfg(all_tests)]

use std::time::Duration;

use crate::support::load::{Clients, Load};
use crate::support::{Cluster, Options, wait_for};

/// The longest allowed interruption of writes.
const DOWNTIME_MAX: Duration = Duration::from_secs(2);

/// The longest allowed interruption of writes in a debug build, on a machine that is busy with other tests.
const DEBUG_DOWNTIME_MAX: Duration = Duration::from_secs(15);

#[test]
#[expect(clippy::print_stderr, reason = "prints the longest interruption")]
fn growing_and_shrinking_under_load_loses_nothing() {
    let options = Options::one_replica();
    let mut cluster = Cluster::start(&options);
    let clients = Clients { count: 3, interval: Duration::from_millis(50), ..Clients::default() };
    let mut load = Load::start(addresses(&cluster, 0..1), clients);
    for number in 2..=5 {
        cluster.add_replica(0, number, &options);
        load.set_addresses(addresses(&cluster, 0..number));
    }
    // Always remove the leader, so that leadership moves four times.
    let mut remaining: Vec<usize> = (0..5).collect();
    while remaining.len() > 1 {
        let leader = wait_for("a leader among the remaining replicas", || {
            let leader = remaining.iter().find_map(|i| {
                let status = cluster.get(*i, "/api/v0/meta/cluster_status").ok()?.json();
                let leads = |i: &&usize| status["leaderID"] == cluster.replicas[**i].id.as_str();
                remaining.iter().find(leads).copied()
            });
            leader.ok_or("no leader is known")
        });
        remaining.retain(|i| *i != leader);
        load.set_addresses(addresses(&cluster, remaining.iter().copied()));
        let mut via = if remaining.len().is_multiple_of(2) { leader } else { remaining[0] };
        wait_for("the leader to be removed", || {
            let path = format!("/api/v0/meta/members/{}", cluster.replicas[leader].id);
            // If the removed replica exits before it responds, ask another one.
            let response = cluster.delete(via, &path).inspect_err(|_| via = remaining[0])?;
            let is_removed =
                response.status == 204 && response.body.is_empty() || response.status == 404;
            if is_removed { Ok(()) } else { Err(format!("{response:?}")) }
        });
        assert_ne!(
            cluster.wait_for_exit(leader),
            Some(0),
            "a removed replica should exit with an error"
        );
        let log = cluster.log(leader);
        assert!(log.contains("was removed from the cluster"), "{log}");
    }
    let accepted = load.stop();
    let longest = accepted.iter().map(|job| job.latency).max().unwrap_or_default();
    let last = remaining[0];
    assert_eq!(cluster.members(last).expect("request failed").len(), 1);
    eprintln!("{} jobs, longest write interruption {longest:?}", accepted.len());
    assert!(accepted.len() > 20, "only {} jobs", accepted.len());
    let downtime_max =
        if crate::benchmarks::enforces_targets() { DOWNTIME_MAX } else { DEBUG_DOWNTIME_MAX };
    assert!(longest < downtime_max, "writes stopped for {longest:?}");
    for job in &accepted {
        cluster.wait_for_status(last, &job.id, "done");
    }
}

fn addresses(cluster: &Cluster, indexes: impl Iterator<Item = usize>) -> Vec<String> {
    indexes.map(|i| cluster.replicas[i].address.clone()).collect()
}
