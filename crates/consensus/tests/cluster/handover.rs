//! Tests of graceful shutdown: leadership is transferred and the data directory is released.

use std::time::{Duration, Instant};

use stint_consensus::{LogRetention, Timing};
use stint_test_replicas::{FakeWorker, LONG, read, submit};

use crate::harness::{Cluster, timing, with_timeout};

/// Returns election timeouts far longer than the test may take.
fn long_election_timing() -> Timing {
    let (election_min, election_max) = (Duration::from_mins(1), Duration::from_mins(2));
    Timing { election_min, election_max, ..timing() }
}

/// Restarts the followers with long election timeouts, so that only a transfer can change the leader. Returns the
/// leader and the followers.
async fn disable_elections(cluster: &mut Cluster) -> (usize, Vec<usize>) {
    FakeWorker::register(cluster.replica(0), LONG).await;
    for node in &mut cluster.nodes {
        node.timing = long_election_timing();
    }
    let first = cluster.leader().await;
    let others: Vec<_> = (0..3).filter(|number| *number != first).collect();
    for number in &others {
        cluster.stop(*number).await;
        cluster.start_one(*number).await;
        assert_eq!(cluster.leader().await, first, "the leader is unchanged");
    }
    (first, others)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_transfer_is_repeated() {
    let mut cluster = Cluster::with_relays(timing(), LogRetention::default()).await;
    let (first, others) = disable_elections(&mut cluster).await;
    submit(cluster.replica(first)).await;

    cluster.cut_off(first);
    let lose_messages = async {
        // The test is about elapsed time: the first transfer must have timed out.
        tokio::time::sleep(timing().election_min).await;
        for number in &others {
            cluster.reset_connections(*number);
        }
        tokio::time::sleep(timing().heartbeat).await;
        cluster.heal(first);
    };
    let (stopped, ()) = tokio::join!(cluster.replica(first).shutdown(), lose_messages);

    stopped.expect("a clean shutdown");
    assert_ne!(cluster.leader_among(&others).await, first);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stopping_leader_transfers_without_an_election_timeout() {
    let mut cluster = Cluster::start(timing(), LogRetention::default()).await;
    let (first, others) = disable_elections(&mut cluster).await;
    let id = submit(cluster.replica(others[0])).await;

    let started = Instant::now();
    cluster.stop(first).await;
    let second = cluster.leader_among(&others).await;
    let took = started.elapsed();
    assert!(took < Duration::from_secs(20), "it took {took:?}, as long as an election");
    for number in others {
        read(cluster.replica(number), id).await;
        submit(cluster.replica(number)).await;
    }
    assert_ne!(second, first);

    // The restarted replica reconnects immediately, so the next transfer is fast too.
    cluster.start_one(first).await;
    read(cluster.replica(first), id).await;
    let started = Instant::now();
    cluster.stop(second).await;
    cluster.leader().await;
    let took = started.elapsed();
    assert!(took < Duration::from_secs(20), "it took {took:?}, as long as an election");
}

#[tokio::test(flavor = "multi_thread")]
async fn shutdown_releases_the_data_directory() {
    let mut cluster = Cluster::start(timing(), LogRetention::default()).await;
    FakeWorker::register(cluster.replica(0), LONG).await;
    for round in 0..2 {
        for number in 0..3 {
            submit(cluster.replica(number)).await;
            cluster.stop(number).await;
            let store = cluster.open(number);
            assert!(store.is_ok(), "replica {number}, round {round}: {:?}", store.err());
            drop(store);
            cluster.start_one(number).await;
            with_timeout("the leader", cluster.leader()).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn shutdown_ends_event_subscriptions() {
    let mut cluster = Cluster::start(timing(), LogRetention::default()).await;
    FakeWorker::register(cluster.replica(0), LONG).await;
    let stopped = cluster.follower().await;
    let mut events = cluster.replica(stopped).events(None);
    let follow = tokio::spawn(async move { while events.next().await.is_ok() {} });
    cluster.stop(stopped).await;
    with_timeout("the end of the events", follow).await.expect("no panic");
}
