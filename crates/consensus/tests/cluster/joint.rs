//! A change of the voters is two entries: one with both sets, then one with the new set. A leader may be lost
//! between them.

use crate::harness::{Cluster, until};
use crate::puppet::{LONG, Puppet};

#[tokio::test(flavor = "multi_thread")]
async fn the_next_leader_gives_a_new_member_the_vote_that_was_half_given() {
    let mut cluster = Cluster::with_voters(&[&[0, 1], &[0, 1, 2]]).await;
    until("all to vote", async || {
        let mut members = cluster.replicas().flat_map(|replica| replica.status().members);
        members.all(|member| member.is_voter)
    })
    .await;
    // The former voters have no majority without it.
    cluster.stop(0).await;
    cluster.leader().await;
    Puppet::register(cluster.replica(2), LONG).await;
}
