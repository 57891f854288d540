//! Tests that a run survives snapshots and restarts, and that history keeps and gathers its steps.

use std::sync::Arc;

use stint_consensus::Replica;
use stint_core::{
    ActionOffer, Command, Declare, DeclaredChange, Finished, ForEach, JobId, JobResult, JobSpec,
    NewJob, Repairs, Retention, Start, State, Status, Step, StepKind, Template, Workflow, limits,
};
use stint_test_replicas::{FakeWorker, LONG, exited, propose, read};

use crate::harness::{Cluster, SHORT, timing};

/// Declares a workflow whose step `each` runs once for each of `count` items, followed by the step `last`.
async fn declare(replica: &Replica, count: usize) {
    let items = Template::parse(&format!("{:?}", vec![0; count])).expect("a template");
    let for_each = Some(ForEach { items, max_running: None, max_failures: None });
    let each = Step { for_each, ..Step::new("each", StepKind::Action, "say") };
    let last =
        Step { after: vec!["each".to_owned()], ..Step::new("last", StepKind::Action, "say") };
    let workflow = Some(Arc::new(Workflow::new(vec![each, last]).expect("a graph")));
    let offer = Box::new(ActionOffer { workflow, ..ActionOffer::default() });
    let put = DeclaredChange::PutAction { name: "flow".into(), definition: String::new(), offer };
    let revision = replica.with_state(State::revision);
    let new = Declare { set: "etl".into(), revision, changes: vec![put] };
    propose(replica, Command::Declare(Box::new(new))).await;
}

/// Starts a run. Its id sorts before or after those of its steps, depending on `byte`.
async fn start(replica: &Replica, byte: u8, resumed: Option<JobId>) -> JobId {
    let id = JobId::from_bytes([byte; 16]);
    let mut new = NewJob::new(id, replica.with_state(State::sequence), JobSpec::of("flow"));
    if let Some(earlier) = resumed {
        let jobs = replica.run_jobs(earlier).await.expect("an answer");
        let run = jobs.get(&earlier).expect("the run");
        let (_, adopted) = replica
            .with_state(|state| state.resumption(run, &jobs, &Repairs::default()))
            .expect("a run");
        (new.retry_from, new.start) = (resumed, Some(Box::new(Start::Resume(adopted))));
    }
    propose(replica, Command::Submit(new)).await;
    id
}

/// Runs all jobs that are due, in reverse order. `result` gets the index of each item.
async fn work(replica: &Replica, fake: FakeWorker, code: i32, result: fn(usize) -> String) {
    let FakeWorker { id: worker, epoch } = fake;
    propose(replica, Command::claim(worker, epoch, 100)).await;
    let mut jobs: Vec<_> = replica.with_state(|state| state.jobs().cloned().collect());
    jobs.sort_by_key(|job| std::cmp::Reverse(job.sequence));
    for job in jobs {
        let Some(lease) = job.lease() else { continue };
        let result = job.step().and_then(|step| step.item).map(result);
        let result = result.map(|text| Arc::new(JobResult::Inline(text.into())));
        let runs = vec![Finished { result, ..exited(job.id, lease, code) }];
        propose(replica, Command::Finish { worker, epoch, runs, claim: None }).await;
    }
}

/// Removes from this replica's history what the policy selects, in small batches. Returns the number of jobs left.
async fn compact(cluster: &Cluster, to_keep: u64) -> u64 {
    let (by, state) = (Retention { to_keep: Some(to_keep), max_age: None }, &cluster.node(0).state);
    for _ in 0..100 {
        let ids = cluster.replica(0).outdated(by, 2).await.expect("storage works").ids;
        if ids.is_empty() {
            return state.count().expect("storage works");
        }
        let ids: Vec<_> = ids.into_iter().map(JobId::to_bytes).collect();
        state.remove_records(&ids).expect("storage works");
    }
    panic!("the compaction does not end");
}

#[tokio::test(flavor = "multi_thread")]
async fn history_keeps_a_run_and_its_steps_together() {
    let cluster = Cluster::start(timing(), SHORT).await;
    let replica = cluster.replica(0);
    let fake = FakeWorker::register(replica, LONG).await;
    declare(replica, 5).await;
    let first = start(replica, u8::MAX, None).await;
    work(replica, fake, 0, |item| item.to_string()).await;
    assert_eq!(compact(&cluster, 0).await, 6, "a live run keeps its fan-out and five items");
    work(replica, fake, 1, |_| String::new()).await;
    assert_eq!(compact(&cluster, 1).await, 8, "a finished run keeps all its steps");

    let second = start(replica, 0, Some(first)).await;
    assert_eq!(compact(&cluster, 0).await, 8, "a resumed run keeps the one that it adopts from");
    work(replica, fake, 0, |_| String::new()).await;
    assert_eq!(read(replica, second).await.status, Status::Done);
    assert_eq!(compact(&cluster, 2).await, 10);
    assert_eq!(compact(&cluster, 1).await, 0, "the last step goes with its run");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_run_continues_after_a_snapshot_and_restart() {
    fn result(item: usize) -> String {
        format!("\"{item}{}\"", "x".repeat(limits::RESULT_BYTES_MAX - 4))
    }
    let mut cluster = Cluster::start(timing(), SHORT).await;
    let absent = cluster.follower().await;
    let here = (absent + 1) % 3;
    let fake = FakeWorker::register(cluster.replica(here), LONG).await;
    declare(cluster.replica(here), 12).await;
    let last = cluster.last_index(here);
    cluster.stop(absent).await;
    let run = start(cluster.replica(here), 1, None).await;
    work(cluster.replica(here), fake, 0, result).await;
    while cluster.node(here).log.purged().is_none_or(|(purged, _)| purged <= last + 20) {
        propose(cluster.replica(here), Command::Tick).await;
    }
    cluster.start_one(absent).await;
    read(cluster.replica(absent), run).await;
    cluster.stop_all().await;
    cluster.start_all().await;

    let replica = cluster.replica(absent);
    let each = read(replica, run).await.workflow_run().unwrap().steps[0].job;
    let first = replica.gathered(each, 0).await.unwrap().unwrap();
    let second = replica.gathered(each, first.next.unwrap()).await.unwrap().unwrap();
    let expected = format!("[{}]\n", (0..12).map(result).collect::<Vec<_>>().join(",\n"));
    assert!(first.text + &second.text == expected && second.next.is_none());
    work(replica, fake, 0, result).await;
    assert_eq!(read(replica, run).await.status, Status::Done);
}
