//! Periodically measures disk usage and restores the reserve file.

use std::sync::Arc;

use stint_storage::Error as StorageError;

use crate::apply::state_machine::Applied;
use crate::inner::Inner;
use crate::limits::DISK_USAGE_INTERVAL;

/// Runs until it is aborted.
pub(crate) async fn run(inner: Arc<Inner>) {
    let mut interval = tokio::time::interval(DISK_USAGE_INTERVAL);
    interval.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        interval.tick().await;
        let applied = Arc::clone(&inner.applied);
        if let Err(error) = inner.blocking(move || measure(&applied)).await {
            tracing::warn!(%error, "cannot measure disk usage or reserve space");
        }
    }
}

fn measure(applied: &Applied) -> Result<(), StorageError> {
    let store = applied.store();
    store.refill_reserve()?;
    store.output.measure()?;
    Ok(())
}
