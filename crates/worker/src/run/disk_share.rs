//! Limits a team's workspaces or results to the default share of the disk space that all other files leave.
//!
//! Jobs and operators change these files, so they are measured instead of counted. No team can be over its share of a
//! disk that is a quarter empty, and then nothing is measured.

use std::collections::BTreeMap;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use parking_lot::Mutex;
use stint_core::{Quota, TeamReserve};
use tokio::time::Instant;

use crate::host::files::{bytes_of, walk};
use crate::limits::DISK_SHARE_SAMPLE_INTERVAL;

/// The recently measured bytes of each team, for one kind of file.
#[derive(Debug, Default)]
pub(crate) struct DiskShares(Mutex<BTreeMap<String, (Instant, u64)>>);

/// The size of a file system.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Space {
    pub(crate) total_bytes: u64,
    pub(crate) free_bytes: u64,
}

impl Space {
    /// Returns `None` if the directory is missing, or its file system reports no size.
    pub(crate) fn of(dir: &Path) -> Option<Self> {
        let found = rustix::fs::statvfs(dir).ok().filter(|it| it.f_blocks > 0)?;
        Some(Self {
            total_bytes: found.f_blocks.saturating_mul(found.f_frsize),
            free_bytes: found.f_bavail.saturating_mul(found.f_frsize),
        })
    }
}

impl DiskShares {
    /// Counts `more` bytes for a team, unless they exceed its share. `paths` lists its files and directories.
    pub(super) fn take(
        &self,
        team: &str,
        reserve: TeamReserve,
        more: u64,
        space: Space,
        paths: impl FnOnce() -> Vec<PathBuf>,
    ) -> io::Result<()> {
        let Space { total_bytes, free_bytes } = space;
        if total_bytes.saturating_sub(free_bytes).saturating_add(more)
            <= Quota::default_share(total_bytes)
        {
            return Ok(());
        }
        self.0.lock().retain(|_, (at, _)| at.elapsed() < DISK_SHARE_SAMPLE_INTERVAL);
        let known = self.0.lock().get(team).map(|(_, used)| *used);
        let measured = known.unwrap_or_else(|| measure(paths()));
        let mut all = self.0.lock();
        let (_, used) = all.entry(team.to_owned()).or_insert((Instant::now(), measured));
        let (wanted, limit) = (*used + more, Quota::default_share(used.saturating_add(free_bytes)));
        if wanted > limit {
            return Err(io::Error::other(format!(
                "the team \"{team}\" is over its share of {reserve} on this worker ({wanted} of {limit} bytes); delete its \
                 old workflow runs or result files"
            )));
        }
        *used = wanted;
        Ok(())
    }
}

pub(super) fn measure(paths: Vec<PathBuf>) -> u64 {
    measure_changed(paths, UNIX_EPOCH)
}

/// Returns the size of the files that have changed since a time. Archivers set the modification time, so it is not used.
pub(super) fn measure_changed(paths: Vec<PathBuf>, since: SystemTime) -> u64 {
    let since = since.duration_since(UNIX_EPOCH).unwrap_or_default();
    let since = (since.as_secs().cast_signed(), i64::from(since.subsec_nanos()));
    let mut bytes = 0;
    walk(paths, |_, found| {
        if (found.ctime(), found.ctime_nsec()) >= since {
            bytes += bytes_of(found);
        }
    });
    bytes
}
