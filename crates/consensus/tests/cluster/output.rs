//! Tests that a replica fetches missing output from its peers, and keeps working while output is not written.

use std::sync::{Arc, mpsc};

use stint_core::{Command, Job, LineBatch, OutputChunk, Stream};
use stint_storage::ANY_PERIOD;
use stint_test_replicas::{FakeWorker, LONG, Node, line, propose, read, start_cluster, submit};
use tokio::time::timeout;

use crate::harness::{Cluster, SHORT, TIMEOUT, assert_all_lines, timing, until};

/// Runs enough jobs to exceed the retained log, and leaves one running.
async fn run_jobs_on(cluster: &Cluster, here: usize) -> Vec<Arc<Job>> {
    let replica = cluster.replica(here);
    let fake = FakeWorker::register(replica, LONG).await;
    let mut jobs = Vec::new();
    // The longer output is compressed.
    for lines in [5, 50].into_iter().cycle().take(25) {
        jobs.push(fake.run_new(replica, lines).await);
    }
    let running = submit(replica).await;
    let lease = fake.claim_all(replica, running).await;
    fake.print_numbers(replica, (running, lease), 0..7).await;
    jobs.push(read(replica, running).await);
    jobs
}

/// Stops a follower until the others have purged the entries that it needs. Returns that follower, a running
/// replica, and the jobs.
async fn lag(cluster: &mut Cluster) -> (usize, usize, Vec<Arc<Job>>) {
    let absent = cluster.follower().await;
    let last = cluster.last_index(absent);
    cluster.stop(absent).await;
    let here = (absent + 1) % 3;
    let jobs = run_jobs_on(cluster, here).await;
    for number in (0..3).filter(|number| *number != absent) {
        let log = &cluster.node(number).log;
        until("the log to be purged", async || {
            log.purged().is_some_and(|(purged, _)| purged > last)
        })
        .await;
    }
    (absent, here, jobs)
}

