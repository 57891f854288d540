//! Recent activity and current job counts.

use std::collections::BTreeMap;

use stint_core::{Status, Timestamp, WorkerId};
use tokio::time::timeout;

use super::Api;
use crate::limits;
use crate::metrics::Sample;

/// Statistics from the responding replica's applied state.
pub(crate) struct Statistics {
    pub(crate) replica: WorkerId,
    /// The recent intervals, oldest first.
    pub(crate) samples: Vec<Sample>,
    /// The number of jobs in each status, including history. `None` if it is currently unavailable.
    pub(crate) jobs: Option<BTreeMap<&'static str, u64>>,
}

impl Api {
    /// Returns the samples after `since` and the job counts. The samples are local, so they are returned even
    /// without a leader.
    pub(crate) async fn statistics(&self, since: Option<Timestamp>) -> Statistics {
        let counted = timeout(limits::METRICS_COUNT_TIMEOUT, self.replica.count_jobs()).await;
        let jobs = match counted {
            Ok(Ok(jobs)) => jobs,
            Ok(Err(error)) => {
                tracing::debug!(%error, "failed to count jobs");
                None
            }
            Err(_) => None,
        };
        Statistics {
            replica: self.replica.id(),
            samples: self.metrics.samples_since(since),
            jobs: jobs.map(|counts| by_name(&counts)),
        }
    }
}

/// Keys the counts by status name, including zeros. Deleted jobs are omitted.
fn by_name(counts: &BTreeMap<Status, u64>) -> BTreeMap<&'static str, u64> {
    let listed = Status::ALL.into_iter().filter(|status| *status != Status::Deleted);
    listed.map(|status| (status.name(), counts.get(&status).copied().unwrap_or(0))).collect()
}
