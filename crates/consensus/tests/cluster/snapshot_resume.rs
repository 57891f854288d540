//! Tests snapshot transfers between real replicas, with broken connections and concurrent writes.

use std::time::{Duration, Instant};

use stint_consensus::{Replica, Timing};
use stint_core::{Command, JobId};
use stint_test_replicas::{FakeWorker, LONG, new_job, propose, read};

use crate::harness::{Cluster, SHORT, timing, until};

/// The size of each finished job's parameters.
const JOB_BYTES: usize = 200 * 1024;
const JOBS: usize = 80;

/// Makes the transfer take a few seconds, during which the connection breaks twice.
const BYTES_PER_SECOND: u64 = 4 * 1024 * 1024;
const BREAKS_AFTER: u64 = 5 * 1024 * 1024;

/// The maximum size of a snapshot frame.
const FRAME_BYTES: u64 = 256 * 1024;

/// The allowance for frames that are retransmitted after each break.
const RESENT_BYTES_MAX: u64 = 2 * 1024 * 1024;

async fn large_job(replica: &Replica, fake: FakeWorker) -> JobId {
    let (id, command) = new_job(replica);
    let Command::Submit(mut new) = command else { panic!("a new job is submitted") };
    // A single parameter of this size would exceed the limit for a process.
    let half = || "x".repeat(JOB_BYTES / 2);
    new.spec.parameters = Some([("one".to_owned(), half()), ("other".to_owned(), half())].into());
    propose(replica, Command::Submit(new)).await;
    let lease = fake.claim_all(replica, id).await;
    fake.finish(replica, (id, lease), 0).await;
    id
}

#[tokio::test(flavor = "multi_thread")]
async fn a_snapshot_resumes_after_broken_connections() {
    let timing = Timing { snapshot_bytes_per_second: BYTES_PER_SECOND, ..timing() };
    let mut cluster = Cluster::with_relays(timing, SHORT).await;
    let absent = cluster.follower().await;
    cluster.stop(absent).await;
    let here = (absent + 1) % 3;
    let fake = FakeWorker::register(cluster.replica(here), LONG).await;
    let mut jobs = Vec::new();
    for _ in 0..JOBS {
        jobs.push(large_job(cluster.replica(here), fake).await);
    }
    // Purge all large entries, so that they can only arrive in the snapshot.
    let last = cluster.last_index(here);
    until("the log to be purged", async || {
        fake.heartbeat(cluster.replica(here)).await;
        let mut others = (0..3).filter(|number| *number != absent);
        others.all(|number| {
            cluster.node(number).log.purged().is_some_and(|(purged, _)| purged > last)
        })
    })
    .await;
    let begun = cluster.bytes_sent_to(absent);
    let start = Instant::now();
    cluster.start_one(absent).await;
    for breaks in 1..=2 {
        let enough = begun + breaks * BREAKS_AFTER;
        until("a part of the snapshot", async || cluster.bytes_sent_to(absent) > enough).await;
        let state = &cluster.node(absent).state;
        let count = state.count().expect("storage works");
        assert!(
            count < u64::try_from(JOBS).expect("a small number"),
            "the transfer finished too early"
        );
        cluster.reset_connections(absent);
    }
    let last = jobs.last().copied().expect("a job");
    assert_eq!(read(cluster.replica(absent), last).await.id, last);
    let whole = u64::try_from(JOBS * JOB_BYTES).expect("a small number");
    // The rate limiter does not delay the first frame of each of the three connections.
    let quickest = Duration::from_millis((whole - 3 * FRAME_BYTES) * 1_000 / BYTES_PER_SECOND);
    assert!(start.elapsed() >= quickest, "{:?} for {whole} bytes", start.elapsed());
    let passed = cluster.bytes_sent_to(absent) - begun;
    assert!(passed >= whole, "{passed} bytes is less than the history size");
    assert!(passed < whole + 2 * RESENT_BYTES_MAX, "sent {passed} bytes for a history of {whole}");
}

/// The entries written between two polls. During a transfer they add up to far more than the log retains.
const WRITES_PER_POLL: usize = 20;

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_catches_up_despite_writes_during_a_snapshot() {
    let timing = Timing { snapshot_bytes_per_second: BYTES_PER_SECOND, ..timing() };
    let mut cluster = Cluster::start(timing, SHORT).await;
    let absent = cluster.follower().await;
    cluster.stop(absent).await;
    let here = (absent + 1) % 3;
    let fake = FakeWorker::register(cluster.replica(here), LONG).await;
    for _ in 0..JOBS / 2 {
        large_job(cluster.replica(here), fake).await;
    }
    let had = cluster.last_index(here);
    let write = async |cluster: &Cluster| {
        for _ in 0..WRITES_PER_POLL {
            fake.heartbeat(cluster.replica(here)).await;
        }
    };
    until("the log to be purged", async || {
        write(&cluster).await;
        let others = (0..3).filter(|number| *number != absent);
        others
            .map(|number| cluster.node(number).log.purged())
            .all(|purged| purged.is_some_and(|(purged, _)| purged > had))
    })
    .await;
    cluster.start_one(absent).await;
    until("the replica to catch up", async || {
        write(&cluster).await;
        cluster
            .node(absent)
            .log
            .last_index()
            .is_some_and(|at| at + SHORT.entries >= cluster.last_index(here))
    })
    .await;
    // The hold is released after the catch-up.
    let had = cluster.last_index(here);
    until("the log to be purged again", async || {
        write(&cluster).await;
        cluster.node(here).log.purged().is_some_and(|(purged, _)| purged > had)
    })
    .await;
}
