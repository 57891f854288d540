//! A persistent flag that output may be missing. It stays set until `tasks/refill.rs` has fetched all output.

use stint_storage::{Durable, Log};

/// The flag's key in the log's metadata.
const MARK: &str = "output to fetch";

/// Durably records that any output line may be missing.
pub(crate) fn mark(log: &Log) -> Result<(), stint_storage::Error> {
    log.put(MARK, b"all", Durable::Now)
}

/// Returns whether the flag is set.
pub(crate) fn is_marked(log: &Log) -> Result<bool, stint_storage::Error> {
    Ok(log.get(MARK)?.is_some_and(|mark| !mark.is_empty()))
}

/// Clears the flag without a sync. If a crash loses this write, the refill scan only runs once more.
pub(crate) fn unmark(log: &Log) -> Result<(), stint_storage::Error> {
    log.put(MARK, b"", Durable::Later)
}
