//! Tests that a replica answers its waiting requests when it fails, because its process exits a second later.

use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use stint_consensus::{Error, LogRetention, Origin, Timing};
use stint_core::State;
use stint_test_replicas::{FakeWorker, LONG, new_job};

use crate::harness::{Cluster, timing, until, with_timeout};

/// Starts a cluster in which no request times out, and returns it with its leader and a follower.
async fn start() -> (Cluster, usize, usize) {
    let timing = Timing {
        election_min: Duration::from_secs(3),
        election_max: Duration::from_secs(4),
        request: Duration::from_hours(1),
        ..timing()
    };
    let cluster = Cluster::with_relays(timing, LogRetention::default()).await;
    let leader = cluster.leader().await;
    (cluster, leader, (leader + 1) % 3)
}

/// Makes the follower's output store fail, which does not stop Raft. Returns the follower's error.
async fn break_output(
    cluster: &Cluster,
    worker: FakeWorker,
    leader: usize,
    follower: usize,
) -> String {
    let output = cluster.dir(follower).join("output");
    std::fs::remove_dir_all(&output).expect("I/O error");
    std::fs::write(&output, "").expect("I/O error");
    worker.run_new(cluster.replica(leader), 1).await;
    let failure = with_timeout("the failure", cluster.replica(follower).failed()).await.to_string();
    assert!(failure.contains("has failed: output"), "{failure}");
    failure
}

/// Starts a request, which must wait.
fn begin<T>(request: &mut BoxFuture<'_, T>) {
    assert!(request.now_or_never().is_none(), "the request must wait");
}

/// Returns the error of a request that a failure ends. The failure wakes its waiters one after another, so the
/// test can see it before the request does.
async fn error_of<T: std::fmt::Debug>(request: BoxFuture<'_, Result<T, Error>>) -> Error {
    with_timeout("the request to end", request).await.expect_err("the request must fail")
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failure_ends_the_wait_for_the_leader() {
    let (cluster, leader, follower) = start().await;
    let (replica, origin) = (cluster.replica(follower), Origin::default());
    let worker = FakeWorker::register(cluster.replica(leader), LONG).await;
    replica.barrier().await.expect("a read");
    cluster.relay(follower, leader).hold_responses();
    let mut write = replica.propose(new_job(replica).1);
    let mut read = replica.barrier();
    let mut removal = replica.remove(&origin, Cluster::id((leader + 2) % 3));
    begin(&mut write);
    begin(&mut read);
    begin(&mut removal);

    let failure = break_output(&cluster, worker, leader, follower).await;

    let (write, read, removal) = tokio::join!(error_of(write), error_of(read), error_of(removal));
    assert!(matches!(&write, Error::Unknown(reason) if reason.contains(&failure)), "{write}");
    assert_eq!(read.to_string(), failure);
    assert_eq!(removal.to_string(), failure, "nothing was proposed yet");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failure_ends_the_wait_for_a_committed_entry() {
    let (cluster, leader, follower) = start().await;
    let (replica, origin) = (cluster.replica(follower), Origin::default());
    FakeWorker::register(cluster.replica(leader), LONG).await;
    replica.barrier().await.expect("a read");
    cluster.relay(leader, follower).cut();
    let (job, submit) = new_job(replica);
    let read_and_remove = async {
        until("the leader to apply the job", async || {
            cluster.replica(leader).with_state(|state| state.job(job).is_some())
        })
        .await;
        // The follower learns of its removal from a peer's status, and then fails.
        tokio::join!(replica.barrier(), cluster.replica(leader).remove(&origin, replica.id()))
    };

    let requests = async { tokio::join!(replica.propose(submit), read_and_remove) };
    let (write, (read, removal)) = with_timeout("the follower's answers", requests).await;

    removal.expect("a removal");
    assert!(matches!(&write, Err(Error::Unknown(why)) if why.contains("was removed")), "{write:?}");
    assert!(matches!(read, Err(Error::Removed(_))), "{read:?}");
}

/// Any other error would promise the client that nothing has changed.
#[tokio::test(flavor = "multi_thread")]
async fn a_half_done_transfer_has_an_unknown_outcome() {
    let (cluster, leader, follower) = start().await;
    let (replica, origin) = (cluster.replica(follower), Origin::default());
    let worker = FakeWorker::register(cluster.replica(leader), LONG).await;
    replica.barrier().await.expect("a read");
    let mut transfer = replica.transfer_leader(&origin, replica.id());
    cluster.relay(follower, leader).hold_responses();
    begin(&mut transfer);
    cluster.relay(follower, leader).heal();

    // The leader gets the request meanwhile, but the audit record is not proposed.
    let failure = break_output(&cluster, worker, leader, follower).await;

    let error = error_of(transfer).await;
    assert!(matches!(&error, Error::Unknown(reason) if reason.contains(&failure)), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_slow_removal_of_the_called_replica_succeeds() {
    let (cluster, leader, follower) = start().await;
    let (replica, origin) = (cluster.replica(follower), Origin::default());
    replica.barrier().await.expect("a read");
    let removal = replica.remove(&origin, replica.id()).shared();
    // Stop polling the request once its entry is committed. The leader does the rest by itself.
    until("the removal to be committed", async || {
        let state = |state: &State| state.is_removed(replica.id());
        let is_committed = cluster.replica(leader).with_state(state);
        is_committed || removal.clone().now_or_never().transpose().expect("a removal").is_some()
    })
    .await;

    let failure = with_timeout("the failure", replica.failed()).await;

    assert!(matches!(failure, Error::Removed(_)), "{failure}");
    with_timeout("the answer", removal).await.expect("a removal");
}

/// The other two replicas are a majority, and the leader sends nothing more to a replica that it has removed.
#[tokio::test(flavor = "multi_thread")]
async fn a_lagging_replica_confirms_its_own_removal() {
    let (cluster, leader, follower) = start().await;
    let (replica, origin) = (cluster.replica(follower), Origin::default());
    replica.barrier().await.expect("a read");
    cluster.relay(leader, follower).cut();

    let removal = with_timeout("the answer", replica.remove(&origin, replica.id())).await;

    removal.expect("a removal");
    let is_removed = |state: &State| state.is_removed(replica.id());
    assert!(cluster.replica(leader).with_state(is_removed));
    assert!(!replica.with_state(is_removed), "the replica must have missed the entry");
}
