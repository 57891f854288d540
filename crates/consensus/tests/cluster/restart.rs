//! Tests that a full cluster restart recovers everything from disk.

use stint_consensus::LogRetention;
use stint_core::{Command, Job, JobId, JobSpec, NewJob, Status, Timeout};
use stint_test_replicas::{FakeWorker, LONG, propose, read, registration, submit};

use crate::harness::{Cluster, SHORT, assert_all_lines, timing, until};

#[tokio::test(flavor = "multi_thread")]
async fn the_cluster_restarts_from_its_logs() {
    let mut cluster = Cluster::start(timing(), LogRetention::default()).await;
    let jobs = populate(&cluster, 3).await;
    for number in 0..3 {
        let checkpoint = cluster.node(number).state.checkpoint().expect("storage works");
        assert!(checkpoint.is_none(), "replica {number} has a checkpoint");
    }
    restart(&mut cluster, &jobs).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_cluster_restarts_from_checkpoints() {
    let mut cluster = Cluster::start(timing(), SHORT).await;
    let jobs = populate(&cluster, 25).await;
    for number in 0..3 {
        until("the log to be purged", async || cluster.node(number).log.purged().is_some()).await;
    }
    restart(&mut cluster, &jobs).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_later_leader_completes_retries_of_level_9() {
    let mut cluster = Cluster::start(timing(), LogRetention::default()).await;
    let replica = cluster.replica(0);
    let mut new = registration(replica.id(), ["say"]);
    let offer = new.actions.get_mut("say").expect("an offer");
    offer.defaults.deadline = Timeout::parse("1h").expect("a duration");
    let fake = FakeWorker::register_as(replica, new).await;
    let id = submit(replica).await;
    fake.run(replica, id, &[], 1).await;
    let first = read(replica, id).await;
    // Level 9 stores the default of the first try as if the retry had set it.
    let id = JobId::from_bytes([0xee; 16]);
    let retry =
        replica.with_state(|state| state.retry_of(&first, id, state.sequence(), state.now()));
    let spec =
        JobSpec { deadline: Timeout::parse("1s").expect("a duration"), ..retry.spec.clone() };
    propose(replica, Command::Submit(NewJob { spec, ..retry })).await;

    cluster.stop_all().await;
    cluster.start_all().await;
    until("the current deadline", async || {
        read(cluster.replica(0), id).await.spec.deadline == first.spec.deadline
    })
    .await;
}

/// Creates done, canceled, deleted, waiting and running jobs.
pub(crate) async fn populate(cluster: &Cluster, count: usize) -> Vec<Job> {
    let fake = FakeWorker::register(cluster.replica(0), LONG).await;
    let mut ids = Vec::new();
    for round in 0..count {
        let replica = cluster.replica(round % 3);
        ids.push(fake.run_new(replica, 5).await.id);
    }
    let replica = cluster.replica(1);
    let running = submit(replica).await;
    let lease = fake.claim_all(replica, running).await;
    fake.print_numbers(replica, (running, lease), 0..4).await;
    let canceled = submit(replica).await;
    propose(replica, Command::Cancel { job: canceled }).await;
    let deleted = submit(replica).await;
    propose(replica, Command::Delete { job: deleted }).await;
    let gone = fake.run_new(replica, 2).await.id;
    let waiting = submit(replica).await;
    propose(replica, Command::Delete { job: gone }).await;
    ids.extend([running, canceled, deleted, gone, waiting]);
    let mut jobs = Vec::new();
    for id in ids {
        jobs.push(Job::clone(&*read(replica, id).await));
    }
    jobs
}

async fn restart(cluster: &mut Cluster, jobs: &[Job]) {
    let workers = |cluster: &Cluster, number: usize| {
        cluster.replica(number).with_state(|state| state.parts().workers)
    };
    let before = workers(cluster, 0);
    cluster.stop_all().await;
    cluster.start_all().await;
    for number in 0..3 {
        let replica = cluster.replica(number);
        for job in jobs {
            assert_eq!(*read(replica, job.id).await, *job, "on replica {number}");
            if job.status != Status::Deleted {
                assert_eq!(cluster.local_lines(number, job), job.extra().line_count, "of {job:?}");
                assert_all_lines(replica, job).await;
            }
        }
        assert_eq!(workers(cluster, number), before, "on replica {number}");
        let listed =
            replica.list_jobs(&stint_consensus::List { limit: 1_000, ..Default::default() }).await;
        let expected = jobs.iter().filter(|job| job.status != Status::Deleted).count();
        assert_eq!(listed.expect("a list").0.len(), expected, "on replica {number}");
    }
    submit(cluster.replica(2)).await;
}
