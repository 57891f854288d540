//! Counts unfinished and finished jobs.

use std::collections::BTreeMap;
use std::sync::Arc;

use stint_codec::status_of_kind;
use stint_core::Status;

use crate::apply::applied::Applied;
use crate::error::Error;
use crate::replica::Replica;

impl Replica {
    /// Counts all jobs except deleted ones by status. The read is linearizable, and its cost depends only on
    /// the number of buffered history records. Returns `None` if the stored counters are invalid, which lasts
    /// until the next start.
    pub async fn count_jobs(&self) -> Result<Option<BTreeMap<Status, u64>>, Error> {
        let requests = self.requests();
        requests.barrier().await?;
        let applied = Arc::clone(&requests.node.applied);
        requests.node.blocking(move || applied.count_jobs()).await
    }
}

impl Applied {
    fn count_jobs(&self) -> Result<Option<BTreeMap<Status, u64>>, stint_storage::Error> {
        // Holding the buffer's lock pauses the applier before it requests the view's write lock. A queued
        // write lock would block all other readers.
        let history_buffer = self.history_buffer();
        let view = self.read();
        let live = view.state.count_by_status().iter();
        let mut counts: BTreeMap<Status, u64> = live
            .map(|(status, count)| (*status, u64::try_from(*count).unwrap_or(u64::MAX)))
            .collect();
        for job in view.leaving.values().filter(|job| job.status != Status::Deleted) {
            *counts.entry(job.status).or_default() += 1;
        }
        // History may already hold a record for some of these buffered jobs, possibly an outdated one.
        // Subtract those records from history's counts, so that no job is counted twice.
        let leaving: Vec<_> = view.leaving.keys().map(|id| id.to_bytes()).collect();
        drop(view);
        let finished = self.store().state.counted()?;
        drop(history_buffer);
        let finished = finished.map(|finished| finished.without(&leaving)).transpose()?.flatten();
        let Some(finished) = finished else { return Ok(None) };
        for (kind, count) in finished {
            if let Some(status) = status_of_kind(kind) {
                *counts.entry(status).or_default() += count;
            }
        }
        Ok(Some(counts))
    }
}
