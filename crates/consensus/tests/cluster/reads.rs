//! Tests that reads are linearizable.

use std::time::{Duration, Instant};

use stint_consensus::{Error, LogRetention, Replica, Timing};
use stint_core::{Command, Job, JobId, Status};
use stint_test_replicas::{FakeWorker, LONG, new_job, propose, read, submit};

use crate::harness::{Cluster, timing, until};

/// The extra time allowed on a slow machine.
const SLACK: Duration = Duration::from_secs(1);

#[tokio::test(flavor = "multi_thread")]
async fn a_write_is_immediately_visible_on_every_replica() {
    let cluster = Cluster::start(timing(), LogRetention::default()).await;
    let fake = FakeWorker::register(cluster.replica(0), LONG).await;
    for round in 0..12 {
        let replica = cluster.replica(round % 3);
        let id = submit(replica).await;
        assert_everywhere(&cluster, id, |job| job.status == Status::Waiting).await;
        let lease = fake.claim_all(replica, id).await;
        assert_everywhere(&cluster, id, |job| job.lease() == Some(lease)).await;
        fake.print_numbers(replica, (id, lease), 0..3).await;
        assert_everywhere(&cluster, id, |job| job.extra().line_count == 3).await;
        fake.finish(replica, (id, lease), 0).await;
        assert_everywhere(&cluster, id, |job| job.status == Status::Done).await;
        propose(replica, Command::Delete { job: id }).await;
        assert_everywhere(&cluster, id, |job| job.status == Status::Deleted).await;
    }
}

/// Reads a job on all replicas at the same time.
async fn assert_everywhere(cluster: &Cluster, id: JobId, condition: impl Fn(&Job) -> bool) {
    let [a, b, c] = [0, 1, 2].map(|number| read(cluster.replica(number), id));
    let (a, b, c) = tokio::join!(a, b, c);
    for (number, job) in [a, b, c].into_iter().enumerate() {
        assert!(condition(&job), "replica {number} shows {job:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_partitioned_leader_serves_no_stale_read() {
    let cluster = Cluster::with_relays(short_request_timing(), LogRetention::default()).await;
    let leader = cluster.leader().await;
    cut_off(cluster, leader).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_partitioned_follower_serves_no_stale_read() {
    let cluster = Cluster::with_relays(short_request_timing(), LogRetention::default()).await;
    let follower = cluster.follower().await;
    cut_off(cluster, follower).await;
}

fn short_request_timing() -> Timing {
    Timing { request: Duration::from_secs(3), ..timing() }
}

async fn cut_off(cluster: Cluster, isolated: usize) {
    FakeWorker::register(cluster.replica(isolated), LONG).await;
    let id = submit(cluster.replica(isolated)).await;
    // Concurrent readers poll continuously, starting before the partition.
    let readers: Vec<_> = (0..4)
        .map(|_| tokio::spawn(read_until_it_fails_twice(cluster.replica(isolated).clone(), id)))
        .collect();
    cluster.cut_off(isolated);
    let others: Vec<_> = (0..3).filter(|number| *number != isolated).collect();
    let leader = cluster.leader_among(&others).await;
    propose(cluster.replica(leader), Command::Cancel { job: id }).await;
    let canceled = Instant::now();
    let request = cluster.nodes[0].timing.request;
    let late = cluster.replica(isolated).job(id).await;
    assert!(
        matches!(late, Err(Error::NoLeader(_) | Error::Unavailable(_))),
        "the partitioned replica returned {late:?}"
    );
    assert!(canceled.elapsed() < request + SLACK, "it took {:?}", canceled.elapsed());
    for reader in readers {
        for (started, took, answer) in reader.await.expect("a reader") {
            assert!(took < request + SLACK, "a read took {took:?}: {answer:?}");
            let is_stale = started > canceled && answer == Some(Status::Waiting);
            assert!(!is_stale, "a read that began after the change shows {answer:?}");
        }
    }
    let started = Instant::now();
    let (_, command) = new_job(cluster.replica(isolated));
    let refused = cluster.replica(isolated).propose(command).await;
    assert!(refused.is_err(), "the partitioned replica accepted: {refused:?}");
    assert!(started.elapsed() < request + SLACK, "a proposal took {:?}", started.elapsed());

    // Once the replica reports no leader, requests fail without waiting.
    until("the replica to report no leader", async || {
        cluster.replica(isolated).status().outage.is_some()
    })
    .await;
    assert_eq!(cluster.replica(isolated).status().leader, None);
    let started = Instant::now();
    let (_, command) = new_job(cluster.replica(isolated));
    let answers = [
        cluster.replica(isolated).propose(command).await.map(drop),
        cluster.replica(isolated).job(id).await.map(drop),
    ];
    assert!(matches!(answers, [Err(Error::NoLeader(_)), Err(Error::NoLeader(_))]), "{answers:?}");
    assert!(started.elapsed() < request, "they took {:?}", started.elapsed());
    assert_eq!(cluster.replica(leader).status().outage, None, "the majority has a leader");

    cluster.heal(isolated);
    until("the replica to be back", async || {
        let found = cluster.replica(isolated).job(id).await;
        found.is_ok_and(|job| job.is_some_and(|job| job.status == Status::Cancel))
    })
    .await;
    until("the replica to accept proposals", async || {
        let (_, command) = new_job(cluster.replica(isolated));
        cluster.replica(isolated).propose(command).await.is_ok()
    })
    .await;
}

/// The start time, duration and result of each read.
type Reads = Vec<(Instant, Duration, Option<Status>)>;

async fn read_until_it_fails_twice(replica: Replica, id: JobId) -> Reads {
    let mut reads = Reads::new();
    while reads.iter().filter(|(_, _, answer)| answer.is_none()).count() < 2 {
        let started = Instant::now();
        let answer = replica.job(id).await;
        let status = answer.ok().map(|job| job.expect("the job").status);
        reads.push((started, started.elapsed(), status));
    }
    reads
}
