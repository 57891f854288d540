//! Tests a replica whose disk was rolled back and that has not caught up yet.

use std::fs;
use std::path::Path;

use stint_consensus::Timing;
use stint_core::Command;

use crate::fake_worker::{FakeWorker, LONG, new_job, propose, read};
use crate::harness::{Cluster, SHORT, timing, until};

/// Large jobs and a low snapshot rate make the catch-up slow.
const JOB_BYTES: usize = 100 * 1024;
const JOBS: usize = 80;
const BYTES_PER_SECOND: u64 = 512 * 1024;

fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to).expect("a directory");
    for entry in fs::read_dir(from).expect("a directory") {
        let entry = entry.expect("an entry");
        let to = to.join(entry.file_name());
        if entry.metadata().expect("metadata").is_dir() {
            copy(&entry.path(), &to);
        } else {
            fs::copy(entry.path(), to).expect("a copy");
        }
    }
}

/// The two replicas that lack the committed entries form a majority, and one of them had acknowledged those
/// entries.
#[tokio::test(flavor = "multi_thread")]
async fn a_rolled_back_replica_elects_no_stale_leader() {
    let timing = Timing { snapshot_bytes_per_second: BYTES_PER_SECOND, ..timing() };
    let mut cluster = Cluster::start(timing, SHORT).await;
    let leader = cluster.leader().await;
    let (victim, absent) = ((leader + 1) % 3, (leader + 2) % 3);
    cluster.stop(victim).await;
    let old_copy = tempfile::tempdir().expect("a directory");
    copy(cluster.dir(victim), old_copy.path());
    cluster.start_one(victim).await;
    until("the replica to be back", async || cluster.replica(victim).barrier().await.is_ok()).await;
    cluster.stop(absent).await;
    let fake = FakeWorker::register(cluster.replica(leader), LONG).await;
    let mut jobs = Vec::new();
    for _ in 0..JOBS {
        let (id, command) = new_job(cluster.replica(leader));
        let Command::Submit(mut new) = command else { panic!("a new job is submitted") };
        new.spec.parameters = Some([("text".to_owned(), "x".repeat(JOB_BYTES))].into());
        propose(cluster.replica(leader), Command::Submit(new)).await;
        jobs.push(id);
    }
    let last = cluster.last_index(leader);
    until("the log to be purged", async || {
        fake.heartbeat(cluster.replica(leader)).await;
        cluster.node(leader).log.purged().is_some_and(|(purged, _)| purged > last)
    })
    .await;

    cluster.stop(victim).await;
    fs::remove_dir_all(cluster.dir(victim)).expect("a directory can be removed");
    copy(old_copy.path(), cluster.dir(victim));
    cluster.start_one(victim).await;
    until("the replica to detect the rollback", async || {
        let reason = cluster.replica(victim).status().no_vote;
        reason.is_some_and(|reason| reason.contains("the disk of this replica was rolled back"))
    })
    .await;
    cluster.stop(leader).await;
    cluster.start_one(absent).await;
    for number in [victim, absent] {
        // This takes several election timeouts.
        until("no leader", async || cluster.replica(number).status().outage.is_some()).await;
    }
    // The vote floor survives a restart.
    cluster.stop(victim).await;
    cluster.start_one(victim).await;
    until("no leader", async || cluster.replica(victim).status().outage.is_some()).await;

    cluster.start_one(leader).await;
    assert_eq!(
        cluster.leader_among(&[leader, absent]).await,
        leader,
        "only the old leader has all entries"
    );
    until("the lagging replica to catch up", async || {
        cluster.replica(absent).barrier().await.is_ok()
    })
    .await;
    for job in jobs {
        assert_eq!(read(cluster.replica(absent), job).await.id, job);
    }
}