#[tokio::test(flavor = "multi_thread")]
async fn output_is_refilled_after_a_snapshot() {
    let mut cluster = Cluster::start(timing(), SHORT).await;
    let (absent, here, jobs) = lag(&mut cluster).await;
    cluster.start_one(absent).await;
    for job in &jobs {
        assert_eq!(*read(cluster.replica(absent), job.id).await, **job);
        // Reads fetch from a peer until the refill completes.
        assert_all_lines(cluster.replica(absent), job).await;
    }
    let first = cluster.node(absent).log.first_index();
    let (purged, _) = cluster.node(absent).log.purged().expect("a snapshot was installed");
    assert!(first.is_none_or(|first| first > purged), "{first:?} after {purged}");
    until("the output to be fetched", async || {
        jobs.iter().all(|job| cluster.local_lines(absent, job) == job.extra().line_count)
    })
    .await;
    let other = 3 - absent - here;
    cluster.stop(here).await;
    cluster.stop(other).await;
    for job in &jobs {
        assert_all_lines(cluster.replica(absent), job).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_snapshot_replaces_the_output_of_a_reused_id() {
    let mut cluster = Cluster::start(timing(), SHORT).await;
    let (follower, id) = (cluster.follower().await, stint_core::JobId::from_bytes([7; 16]));
    let now = cluster.replica(follower).now();
    let mut bytes = stint_codec::encode_lines(&[line(99)]);
    stint_codec::add_batch_time(&mut bytes, stint_core::Timestamp::from_ms(now.as_ms() - 60_000));
    let batch = stint_storage::Batch { first_line: 0, line_count: 1, bytes };
    let earlier =
        stint_storage::Append { period: now.day(), job: id.to_bytes(), batch, is_new: true };
    cluster.node(follower).output.write(&[earlier]).expect("storage works");
    let (absent, here, jobs) = lag(&mut cluster).await;
    assert_eq!(absent, follower);
    let replica = cluster.replica(here);
    let fake = FakeWorker::register(replica, LONG).await;
    let sequence = replica.with_state(stint_core::State::sequence);
    propose(replica, Command::Submit(stint_core::NewJob::new(id, sequence, jobs[0].spec.clone())))
        .await;
    let lease = fake.claim_all(replica, id).await;
    fake.print_numbers(replica, (id, lease), 0..3).await;
    let job = read(replica, id).await;
    run_jobs_on(&cluster, here).await;

    cluster.start_one(absent).await;

    read(cluster.replica(absent), id).await;
    assert_all_lines(cluster.replica(absent), &job).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unfinished_refill_resumes_after_a_restart() {
    let mut cluster = Cluster::start(timing(), SHORT).await;
    let (absent, here, jobs) = lag(&mut cluster).await;
    let job = Arc::clone(&jobs[0]);
    let (day, id) = (job.output_day(), job.id.to_bytes());
    // Make this job's output unavailable on every peer for now.
    let kept = cluster.node(here).output.read(day, &id, 0, 1 << 20).expect("storage works");
    for number in (0..3).filter(|number| *number != absent) {
        cluster.node(number).output.delete(day, &id).expect("a deletion");
    }
    cluster.start_one(absent).await;
    until("the rest to be fetched", async || {
        jobs.iter().skip(1).all(|job| cluster.local_lines(absent, job) == job.extra().line_count)
    })
    .await;
    cluster.stop(absent).await;
    for batch in kept {
        let output = &cluster.node(here).output;
        output
            .append(day, &id, batch.first_line, batch.line_count, &batch.bytes)
            .expect("storage works");
    }
    cluster.start_one(absent).await;
    until("the lines to be fetched", async || {
        cluster.local_lines(absent, &job) == job.extra().line_count
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn lost_output_is_reported_until_it_is_refilled() {
    let mut cluster = Cluster::start(timing(), SHORT).await;
    let jobs = run_jobs_on(&cluster, 0).await;
    for number in 0..3 {
        until("the log to be purged", async || cluster.node(number).log.purged().is_some()).await;
    }
    let damaged = 2;
    cluster.stop_all().await;
    let dir = cluster.dir(damaged).join("output").join("segments");
    std::fs::remove_dir_all(&dir).unwrap_or_else(|error| panic!("{}: {error}", dir.display()));
    cluster.start_one(damaged).await;
    let warnings = || cluster.replica(damaged).status().warnings;
    let about = "output was lost";
    let warned = warnings();
    assert!(warned.iter().any(|warning| warning.text.starts_with(about)), "warnings: {warned:?}");
    cluster.start_one(0).await;
    cluster.start_one(1).await;
    cluster.leader().await;
    let warnings = || cluster.replica(damaged).status().warnings;
    until("the warning to go away", async || warnings().is_empty()).await;
    for job in &jobs {
        let here = cluster.local_lines(damaged, job);
        assert_eq!(here, job.extra().line_count, "lines of {} are back", job.id);
        let found = cluster.replica(damaged).lines(job, 0, 1).await.expect("a line");
        assert_eq!(found, [(0, line(0))]);
    }
}

/// Creates a job with 100 lines in batches of ten. Replica `n` keeps only the batches that start at a line in
/// `kept[n]`.
async fn job_with_gaps(cluster: &Cluster, kept: [&[u64]; 3]) -> Arc<Job> {
    let replica = cluster.replica(0);
    let fake = FakeWorker::register(replica, LONG).await;
    let id = submit(replica).await;
    let job = (id, fake.claim_all(replica, id).await);
    for first in (0..100).step_by(10) {
        fake.print_numbers(replica, job, first..first + 10).await;
    }
    fake.finish(replica, job, 0).await;
    let record = read(replica, id).await;
    let (day, id) = (record.output_day(), id.to_bytes());
    for (number, kept) in kept.into_iter().enumerate() {
        until("the lines to be here", async || cluster.local_lines(number, &record) == 100).await;
        let output = &cluster.node(number).output;
        let batches = output.read(day, &id, 0, 1 << 20).expect("storage works");
        output.delete(day, &id).expect("a deletion");
        for batch in batches.iter().filter(|batch| kept.contains(&batch.first_line)) {
            let (first, count) = (batch.first_line, batch.line_count);
            output.append(day, &id, first, count, &batch.bytes).expect("storage works");
        }
    }
    record
}

/// Returns the numbers of all lines that a replica serves, continuing after each gap as clients do.
async fn numbers(cluster: &Cluster, number: usize, job: &Job) -> Vec<u64> {
    let mut numbers = Vec::new();
    let mut next = 0;
    loop {
        let found = cluster.replica(number).lines(job, next, 1_000).await.expect("lines");
        let Some((last, _)) = found.last() else { return numbers };
        next = last + 1;
        for (found, text) in found {
            assert_eq!(text, line(found), "replica {number}");
            numbers.push(found);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn reads_combine_peers_and_skip_lost_lines() {
    let mut cluster = Cluster::start(timing(), SHORT).await;
    // Lines 30-49 and 90-99 are lost everywhere. Only replica 1 has 10-19, and only replica 2 has 60-79. The
    // first line after the gap is on a peer, although replica 0 has later ones.
    let kept: [&[u64]; 3] = [&[0, 20, 80], &[10, 50, 80], &[50, 60, 70]];
    let job = job_with_gaps(&cluster, kept).await;
    let there: Vec<_> = (0..30).chain(50..90).collect();
    assert_eq!(numbers(&cluster, 0, &job).await, there);
    assert_eq!(cluster.local_lines(0, &job), 30, "fetched lines are stored up to the gap");
    // The other replicas find the same lines, locally or on replica 0.
    for number in [2, 1] {
        assert_eq!(numbers(&cluster, number, &job).await, there, "replica {number}");
    }
    // Replica 0 has stored what it fetched, so it no longer needs the others.
    cluster.stop(1).await;
    cluster.stop(2).await;
    let alone = cluster.replica(0).lines(&job, 20, 1_000).await.expect("local lines");
    assert_eq!(
        alone.iter().map(|(number, _)| *number).collect::<Vec<_>>(),
        (20..30).collect::<Vec<_>>()
    );
    let behind = cluster.replica(0).lines(&job, 50, 1_000).await.expect("local lines");
    assert_eq!(
        behind.iter().map(|(number, _)| *number).collect::<Vec<_>>(),
        (50..90).collect::<Vec<_>>()
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn lines_on_a_partitioned_peer_are_skipped_until_it_heals() {
    let cluster = Cluster::with_relays(timing(), SHORT).await;
    let job = job_with_gaps(&cluster, [&[0, 90], &[0, 10, 20, 90], &[0, 90]]).await;
    cluster.cut_off(1);
    let there: Vec<_> = (0..10).chain(90..100).collect();
    assert_eq!(numbers(&cluster, 0, &job).await, there, "only reachable replicas count");
    cluster.heal(1);
    cluster.leader().await;
    let there: Vec<_> = (0..30).chain(90..100).collect();
    for number in [0, 2] {
        until("the peer to be reached again", async || {
            numbers(&cluster, number, &job).await == there
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_corrupt_chunk_affects_only_its_own_lines() {
    let cluster = Cluster::start(timing(), SHORT).await;
    let replica = cluster.replica(0);
    let fake = FakeWorker::register(replica, LONG).await;
    let job = submit(replica).await;
    let (worker, epoch, lease) = (fake.id, fake.epoch, fake.claim_all(replica, job).await);
    let lines = LineBatch::Compressed(OutputChunk {
        line_count: 2,
        text_bytes: u32::MAX,
        data: vec![7; 99],
    });
    propose(replica, Command::AppendLines { worker, epoch, job, lease, first: 0, lines }).await;
    fake.print_numbers(replica, (job, lease), 2..50).await;
    fake.finish(replica, (job, lease), 0).await;
    for replica in (0..3).map(|number| cluster.replica(number)) {
        let found = replica.lines(&*read(replica, job).await, 0, 100).await.expect("lines");
        assert!(found[..2].iter().all(|(_, line)| line.stream == Stream::Note), "{found:?}");
        assert_eq!(found[2..], (2..50).map(|number| (number, line(number))).collect::<Vec<_>>());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_queue_delays_only_output() {
    let cluster = Cluster::start(timing(), SHORT).await;
    let leader = cluster.leader().await;
    let replica = cluster.replica(leader);
    let fake = FakeWorker::register(replica, LONG).await;
    let old = fake.run_new(replica, 5).await;
    // No output is written while a sweep waits for its filter.
    let (stall, resume) = mpsc::sync_channel(0);
    let output = cluster.node(leader).output.clone();
    let sweep = std::thread::spawn(move || {
        output.sweep(ANY_PERIOD, |_| {
            resume.iter().for_each(drop);
            Ok(None)
        })
    });
    stall.send(()).expect("the sweep calls its filter");
    let output = &cluster.node(leader).output;
    while output.queue_percent() < 100 {
        output.enqueue_deletion(None, &[0xff; 16]);
    }

    let job = submit(replica).await;
    let (worker, epoch, lease) = (fake.id, fake.epoch, fake.claim_all(replica, job).await);
    for via in [leader, (leader + 1) % 3] {
        let lines = vec![line(0)].into();
        let append = Command::AppendLines { worker, epoch, job, lease, first: 0, lines };
        let error = cluster.replica(via).propose(append).await.expect_err("the queue is full");
        assert!(error.to_string().contains("cannot keep up"), "{error}");
        fake.heartbeat(cluster.replica(via)).await;
    }
    assert_all_lines(replica, &*read(replica, old.id).await).await;

    drop(stall);
    sweep.join().expect("no panic").expect("storage works");
    output.write_queued().expect("storage works");
    fake.print_numbers(replica, (job, lease), 0..1).await;
}

/// No peer can supply the lines, and a long plain batch takes a while to queue.
#[tokio::test(flavor = "multi_thread")]
async fn a_line_is_readable_as_soon_as_its_job_counts_it() {
    const LINES: u64 = 4_000;
    let mut nodes = Node::group([Node::new(1)]);
    let [node] = start_cluster(&mut nodes, TIMEOUT).await;
    let replica = &node.replica;
    let fake = FakeWorker::register(replica, LONG).await;
    let FakeWorker { id: worker, epoch } = fake;
    for _ in 0..30 {
        let job = submit(replica).await;
        let lease = fake.claim_all(replica, job).await;
        let lines = (0..LINES).map(line).collect::<Vec<_>>().into();
        let append = Command::AppendLines { worker, epoch, job, lease, first: 0, lines };
        let read_at_once = async {
            loop {
                let job = replica.applied_job(job).await.unwrap().unwrap();
                if job.extra().line_count == LINES {
                    return replica.lines(&job, LINES - 1, 1).await.unwrap();
                }
                tokio::task::yield_now().await;
            }
        };
        let (_, last) = tokio::join!(propose(replica, append), timeout(TIMEOUT, read_at_once));
        assert_eq!(last.unwrap(), [(LINES - 1, line(LINES - 1))]);
    }
}
