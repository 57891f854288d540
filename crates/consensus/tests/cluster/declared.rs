//! Tests that declarations, the largest kind of entry, reach every replica and its checkpoints.

use std::time::{Duration, Instant};

use stint_consensus::Timing;
use stint_core::{ActionOffer, Command, Declare, DeclaredChange, Refusal, Reply};
use stint_test_replicas::propose;

use crate::harness::{Cluster, SHORT, timing, until};

/// Returns a declaration of about 12 MB.
fn large(revision: u64) -> Command {
    let put = |n: usize| DeclaredChange::PutAction {
        name: format!("report-{n}").into(),
        definition: format!("shell = '{}'\n", "x".repeat(200_000)),
        offer: Box::new(ActionOffer::default()),
    };
    let changes = (0..60).map(put).collect();
    Command::Declare(Box::new(Declare { set: "reports".into(), revision, changes }))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_large_proposal_has_a_longer_timeout() {
    // A replica that is cut off fails its requests after `election_max`, which must not come first.
    let (request, election_max) = (Duration::from_secs(1), Duration::from_secs(5));
    let cluster = Cluster::with_relays(Timing { election_max, request, ..timing() }, SHORT).await;
    let follower = cluster.follower().await;
    let (replica, command) = (cluster.replica(follower), large(0));
    cluster.cut_off(follower);

    let began = Instant::now();
    let error = replica.propose(command).await.expect_err("the leader is unreachable");

    assert!(began.elapsed() > 3 * request, "after {:?}: {error}", began.elapsed());
}

#[tokio::test(flavor = "multi_thread")]
async fn the_largest_declaration_replicates_and_survives_restart() {
    let mut cluster = Cluster::start(timing(), SHORT).await;
    let has = |cluster: &Cluster, number: usize| {
        cluster.replica(number).with_state(|state| state.declared_actions().len())
    };
    let (absent, follower) = ((cluster.leader().await + 2) % 3, cluster.follower().await);
    cluster.stop(absent).await;
    let command = large(cluster.replica(follower).with_state(stint_core::State::revision));
    let answer = cluster.replica(follower).propose(command).await.expect("an answer");
    // After an election the command is retried, and then refused because it was already applied.
    let is_done =
        matches!(answer, Ok(Reply::Ok) | Err(Refusal::DeclarationsChanged { revision: 1 }));
    assert!(is_done, "{answer:?}");
    assert_eq!(has(&cluster, follower), 60, "the proposing replica has applied it");
    cluster.start_one(absent).await;
    for number in 0..3 {
        until("all actions", async || has(&cluster, number) == 60).await;
    }
    // Write until a checkpoint covers the entry and the log purges it.
    for _ in 0..80 {
        propose(cluster.replica(follower), Command::Tick).await;
    }
    for number in 0..3 {
        until("the log to be purged", async || cluster.node(number).log.purged().is_some()).await;
    }
    cluster.stop_all().await;
    cluster.start_all().await;
    for number in 0..3 {
        until("all actions", async || has(&cluster, number) == 60).await;
    }
}
