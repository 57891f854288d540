//! Counts a remote worker's claims in its data directory, before each claim is sent.
//!
//! After a crash or a reboot, the worker presents the count to prove that it owned the runs of its last
//! epoch, so the cluster need not wait for their `disconnect_timeout`. A copy of the directory taken before
//! such a claim has a lower count. A lost write is safe: the cluster just waits.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use stint_core::Epoch;

use crate::config::Config;

/// The `claims` file, which stores an epoch and the number of claims sent in it.
#[derive(Debug)]
pub(crate) struct ClaimCount {
    path: PathBuf,
    /// Whether this is a simulation, which needs no blocking threads and no sync.
    is_simulated: bool,
    /// The epoch and count that the previous process left.
    at_start: (Epoch, u64),
    /// Held during writes, so only blocking threads may lock it.
    current: Mutex<(Epoch, u64)>,
    is_sync_queued: AtomicBool,
}

impl ClaimCount {
    /// Reads the file. A missing or damaged file counts as no claims.
    pub(crate) fn open(config: &Config) -> Arc<Self> {
        let path = config.data_dir.join("claims");
        let at_start = fs::read_to_string(&path).ok().and_then(|text| {
            let (epoch, claims) = text.trim().split_once(' ')?;
            Some((Epoch(epoch.parse().ok()?), claims.parse().ok()?))
        });
        let at_start = at_start.unwrap_or((Epoch(0), 0));
        Arc::new(Self {
            path,
            is_simulated: config.runner.is_some(),
            at_start,
            current: Mutex::new(at_start),
            is_sync_queued: AtomicBool::new(false),
        })
    }

    /// Returns the epoch and count that the previous process recorded.
    pub(crate) fn at_start(&self) -> (Epoch, u64) {
        self.at_start
    }

    /// Increments the count. Once this returns, the new count survives a process crash.
    pub(crate) async fn add(self: Arc<Self>, epoch: Epoch) {
        if self.is_simulated {
            self.write(epoch);
        } else {
            // This only fails during runtime shutdown.
            tokio::task::spawn_blocking(move || self.write(epoch)).await.ok();
        }
    }

    /// Syncs the count to disk in the background.
    pub(crate) fn sync(self: &Arc<Self>) {
        if self.is_simulated || self.is_sync_queued.swap(true, Ordering::AcqRel) {
            return;
        }
        let this = Arc::clone(self);
        tokio::task::spawn_blocking(move || {
            this.is_sync_queued.store(false, Ordering::Release);
            this.log_failure(this.file().and_then(|file| file.sync_data()));
        });
    }

    /// Overwrites in place at a fixed width, so that a crash leaves the old count or the new one.
    fn write(&self, epoch: Epoch) {
        let mut current = self.current.lock();
        *current = (epoch, if current.0 == epoch { current.1.saturating_add(1) } else { 1 });
        let text = format!("{:020} {:020}\n", epoch.0, current.1);
        self.log_failure(self.file().and_then(|file| file.write_all_at(text.as_bytes(), 0)));
    }

    fn file(&self) -> io::Result<File> {
        File::options().create(true).write(true).truncate(false).open(&self.path)
    }

    fn log_failure(&self, result: io::Result<()>) {
        if let Err(error) = result {
            tracing::warn!(%error, path = %self.path.display(), "cannot record a claim");
        }
    }
}
