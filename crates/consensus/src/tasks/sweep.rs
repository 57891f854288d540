//! Reclaims space after compaction: the free pages of removed records, and the output that applying their removal has
//! not deleted. That is in the databases of earlier releases, or was skipped by a snapshot.
//!
//! Sweeping is not replicated, because a job's output is unreachable once its record is gone. A replica can
//! therefore take its time, and starts over after a crash.

use std::sync::Arc;

use stint_core::JobId;
use stint_failpoint::failpoint;
use stint_storage::{Error as StorageError, Removed};
use tokio::time::{Instant, sleep, timeout_at};

use crate::apply::applied::Applied;
use crate::error::Error;
use crate::limits::{
    SHRINK_RECORDS_MIN, STATS_SWEEP_INTERVAL, SWEEP_DELAY_MAX, SWEEP_INTERVAL, SWEEP_QUIET,
};
use crate::raft::node::Node;

/// Runs until it is aborted.
pub(crate) async fn run(node: Arc<Node>) {
    let mut sweep_stats_at = Instant::now() + SWEEP_INTERVAL;
    loop {
        wait_until_quiet(&node.applied).await;
        if sweep_stats_at <= Instant::now() {
            sweep_stats_at = Instant::now() + STATS_SWEEP_INTERVAL;
            let applied = Arc::clone(&node.applied);
            if let Err(error) = node.blocking(move || applied.sweep_stats()).await {
                tracing::warn!(%error, "cannot remove obsolete statistics");
            }
        }
        if let Err(error) = node.sweep().await {
            tracing::warn!(%error, "cannot reclaim the space of compacted jobs");
        }
        tokio::select! {
            () = node.applied.compacted.notified() => {}
            () = sleep(SWEEP_INTERVAL) => {}
        }
    }
}

/// Waits for compaction to go idle, so that the sweep runs once and not after every step.
async fn wait_until_quiet(applied: &Applied) {
    let end = Instant::now() + SWEEP_DELAY_MAX;
    loop {
        let deadline = end.min(Instant::now() + SWEEP_QUIET);
        if timeout_at(deadline, applied.compacted.notified()).await.is_err() {
            return;
        }
    }
}

impl Node {
    async fn sweep(&self) -> Result<(), Error> {
        let state = self.applied.store().state.clone();
        for removed in self.blocking(move || state.removed_by_period()).await? {
            let applied = Arc::clone(&self.applied);
            self.blocking(move || sweep_period(&applied, removed)).await?;
        }
        let applied = Arc::clone(&self.applied);
        self.blocking(move || shrink(&applied)).await
    }
}

fn sweep_period(applied: &Applied, removed: Removed) -> Result<(), StorageError> {
    failpoint!("consensus::sweep::period")?;
    match applied.store().output.sweep(removed.period, |jobs| are_kept(applied, jobs)) {
        Ok(true) => applied.store().state.swept(removed),
        // A later period may have no jobs left, and free the space.
        Ok(false) | Err(StorageError::DiskFull { .. }) => Ok(()),
        Err(error) => Err(error),
    }
}

/// Returns which jobs still exist. Checks the state and the write buffer before history, so that a job that
/// moves in between is found in at least one place. Returns `None` if the replica is stopping.
pub(super) fn are_kept(
    applied: &Applied,
    jobs: &[[u8; 16]],
) -> Result<Option<Vec<bool>>, StorageError> {
    if applied.failure.is_stopping() {
        return Ok(None);
    }
    let are_live: Vec<_> = {
        let view = applied.read();
        let is_live = |id| view.state.job(id).is_some() || view.leaving.contains_key(&id);
        jobs.iter().map(|job| is_live(JobId::from_bytes(*job))).collect()
    };
    let are_listed = applied.store().state.are_listed(jobs)?;
    Ok(Some(are_live.into_iter().zip(are_listed).map(|(live, listed)| live || listed).collect()))
}

/// Rewrites the state file if removed records account for at least half of it.
fn shrink(applied: &Applied) -> Result<(), StorageError> {
    let state = &applied.store().state;
    let (kept, free) = state.slack()?;
    if free < SHRINK_RECORDS_MIN || free < kept {
        return Ok(());
    }
    let is_done = state.shrink(|| !applied.failure.is_stopping())?;
    tracing::info!(kept, free, is_done, "rewrote the state file");
    Ok(())
}
