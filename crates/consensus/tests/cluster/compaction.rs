//! Tests that compacted history stays identical on all replicas across restarts and snapshots.

use std::pin::pin;
use std::sync::{Arc, mpsc};
use std::time::Duration;

use futures_util::FutureExt as _;
use stint_consensus::{Error, List, LogRetention, Replica};
use stint_core::{
    Change, Command, Compaction, Job, JobId, LeaseId, Retention, SettingsChange, State, limits,
};
use stint_storage::StateStore;
use stint_test_replicas::{FakeWorker, LONG, propose, read, submit};
use tokio::runtime::{Builder, Runtime};

use crate::harness::{Cluster, SHORT, assert_all_lines, timing, until};
use crate::history::assert_counts_match;

/// A worker that runs a compaction job.
struct Compactor {
    puppet: FakeWorker,
    run: (JobId, LeaseId),
}

impl Compactor {
    /// Sets retention to `count` jobs, and starts the compaction job.
    async fn keeping(replica: &Replica, fake: FakeWorker, count: u64) -> Self {
        let change = SettingsChange {
            job_history_compaction_enabled: Change::To(true),
            job_history_to_keep: Change::To(Some(count)),
            ..SettingsChange::default()
        };
        propose(replica, Command::PutSettings(change)).await;
        let job = submit(replica).await;
        Self { puppet: fake, run: (job, fake.claim_all(replica, job).await) }
    }

    /// Removes up to `limit` jobs, and returns how many.
    async fn step(&self, replica: &Replica, limit: usize) -> usize {
        let by = replica
            .with_state(|state| state.settings().retention())
            .expect("compaction is enabled");
        let jobs = replica.outdated(by, limit).await.expect("storage works").ids;
        let count = jobs.len();
        if count > 0 {
            let FakeWorker { id: worker, epoch } = self.puppet;
            let (job, lease) = self.run;
            let step = Compaction { worker, epoch, job, lease, by, jobs };
            propose(replica, Command::Compact(Box::new(step))).await;
        }
        count
    }

    async fn compact(&self, replica: &Replica) {
        while self.step(replica, limits::COMPACTED_PER_ENTRY_MAX).await > 0 {}
    }
}

async fn run(replica: &Replica, fake: FakeWorker, count: usize) -> Vec<Arc<Job>> {
    let mut jobs = Vec::new();
    for _ in 0..count {
        jobs.push(fake.run_new(replica, 3).await);
    }
    jobs
}

async fn list(replica: &Replica) -> Vec<Arc<Job>> {
    let all = List { limit: 1_000, ..List::default() };
    replica.list_jobs(&all).await.expect("a list").0
}

/// Returns all stored history records, ordered by end time.
fn history(state: &StateStore) -> Vec<(Vec<u8>, bool)> {
    let ends = |ends: stint_storage::Oldest, is_listed| {
        assert_eq!(usize::try_from(ends.count), Ok(ends.first.len()));
        ends.first.into_iter().map(move |end| (end.id, is_listed))
    };
    let listed = ends(state.oldest(usize::MAX).expect("storage works"), true);
    let tombstones = ends(state.oldest_tombstones(usize::MAX).expect("storage works"), false);
    let body = |(id, is_listed)| {
        let body = state.get(&id).expect("storage works").expect("an indexed record exists");
        (body, is_listed)
    };
    listed.chain(tombstones).map(body).collect()
}

