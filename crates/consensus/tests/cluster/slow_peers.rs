//! Tests that delays which are too short for an election fail no request. An overloaded host causes such delays.

use std::time::Duration;

use stint_consensus::{LogRetention, Timing};

use crate::fake_worker::{FakeWorker, LONG, read, submit};
use crate::harness::{Cluster, timing};

/// Starts a cluster whose leader has a lease of four seconds.
async fn start() -> Cluster {
    let (election_min, election_max) = (Duration::from_secs(2), Duration::from_secs(4));
    Cluster::with_relays(Timing { election_min, election_max, ..timing() }, LogRetention::default())
        .await
}

#[tokio::test(flavor = "multi_thread")]
async fn reads_tolerate_latency_above_the_heartbeat_interval() {
    let cluster = start().await;
    FakeWorker::register(cluster.replica(0), LONG).await;
    let id = submit(cluster.replica(0)).await;

    cluster.slow_down(cluster.leader().await, cluster.timing.heartbeat * 3 / 2);

    for replica in cluster.replicas() {
        assert_eq!(read(replica, id).await.id, id);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_forwarded_claim_survives_a_short_stall() {
    let cluster = start().await;
    let follower = cluster.follower().await;
    let replica = cluster.replica(follower);
    let fake = FakeWorker::register(replica, LONG).await;
    let id = submit(replica).await;

    cluster.cut_off(follower);
    let heal = async {
        // The test is about elapsed time: longer than two keepalive intervals, and shorter than the lease.
        tokio::time::sleep(Duration::from_millis(1_500)).await;
        cluster.heal(follower);
    };
    let (lease, ()) = tokio::join!(fake.claim(replica, id), heal);

    assert_eq!(read(replica, id).await.lease(), Some(lease));
}
