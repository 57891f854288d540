//! Tests that finished jobs are visible exactly once, whether or not they are flushed to history.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::StreamExt as _;
use stint_consensus::{AuditFilter, List, LogRetention, Origin, PageStart, Replica};
use stint_core::{Command, JobId, Order, Status};
use stint_test_replicas::{FakeWorker, LONG, exited, new_job, propose, read};

use crate::harness::{Cluster, timing};

/// More jobs than one history batch, so that some are flushed and some are buffered.
const JOBS: usize = 600;

fn origin() -> Origin {
    Origin {
        user: "somebody".to_owned(),
        token: None,
        remote: "127.0.0.1".to_owned(),
        request_id: String::new(),
    }
}

/// Submits `count` audited jobs and runs them to completion.
async fn done(replica: &Replica, fake: FakeWorker, count: usize) -> Vec<JobId> {
    let submissions = futures_util::stream::iter(0..count).map(|_| async {
        let (id, command) = new_job(replica);
        replica.propose_for(&origin(), command).await.expect("an answer").expect("a job");
        id
    });
    let ids: Vec<_> = submissions.buffer_unordered(50).collect().await;
    let (worker, epoch) = (fake.id, fake.epoch);
    loop {
        propose(replica, Command::claim(worker, epoch, 100)).await;
        let runs: Vec<_> = replica.with_state(|state| {
            ids.iter().filter_map(|id| Some(exited(*id, state.job(*id)?.lease()?, 0))).collect()
        });
        if runs.is_empty() {
            return ids;
        }
        propose(replica, Command::Finish { worker, epoch, runs, claim: None }).await;
    }
}

/// Returns the IDs of all jobs that a replica lists, page by page.
async fn listed(replica: &Replica) -> Vec<JobId> {
    let (mut all, mut from) = (Vec::new(), Some(PageStart::default()));
    while let Some(start) = from {
        let list = List { from: start, limit: 70, ..List::default() };
        let (jobs, rest) = replica.list_jobs(&list).await.expect("a page");
        all.extend(jobs.iter().map(|job| job.id));
        from = rest;
    }
    all
}

/// Asserts that the job counts match a full listing, in both orders.
pub(crate) async fn assert_counts_match(replica: &Replica, what: &str) {
    let mut walks = Vec::new();
    for order in [Order::NewestFirst, Order::OldestFirst] {
        let (mut counts, mut all) = (BTreeMap::<Status, u64>::new(), Vec::new());
        let mut from = Some(PageStart::default());
        while let Some(start) = from {
            let list = List { from: start, order, limit: 90, ..List::default() };
            let (jobs, rest) = replica.list_jobs(&list).await.expect("a page");
            for job in jobs {
                *counts.entry(job.status).or_default() += 1;
                all.push(job.id);
            }
            from = rest;
        }
        let counted = replica.count_jobs(None).await.expect("an answer").map(|it| it.all);
        assert_eq!(counted.as_ref(), Some(&counts), "{what}: replica {}", replica.id());
        walks.push(all);
    }
    walks[1].reverse();
    assert_eq!(walks[0], walks[1], "{what}: replica {}", replica.id());
}

async fn audited(replica: &Replica) -> usize {
    let (mut count, mut filter) = (0, AuditFilter::default());
    loop {
        let page = replica.audit(&filter, 0, 70).await.expect("a page");
        let indexes: Vec<_> = page.records.iter().map(|record| record.index).collect();
        assert!(indexes.is_sorted_by(|a, b| a > b), "{indexes:?}");
        count += indexes.len();
        match page.rest {
            Some(rest) => filter.before = Some(rest),
            None => return count,
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn finished_jobs_are_listed_exactly_once() {
    let mut cluster = Cluster::start(timing(), LogRetention::default()).await;
    let fake = FakeWorker::register(cluster.replica(0), LONG).await;
    let mut expected = BTreeSet::new();
    for count in [JOBS, 5] {
        let ids = done(cluster.replica(0), fake, count).await;
        expected.extend(ids.iter().copied());
        for replica in cluster.replicas() {
            let all = listed(replica).await;
            assert_eq!(all.len(), expected.len(), "each is listed once");
            assert_eq!(all.into_iter().collect::<BTreeSet<_>>(), expected);
            assert_eq!(audited(replica).await, expected.len(), "each is audited once");
            assert_counts_match(replica, "just ended").await;
            for id in &ids {
                assert_eq!(read(replica, *id).await.status, Status::Done);
            }
        }
    }
    // Delete one buffered job and one flushed job.
    let gone = [expected.last().copied(), expected.first().copied()].map(|id| id.expect("a job"));
    for id in gone {
        propose(cluster.replica(1), Command::Delete { job: id }).await;
        for replica in cluster.replicas() {
            assert_eq!(read(replica, id).await.status, Status::Deleted);
            assert!(!listed(replica).await.contains(&id), "a deleted job is listed");
            assert_counts_match(replica, "one is deleted").await;
        }
    }
    let left: BTreeSet<_> = expected.iter().copied().filter(|id| !gone.contains(id)).collect();
    done(cluster.replica(0), fake, 3).await;
    cluster.stop_all().await;
    cluster.start_all().await;
    cluster.leader().await;
    for replica in cluster.replicas() {
        let all: BTreeSet<_> = listed(replica).await.into_iter().collect();
        assert!(all.is_superset(&left) && all.len() == left.len() + 3, "after a restart");
        assert_eq!(audited(replica).await, expected.len() + 3);
        assert_counts_match(replica, "after a restart").await;
    }
}