async fn assert_replicas_equal(cluster: &Cluster, what: &str) {
    let expected = list(cluster.replica(0)).await;
    for number in 1..3 {
        assert_eq!(list(cluster.replica(number)).await, expected, "{what}: replica {number}");
    }
    let expected = history(&cluster.node(0).state);
    for number in 1..3 {
        assert_eq!(history(&cluster.node(number).state), expected, "{what}: replica {number}");
    }
    for replica in cluster.replicas() {
        assert_counts_match(replica, what).await;
    }
    let applied = |number| {
        let replica: &Replica = cluster.replica(number);
        (replica.status().applied_index, replica.with_state(State::parts))
    };
    until(&format!("{what}: one state on all replicas"), async || {
        let first = applied(0);
        applied(1) == first && applied(2) == first
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_snapshot_propagates_compaction_to_a_follower() {
    let mut cluster = Cluster::start(timing(), SHORT).await;
    let absent = cluster.follower().await;
    let here = (absent + 1) % 3;
    let fake = FakeWorker::register(cluster.replica(here), LONG).await;
    let old = run(cluster.replica(here), fake, 20).await;
    let tombstone = old[3].id;
    propose(cluster.replica(here), Command::Delete { job: tombstone }).await;
    for job in old.iter().filter(|job| job.id != tombstone) {
        until("all to have the lines", async || cluster.local_lines(absent, job) == 3).await;
    }
    let last = cluster.last_index(absent);
    cluster.stop(absent).await;

    let replica = cluster.replica(here);
    let kept = run(replica, fake, 5).await;
    // Tombstones have their own count, so this one is retained.
    let compactor = Compactor::keeping(replica, fake, 5).await;
    compactor.compact(replica).await;
    assert_eq!(read(replica, tombstone).await.status, stint_core::Status::Deleted);
    // Write until the compaction entries are purged from the log.
    while cluster.node(here).log.purged().is_none_or(|(purged, _)| purged <= last + 50) {
        let job = submit(replica).await;
        let lease = fake.claim_all(replica, job).await;
        fake.print_numbers(replica, (job, lease), 0..9).await;
    }
    cluster.start_one(absent).await;
    let replica = cluster.replica(absent);
    for job in old.iter().filter(|job| job.id != tombstone) {
        assert_eq!(replica.job(job.id).await.expect("an answer"), None, "{}", job.id);
    }
    for number in 0..3 {
        until("the output of removed jobs to be swept", async || {
            old.iter().all(|job| cluster.local_lines(number, job) == 0)
        })
        .await;
        for job in &kept {
            assert_eq!(*read(cluster.replica(number), job.id).await, **job);
            assert_all_lines(cluster.replica(number), job).await;
        }
    }
    assert_replicas_equal(&cluster, "after a snapshot").await;
    cluster.stop_all().await;
    cluster.start_all().await;
    assert_replicas_equal(&cluster, "after a restart").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restart_during_compaction_replays_the_same_history() {
    for retention in [LogRetention::default(), SHORT] {
        let mut cluster = Cluster::start(timing(), retention).await;
        let fake = FakeWorker::register(cluster.replica(0), LONG).await;
        run(cluster.replica(0), fake, 20).await;
        let compactor = Compactor::keeping(cluster.replica(0), fake, 5).await;
        for _ in 0..3 {
            assert_eq!(compactor.step(cluster.replica(0), 3).await, 3);
        }
        // Jobs that finish later must not affect the replay of those steps.
        let young = run(cluster.replica(0), fake, 8).await;
        let before = list(cluster.replica(0)).await;
        cluster.stop_all().await;
        cluster.start_all().await;
        let without_compactor = |jobs: Vec<Arc<Job>>| {
            jobs.into_iter().filter(|job| !job.status.is_running()).collect::<Vec<_>>()
        };
        let after = list(cluster.replica(1)).await;
        assert_eq!(without_compactor(after), without_compactor(before));
        assert_replicas_equal(&cluster, "in the middle").await;
        compactor.compact(cluster.replica(0)).await;
        assert_replicas_equal(&cluster, "at the end").await;
        let left = without_compactor(list(cluster.replica(2)).await);
        assert_eq!(left.len(), 5);
        assert!(left.iter().all(|job| young.contains(job)), "the newest jobs are retained");
        for job in &left {
            assert_all_lines(cluster.replica(2), job).await;
        }
    }
}

/// A remote worker retries a step that takes too long. If the abandoned steps kept waiting, they would pile up.
#[test]
fn steps_do_not_pile_up_behind_a_stalled_one() {
    let replicas = Runtime::new().expect("a runtime");
    let mut cluster = replicas.block_on(Cluster::start(timing(), LogRetention::default()));
    let replica = cluster.replica(0);
    replicas.block_on(async { run(replica, FakeWorker::register(replica, LONG).await, 3).await });
    // Reads from this runtime stall for as long as its only blocking thread is busy.
    let callers = Builder::new_multi_thread().max_blocking_threads(1).enable_time().build();
    let callers = callers.expect("a runtime");
    let (resume, stall) = mpsc::channel::<()>();
    callers.spawn_blocking(move || stall.recv());

    callers.block_on(async {
        let step = || replica.outdated(Retention { to_keep: Some(1), max_age: None }, 10);
        let mut stalled = pin!(step());
        assert!(stalled.as_mut().now_or_never().is_none());
        let second = tokio::time::timeout(Duration::from_secs(15), step()).await;
        drop(resume);
        assert!(matches!(second, Ok(Err(Error::Unavailable(_)))), "{second:?}");
        assert_eq!(stalled.await.expect("storage works").ids.len(), 2);
        assert_eq!(step().await.expect("storage works").ids.len(), 2);
    });
    replicas.block_on(cluster.stop_all());
}
