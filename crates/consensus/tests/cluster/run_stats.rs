//! Tests that all replicas have the same statistics, however they got them.

use std::time::Duration;

use stint_consensus::Replica;
use stint_core::{Command, Period, State, Stats, Subject};
use stint_test_replicas::{FakeWorker, LONG, propose};

use crate::harness::{Cluster, SHORT, timing, until};

async fn stats(replica: &Replica) -> Stats {
    replica.barrier().await.expect("a leader");
    replica.run_stats(Subject::Action("say".into())).await.expect("storage works")
}

#[tokio::test(flavor = "multi_thread")]
async fn a_snapshot_or_a_restart_counts_each_job_once() {
    let mut cluster = Cluster::start(timing(), SHORT).await;
    let absent = cluster.follower().await;
    let here = (absent + 1) % 3;
    let last = cluster.last_index(absent);
    cluster.stop(absent).await;
    // More hours than the current row holds, so that the archive is used too.
    let replica = cluster.replica(here);
    let start = replica.with_state(State::now);
    for hour in 0..10 {
        cluster.set_clocks_ahead(Duration::from_hours(hour));
        // Log time follows only once a majority has confirmed the new time.
        until("log time to follow the clocks", async || {
            propose(replica, Command::Tick).await;
            Duration::from(replica.with_state(State::now).since(start))
                >= Duration::from_hours(hour)
        })
        .await;
        let fake = FakeWorker::register(replica, LONG).await;
        for _ in 0..4 {
            fake.run_new(replica, 1).await;
        }
    }
    for number in (0..3).filter(|number| *number != absent) {
        let log = &cluster.node(number).log;
        until("the log to be purged", async || {
            log.purged().is_some_and(|(purged, _)| purged > last)
        })
        .await;
    }
    let expected = stats(cluster.replica(here)).await;
    assert_eq!(Period::sum(&expected.hours).map(|sum| sum.runs), Some(40));
    assert!(expected.hours.len() >= 10, "{} hours", expected.hours.len());
    cluster.start_one(absent).await;
    cluster.leader().await;
    assert_eq!(stats(cluster.replica(absent)).await, expected);
    cluster.stop_all().await;
    cluster.start_all().await;
    cluster.leader().await;
    for replica in cluster.replicas() {
        assert_eq!(stats(replica).await, expected);
    }
}
