//! Tests a replica whose disk was rolled back and that has not caught up yet.

use std::fs;
use std::path::Path;

use prost::Message as _;
use stint_consensus::Timing;
use stint_core::Command;
use stint_proto::log::v1 as pb;
use stint_storage::Durable;
use stint_test_replicas::{FakeWorker, LONG, new_job, propose, read};

use crate::harness::{Cluster, SHORT, timing, until};

/// Large jobs and a low snapshot rate make the catch-up slow.
const JOB_BYTES: usize = 100 * 1024;
const JOBS: usize = 80;
const BYTES_PER_SECOND: u64 = 512 * 1024;

const LAST: usize = 2;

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

fn slow_timing() -> Timing {
    Timing { snapshot_bytes_per_second: BYTES_PER_SECOND, ..timing() }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rolled_back_replica_elects_no_stale_leader() {
    let mut cluster = Cluster::start(slow_timing(), SHORT).await;
    let leader = cluster.leader().await;
    let (victim, absent) = ((leader + 1) % 3, (leader + 2) % 3);
    cluster.stop(victim).await;
    assert_rollback_is_safe(cluster, victim, absent).await;
}

/// Such a copy looks like a new replica, but has the disk ID that its peers know.
#[tokio::test(flavor = "multi_thread")]
async fn a_rollback_to_an_empty_log_elects_no_stale_leader() {
    let (cluster, follower) = start_without_the_last().await;
    assert_rollback_is_safe(cluster, LAST, follower).await;
}

/// Such a copy does not bootstrap, but its log names no peers either.
#[tokio::test(flavor = "multi_thread")]
async fn a_rollback_to_the_first_vote_elects_no_stale_leader() {
    let (cluster, follower) = start_without_the_last().await;
    let leader = Some(pb::LeaderId { term: 1, ..Default::default() });
    let vote = pb::Vote { leader, is_committed: false }.encode_to_vec();
    let store = cluster.open(LAST).expect("a store");
    store.log.put("vote", &vote, Durable::Now).expect("storage works");
    drop(store);
    assert_rollback_is_safe(cluster, LAST, follower).await;
}

/// Starts a cluster whose last replica is stopped, and has only its disk ID. Also returns the follower.
async fn start_without_the_last() -> (Cluster, usize) {
    let mut cluster = Cluster::prepare(slow_timing(), SHORT);
    cluster.start_one(LAST).await;
    cluster.stop(LAST).await;
    cluster.start_one(0).await;
    cluster.start_one(1).await;
    let leader = cluster.leader_among(&[0, 1]).await;
    (cluster, 1 - leader)
}

/// Copies the disk of the stopped `victim`, and restores it after commits that `absent` has missed. These two then
/// form a majority that lacks the entries, although `victim` had acknowledged them.
async fn assert_rollback_is_safe(mut cluster: Cluster, victim: usize, absent: usize) {
    let leader = 3 - victim - absent;
    let old_copy = tempfile::tempdir().expect("a directory");
    copy(&cluster.dir(victim), old_copy.path());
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
    copy(old_copy.path(), &cluster.dir(victim));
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

    // Only the first catch-up had to be slow.
    cluster.nodes[leader].timing = timing();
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
