//! Tests that a lease expires after its TTL plus the margin without a renewal, and not before.

use std::time::{Duration, Instant};

use stint_consensus::{LogRetention, Replica, Timing};
use stint_core::{Span, Status, WorkerId, WorkerStatus};
use stint_test_replicas::{FakeWorker, read, submit};

use crate::harness::{Cluster, timing, until};

const TTL: Span = Span::from_ms(3_000);

/// Returns the lease duration including the leader's margin.
fn lease(timing: &Timing) -> Duration {
    Duration::from_millis(TTL.as_ms()) + timing.lease_margin
}

/// Waits until this replica sees the worker as dead. The expiry happened before the returned time.
async fn wait_until_dead(replica: &Replica, worker: WorkerId) -> Instant {
    let status = || replica.with_state(|s| s.worker(worker).map(|worker| worker.status));
    until("the lease to expire", async || status() == Some(WorkerStatus::Dead)).await;
    Instant::now()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lease_expires_only_after_ttl_and_margin() {
    let cluster = Cluster::start(timing(), LogRetention::default()).await;
    let replica = cluster.replica(cluster.follower().await);
    let fake = FakeWorker::register(replica, TTL).await;
    let id = submit(replica).await;
    fake.claim_all(replica, id).await;
    // Renew for longer than one lease.
    let started = Instant::now();
    let mut renewed = started;
    while started.elapsed() < lease(&timing()) + Duration::from_secs(1) {
        renewed = Instant::now();
        fake.heartbeat(replica).await;
        // The test is about elapsed time, so renew at a worker's pace, well within the TTL.
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    let died = wait_until_dead(replica, fake.id).await;
    let lived = died - renewed;
    assert!(lived >= lease(&timing()), "expired {lived:?} after the last renewal");
    assert_eq!(read(replica, id).await.status, Status::WorkerDead);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_leader_grants_every_worker_a_full_lease() {
    let mut cluster = Cluster::start(timing(), LogRetention::default()).await;
    let first = cluster.leader().await;
    let worker = (first + 1) % 3;
    let fake = FakeWorker::register(cluster.replica(worker), TTL).await;
    fake.heartbeat(cluster.replica(worker)).await;
    // Most of the lease passes under the first leader.
    tokio::time::sleep(Duration::from_millis(TTL.as_ms() * 2 / 3)).await;
    let last_seen_leading = Instant::now();
    cluster.stop(first).await;
    let died = wait_until_dead(cluster.replica(worker), fake.id).await;
    let granted = died - last_seen_leading;
    assert!(granted >= lease(&timing()), "the new leader granted only {granted:?}");
}
