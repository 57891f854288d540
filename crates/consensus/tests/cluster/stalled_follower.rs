//! Tests that a follower with a full or hung disk does not make the leader retain its log until the leader's
//! disk fills too, and costs its callers no error that another replica would not give.

use std::io;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Condvar, Mutex};

use stint_consensus::{Error, Replica};
use stint_storage::{Disk, FileHook, FreeSpace, NEW_WORK_FREE_BYTES};
use stint_test_replicas::{FakeWorker, LONG, new_job, read, submit};

use crate::harness::{Cluster, SHORT, timing, until};
use crate::quotas::AdjustableSpace;

/// A disk that a test can make full or hung.
#[derive(Debug, Default)]
struct FaultyDisk {
    is_full: AtomicBool,
    hangs: Mutex<bool>,
    resumed: Condvar,
}

impl FaultyDisk {
    fn set_hanging(&self, hangs: bool) {
        *self.hangs.lock().expect("the lock is not poisoned") = hangs;
        self.resumed.notify_all();
    }
}

impl FreeSpace for FaultyDisk {
    fn free_bytes(&self) -> u64 {
        if self.is_full.load(Ordering::Relaxed) { 0 } else { 1 << 40 }
    }
}

impl FileHook for FaultyDisk {
    fn write(&self, _offset: u64, _data: &[u8]) -> io::Result<()> {
        Ok(())
    }

    fn set_len(&self, _len: u64) -> io::Result<()> {
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        let hangs = self.hangs.lock().expect("the lock is not poisoned");
        drop(self.resumed.wait_while(hangs, |hangs| *hangs).expect("the lock is not poisoned"));
        Ok(())
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stalled_follower_does_not_block_log_purging() {
    let mut cluster = Cluster::start(timing(), SHORT).await;
    let stuck = cluster.follower().await;
    let faulty = Arc::new(FaultyDisk::default());
    let (hook, free_space): (Arc<dyn FileHook>, Arc<dyn FreeSpace>) =
        (Arc::<FaultyDisk>::clone(&faulty), Arc::<FaultyDisk>::clone(&faulty));
    cluster.stop(stuck).await;
    cluster.nodes[stuck].disk =
        Disk { hook: Some(hook), free_space: Some(free_space), ..Disk::default() };
    cluster.start_one(stuck).await;
    let leader = cluster.leader().await;
    assert_ne!(leader, stuck, "the restarted replica is a follower");
    FakeWorker::register(cluster.replica(leader), LONG).await;
    let assert_replicated = async |replica: &Replica| {
        let job = submit(cluster.replica(leader)).await;
        until("the follower to catch up", async || {
            replica.with_state(|state| state.job(job).is_some())
        })
        .await;
        assert_eq!(read(replica, job).await.id, job);
    };
    assert_replicated(cluster.replica(stuck)).await;
    for what in ["full", "hangs"] {
        match what {
            "full" => faulty.is_full.store(true, Ordering::Relaxed),
            _ => faulty.set_hanging(true),
        }
        let last = cluster.last_index(leader);
        until(&format!("the log to be purged despite a faulty disk: {what}"), async || {
            submit(cluster.replica(leader)).await;
            cluster.node(leader).log.purged().is_some_and(|(purged, _)| purged > last + 20)
        })
        .await;
        faulty.is_full.store(false, Ordering::Relaxed);
        faulty.set_hanging(false);
        assert_replicated(cluster.replica(stuck)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_follower_passes_submissions_on_while_it_can() {
    let mut cluster = Cluster::start(timing(), SHORT).await;
    let full = cluster.follower().await;
    let space = Arc::new(AdjustableSpace(AtomicU64::new(NEW_WORK_FREE_BYTES - 1)));
    let free_space: Arc<dyn FreeSpace> = Arc::<AdjustableSpace>::clone(&space);
    cluster.stop(full).await;
    // A replica would continue on this file, if it has had the time to create it.
    drop(std::fs::remove_file(cluster.dir(full).join("reserve")));
    cluster.nodes[full].disk = Disk { free_space: Some(free_space), ..Disk::default() };
    cluster.start_one(full).await;
    let replica = cluster.replica(full);
    until("the follower to be ready", async || replica.check_ready().await.is_ok()).await;
    FakeWorker::register(replica, LONG).await;

    let job = submit(replica).await;
    assert_eq!(read(replica, job).await.id, job);

    space.0.store(0, Ordering::Relaxed);
    let refused = replica.propose(new_job(replica).1).await;
    assert!(matches!(refused, Err(Error::Unavailable(_))), "{refused:?}");
    let reason = replica.check_ready().await.expect_err("the follower is not ready");
    assert!(reason.starts_with("the disk is full"), "{reason}");
}
