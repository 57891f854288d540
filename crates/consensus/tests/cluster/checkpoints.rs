//! Tests of the checkpoints that work and a shutdown trigger.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io};

use parking_lot::Mutex;
use stint_consensus::LogRetention;
use stint_core::{Command, limits};
use stint_storage::{Disk, FileHook};
use stint_test_replicas::{FakeWorker, LONG, propose, read, submit};

use crate::harness::{Cluster, timing, until};
use crate::history::assert_counts_match;
use crate::restart::populate;

async fn start(checkpoint_work: u64) -> Cluster {
    Cluster::start(timing(), LogRetention { checkpoint_work, ..LogRetention::default() }).await
}

fn checkpoint(cluster: &Cluster, number: usize) -> Option<u64> {
    cluster.node(number).state.checkpoint().expect("storage works").map(|header| header.index)
}

#[tokio::test(flavor = "multi_thread")]
async fn finished_jobs_trigger_a_checkpoint() {
    let cluster = start(20).await;
    populate(&cluster, 12).await;
    until("a checkpoint", async || checkpoint(&cluster, 0).is_some()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_long_queue_postpones_the_checkpoint() {
    // With an empty queue, a shutdown would write one after 75 entries.
    let cluster = start(2_400).await;
    FakeWorker::register(cluster.replica(0), LONG).await;
    for _ in 0..100 {
        submit(cluster.replica(0)).await;
    }
    cluster.replica(0).prepare_to_stop().await;
    assert_eq!(checkpoint(&cluster, 0), None);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_long_queue_postpones_the_checkpoint_only_for_an_interval() {
    let checkpoint_interval = Duration::from_secs(1);
    let retention =
        LogRetention { checkpoint_work: 200, checkpoint_interval, ..LogRetention::default() };
    let cluster = Cluster::start(timing(), retention).await;
    FakeWorker::register(cluster.replica(0), LONG).await;
    // These entries are 400 units of work. Within the interval, their queue raises the threshold to 1,800.
    for _ in 0..100 {
        submit(cluster.replica(0)).await;
    }
    until("a checkpoint", async || checkpoint(&cluster, 0).is_some()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn entries_without_events_trigger_a_checkpoint() {
    let cluster = start(200).await;
    for _ in 0..50 {
        propose(cluster.replica(0), Command::Tick).await;
    }
    until("a checkpoint", async || checkpoint(&cluster, 0).is_some()).await;
}

#[test]
fn a_full_queue_is_not_written_again_after_fewer_entries() {
    let jobs = u64::try_from(limits::LIVE_JOBS_MAX).unwrap();
    assert!(LogRetention::default().checkpoint_entries >= jobs);
}

/// Keeps the contents of one file at each of its syncs, which is what a power cut before the next sync may leave.
#[derive(Debug, Default)]
struct SyncedImages {
    path: PathBuf,
    images: Arc<Mutex<Vec<Vec<u8>>>>,
}

impl FileHook for SyncedImages {
    fn write(&self, _: u64, _: &[u8]) -> io::Result<()> {
        Ok(())
    }

    fn set_len(&self, _: u64) -> io::Result<()> {
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        if self.path.ends_with("state.redb") {
            self.images.lock().push(fs::read(&self.path)?);
        }
        Ok(())
    }

    fn of(&self, path: &Path) -> Option<Arc<dyn FileHook>> {
        Some(Arc::new(Self { path: path.to_owned(), images: Arc::clone(&self.images) }))
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_power_cut_during_a_shutdown_loses_nothing() {
    let mut cluster = start(200).await;
    let (number, hook) = (cluster.follower().await, SyncedImages::default());
    let images = Arc::clone(&hook.images);
    cluster.stop(number).await;
    cluster.nodes[number].disk = Disk { hook: Some(Arc::new(hook)), ..Disk::default() };
    cluster.start_one(number).await;
    let jobs = populate(&cluster, 3).await;
    cluster.replica(number).barrier().await.expect("a leader");
    assert_eq!(checkpoint(&cluster, number), None);
    cluster.stop(number).await;

    let (images, mut checkpoints) = (std::mem::take(&mut *images.lock()), Vec::new());
    for image in images {
        fs::write(cluster.dir(number).join("state.redb"), image).expect("a write");
        cluster.start_one(number).await;
        checkpoints.push(checkpoint(&cluster, number).is_some());
        for job in &jobs {
            assert_eq!(*read(cluster.replica(number), job.id).await, *job);
        }
        assert_counts_match(cluster.replica(number), "after a power cut").await;
        cluster.stop(number).await;
    }
    checkpoints.dedup();
    assert_eq!(checkpoints, [false, true], "the shutdown writes a checkpoint");
}
