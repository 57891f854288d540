//! Tests of membership changes while a replica does not answer the leader.

use std::time::Duration;

use futures_util::FutureExt as _;
use stint_consensus::{Error, LogRetention, Origin, Timing};

use crate::harness::{Cluster, timing, until};

/// Starts a cluster with long election timeouts, and returns it with its replicas, the leader first.
async fn start() -> (Cluster, [usize; 3]) {
    let (election_min, election_max) = (Duration::from_secs(2), Duration::from_secs(3));
    let timing = Timing { election_min, election_max, ..timing() };
    let cluster = Cluster::with_relays(timing, LogRetention::default()).await;
    let leader = cluster.leader().await;
    (cluster, [leader, (leader + 1) % 3, (leader + 2) % 3])
}

/// Makes `leader` the leader, without an answer from `silent`.
async fn elect(cluster: &Cluster, leader: usize, silent: usize) {
    cluster.relay(leader, silent).hold_responses();
    let origin = Origin::default();
    let transfer = cluster.replica(leader).transfer_leader(&origin, Cluster::id(leader));
    transfer.await.expect("a transfer");
}

/// Lets the answers through that [`elect`] holds back.
async fn answer_late(cluster: &Cluster, leader: usize, silent: usize) {
    // The test is about elapsed time: the request must arrive before the first answer.
    tokio::time::sleep(Duration::from_millis(500)).await;
    cluster.relay(leader, silent).heal();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_leader_awaits_the_first_answers_before_a_removal() {
    let ((cluster, [old, new, silent]), origin) = (start().await, Origin::default());
    elect(&cluster, new, silent).await;

    let removal = cluster.replica(new).remove(&origin, Cluster::id(old));
    let (removal, ()) = tokio::join!(removal, answer_late(&cluster, new, silent));

    removal.expect("a removal");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_leader_awaits_the_first_answer_before_a_transfer() {
    let ((cluster, [_, new, silent]), origin) = (start().await, Origin::default());
    elect(&cluster, new, silent).await;

    let transfer = cluster.replica(new).transfer_leader(&origin, Cluster::id(silent));
    let (transfer, ()) = tokio::join!(transfer, answer_late(&cluster, new, silent));

    transfer.expect("a transfer");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_leader_refuses_a_removal_if_no_answer_comes() {
    let ((cluster, [old, new, silent]), origin) = (start().await, Origin::default());
    elect(&cluster, new, silent).await;

    let error = cluster.replica(new).remove(&origin, Cluster::id(old)).await.unwrap_err();

    let is_refused = matches!(&error, Error::MembershipRefused(why) if why.contains("the quorum"));
    assert!(is_refused, "{error}");
}

/// A refusal would promise the client that nothing has changed.
#[tokio::test(flavor = "multi_thread")]
async fn a_committed_removal_is_never_refused() {
    let ((cluster, [leader, removed, silent]), origin) = (start().await, Origin::default());
    let (replica, id) = (cluster.replica(leader), Cluster::id(removed));
    let is_reachable = |id| {
        let members = replica.status().members;
        members.iter().any(|member| member.id == id && member.is_reachable == Some(true))
    };
    until("an answer", async || is_reachable(Cluster::id(silent))).await;
    replica.barrier().await.expect("a read");
    cluster.cut_off(silent);
    cluster.relay(leader, removed).hold_responses();
    // The request passes its check and proposes its entry, which is committed only after the silence is noticed.
    let mut removal = replica.remove(&origin, id);
    assert!((&mut removal).now_or_never().is_none(), "the request must wait");
    until("the silence to be noticed", async || !is_reachable(Cluster::id(silent))).await;
    cluster.relay(leader, removed).heal();
    until("the entry", async || replica.with_state(|state| state.is_removed(id))).await;

    let error = removal.await.unwrap_err();

    assert!(matches!(error, Error::Unknown(_)), "{error}");
    cluster.heal(silent);
    until("the removal", async || replica.status().members.len() == 2).await;
}
