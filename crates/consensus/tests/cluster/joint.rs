//! Tests losing the leader in the middle of a membership change, after the joint configuration and before the
//! final one.

use stint_test_replicas::{FakeWorker, LONG};

use crate::harness::{Cluster, until};

#[tokio::test(flavor = "multi_thread")]
async fn a_new_leader_completes_a_joint_configuration() {
    let mut cluster = Cluster::with_voters(&[&[0, 1], &[0, 1, 2]]).await;
    until("all to vote", async || {
        let mut members = cluster.replicas().flat_map(|replica| replica.status().members);
        members.all(|member| member.is_voter)
    })
    .await;
    // The old voter set has no majority without this replica.
    cluster.stop(0).await;
    cluster.leader().await;
    FakeWorker::register(cluster.replica(2), LONG).await;
}
