//! A persistent flag that output may be missing. It stays set until `tasks/refill.rs` has fetched all output.

use std::sync::atomic::Ordering;

use stint_codec::batch_time;
use stint_core::{Span, Timestamp};
use stint_storage::{Durable, Log};

use crate::apply::applied::Applied;
use crate::limits::REFILL_ATTEMPTS_AWAITED;

/// The key of the missing output flag in the log's metadata.
const MISSING_OUTPUT_KEY: &str = "output to fetch";

/// Durably records that any output line may be missing.
pub(crate) fn set_flag(log: &Log) -> Result<(), stint_storage::Error> {
    log.put(MISSING_OUTPUT_KEY, b"all", Durable::Now)
}

/// Returns whether the flag is set.
pub(crate) fn is_set(log: &Log) -> Result<bool, stint_storage::Error> {
    Ok(log.get(MISSING_OUTPUT_KEY)?.is_some_and(|value| !value.is_empty()))
}

/// Clears the flag without a sync. If a crash loses this write, the refill scan only runs once more.
pub(crate) fn clear(log: &Log) -> Result<(), stint_storage::Error> {
    log.put(MISSING_OUTPUT_KEY, b"", Durable::Later)
}

/// Checks whether a stored batch is older than the job that has its id now. An idempotency key can give a job the id of a
/// removed one, and a replica that gets a snapshot misses that removal.
pub(crate) fn is_from_earlier_job(batch: &[u8], created_at: Timestamp) -> bool {
    // The stamp of an entry can be slightly behind log time.
    batch_time(batch).is_some_and(|at| at.plus(Span::from_ms(1_000)) < created_at)
}

/// Returns whether this replica lacks output from before a snapshot, and still expects to get it from a peer.
pub(crate) fn is_fetching(applied: &Applied) -> bool {
    is_set(&applied.store().log).unwrap_or(true)
        && applied.failed_refills.load(Ordering::Relaxed) < REFILL_ATTEMPTS_AWAITED
}
