//! Compacts this replica's output, and migrates that of earlier releases.

use std::sync::Arc;

use stint_pause::RetryPause;
use stint_storage::Error as StorageError;
use tokio::time::sleep;

use crate::apply::applied::Applied;
use crate::limits::output::{OUTPUT_UPKEEP_INTERVAL, OUTPUT_UPKEEP_INTERVAL_MAX};
use crate::raft::node::Node;
use crate::tasks::sweep::are_kept;

/// Runs until it is aborted.
pub(crate) async fn run(node: Arc<Node>) {
    tokio::join!(biased; compact(&node), migrate(&node));
}

async fn compact(node: &Node) {
    let mut pause = RetryPause::new(OUTPUT_UPKEEP_INTERVAL, OUTPUT_UPKEEP_INTERVAL_MAX);
    loop {
        sleep(pause.peek()).await;
        if !node.applied.store().output.needs_compaction() {
            continue;
        }
        let applied = Arc::clone(&node.applied);
        let work = move || applied.store().output.compact(|| !applied.failure.is_stopping());
        if let Err(error) = node.blocking(work).await {
            tracing::warn!(%error, "cannot compact job output");
            pause.take();
        } else {
            pause.reset();
        }
    }
}

async fn migrate(node: &Node) {
    let mut pause = RetryPause::new(OUTPUT_UPKEEP_INTERVAL, OUTPUT_UPKEEP_INTERVAL_MAX);
    loop {
        sleep(pause.peek()).await;
        let applied = Arc::clone(&node.applied);
        let Err(error) = node.blocking(move || migrate_all(&applied)).await else { return };
        tracing::warn!(%error, "cannot migrate all job output yet; it stays readable");
        pause.take();
    }
}

/// Migrates the oldest period first, since retention removes output in that order too.
fn migrate_all(applied: &Applied) -> Result<(), StorageError> {
    let output = &applied.store().output;
    output.write_queued()?;
    let mut outcome = Ok(());
    for day in output.periods() {
        match output.migrate(day, |jobs| are_kept(applied, jobs)) {
            Ok(true) => tracing::info!(day, "migrated job output to segments"),
            Ok(false) => break,
            // A smaller period may still fit, and free some space.
            Err(full @ StorageError::DiskFull { .. }) => outcome = Err(full),
            Err(error) => return Err(error),
        }
    }
    outcome
}
