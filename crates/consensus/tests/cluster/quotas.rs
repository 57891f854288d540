//! Tests how a replica ends the runs of a team that has used up its storage.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use stint_consensus::Replica;
use stint_core::{
    Command, Declare, DeclaredChange, Finished, Line, NewJob, NewLines, Quota, Rule, State, Stream,
    Team,
};
use stint_storage::{Disk, FreeSpace, NEW_WORK_FREE_BYTES};
use stint_test_replicas::{FakeWorker, LONG, exited, new_job, propose, read};

use crate::harness::{Cluster, SHORT, timing};

#[derive(Debug)]
pub(crate) struct AdjustableSpace(pub(crate) AtomicU64);

impl FreeSpace for AdjustableSpace {
    fn free_bytes(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// Gives the action `say` to a team that has no storage.
async fn declare_full_team(replica: &Replica) {
    let put = |rule| DeclaredChange::PutRule(Box::new(rule));
    let team = Team { quotas: [(Quota::StorageBytes, 0)].into(), ..Team::default() };
    let action = DeclaredChange::PutAction {
        name: "say".into(),
        definition: String::new(),
        offer: Box::default(),
    };
    for (set, changes) in [
        ("teams", vec![put(Rule::Team("a".into(), team))]),
        ("a", vec![action, put(Rule::Owner("a".into(), "a".into()))]),
    ] {
        let (set, revision) = (set.into(), replica.with_state(State::revision));
        propose(replica, Command::Declare(Box::new(Declare { set, revision, changes }))).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refused_retry_keeps_the_last_lines_on_a_full_disk() {
    let mut cluster = Cluster::start(timing(), SHORT).await;
    let space = Arc::new(AdjustableSpace(AtomicU64::new(4 * NEW_WORK_FREE_BYTES)));
    cluster.stop_all().await;
    for node in &mut cluster.nodes {
        let free_space: Arc<dyn FreeSpace> = Arc::<AdjustableSpace>::clone(&space);
        node.disk = Disk { free_space: Some(free_space), ..Disk::default() };
    }
    cluster.start_all().await;
    let replica = cluster.replica(cluster.leader().await);
    let fake = FakeWorker::register(replica, LONG).await;
    let (job, Command::Submit(new)) = new_job(replica) else { panic!("not a submission") };
    propose(replica, Command::Submit(NewJob { retries: Some(1), ..new })).await;
    let lease = fake.claim_all(replica, job).await;
    declare_full_team(replica).await;
    space.0.store(NEW_WORK_FREE_BYTES - 1, Ordering::Relaxed);

    // With one more line, this exceeds the 4 KiB that a full disk accepts in a separate proposal.
    let last = Line { stream: Stream::Note, text: "x".repeat(4_080) };
    let output = Some(Box::new(NewLines { first: 0, lines: vec![last.clone()].into() }));
    let runs = vec![Finished { output, ..exited(job, lease, 1) }];
    propose(replica, Command::Finish { worker: fake.id, epoch: fake.epoch, runs, claim: None })
        .await;

    let found = replica.lines(&*read(replica, job).await, 0, 10).await.expect("lines");
    assert_eq!(found.len(), 2, "{found:?}");
    assert_eq!(found[0].1, last);
    assert!(found[1].1.text.starts_with("the job is not retried"), "{found:?}");
}
