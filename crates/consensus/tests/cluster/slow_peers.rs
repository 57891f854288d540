//! Tests requests under delays and losses that are too short for an election, as on an overloaded host.

use std::time::Duration;

use stint_consensus::{Error, LogRetention, Origin, Timing};
use stint_core::{Command, Refusal, Reply};
use stint_test_replicas::{FakeWorker, LONG, new_job, read, submit};

use crate::harness::{Cluster, timing, until};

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

    cluster.slow_down(cluster.leader().await, cluster.nodes[0].timing.heartbeat * 3 / 2);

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
    let (lease, ()) = tokio::join!(fake.claim_all(replica, id), heal);

    assert_eq!(read(replica, id).await.lease(), Some(lease));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_applied_request_is_not_reported_as_refused() {
    let cluster = start().await;
    let (leader, follower) = (cluster.leader().await, cluster.follower().await);
    let (replica, relay) = (cluster.replica(follower), cluster.relay(follower, leader));
    FakeWorker::register(replica, LONG).await;
    let (origin, (job, submission)) = (Origin::default(), new_job(replica));
    let is_unfinished = || replica.with_state(|state| state.job(job).is_some());
    let lose_answer = async |command| {
        let before = is_unfinished();
        relay.hold_responses();
        let lose = async {
            until("the command to be applied", async || is_unfinished() != before).await;
            relay.reset_connections();
            relay.heal();
        };
        tokio::join!(replica.propose_for(&origin, command), lose).0
    };

    let submitted = lose_answer(submission).await;
    let canceled = lose_answer(Command::Cancel { job }).await;
    let again = replica.propose_for(&origin, Command::Cancel { job }).await;

    assert!(matches!(submitted, Ok(Ok(Reply::Submitted(_)))), "{submitted:?}");
    assert!(matches!(canceled, Err(Error::Unknown(_))), "{canceled:?}");
    assert!(matches!(again, Ok(Err(Refusal::NoSuchJob(_)))), "{again:?}");
}
