//! A replica whose disk has failed while its gateway is still serving.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use stint_gateway::Config;
use stint_storage::{Disk, FileHook};

use crate::harness::{TestCluster, until};

/// A disk that fails all writes once the flag is set.
#[derive(Debug, Default, Clone)]
struct Breakable(Arc<AtomicBool>);

impl Breakable {
    fn check(&self) -> io::Result<()> {
        if self.0.load(Ordering::Acquire) {
            return Err(io::Error::other("the disk is broken"));
        }
        Ok(())
    }
}

impl FileHook for Breakable {
    fn write(&self, _offset: u64, _data: &[u8]) -> io::Result<()> {
        self.check()
    }

    fn set_len(&self, _len: u64) -> io::Result<()> {
        self.check()
    }

    fn sync(&self) -> io::Result<()> {
        self.check()
    }

    fn of(&self, _path: &Path) -> Option<Arc<dyn FileHook>> {
        None
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn disk_failure_fails_readiness_and_reads() {
    let breakable = Breakable::default();
    let disk = Disk { hook: Some(Arc::new(breakable.clone())), ..Disk::default() };
    let config = Config { is_open: true, ..Config::default() };
    let cluster = TestCluster::open_on(config, None, &disk).await;
    until("the replica to be ready", async || cluster.get("/readyz").await.status == 200).await;
    assert_eq!(cluster.get("/api/v0/crons").await.status, 200);
    breakable.0.store(true, Ordering::Release);
    // The next write hits the failure. Its exact error depends on timing.
    let settings = r#"{"jobHistoryToKeep":7}"#;
    let refused = cluster.post("/api/v0/meta/settings", settings).await;
    assert_eq!(refused.status, 503, "{refused:?}");
    until("the replica to say that it has failed", async || {
        let received = cluster.get("/readyz").await;
        received.status == 503
            && received.body.starts_with("this replica has failed: ")
            && received.body.contains("/log/")
    })
    .await;
    let read = cluster.get("/api/v0/crons").await;
    assert_eq!(read.status, 503, "{read:?}");
    let write = cluster.post("/api/v0/meta/settings", settings).await;
    assert_eq!(write.status, 503, "{write:?}");
    assert!(read.body.contains("this replica has failed"), "{read:?}");
    assert_eq!(cluster.get("/healthz").await.status, 200, "the process is still alive");
}
