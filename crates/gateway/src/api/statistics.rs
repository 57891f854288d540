//! Recent activity and current job counts.

use std::collections::BTreeMap;

use stint_consensus::JobCounts;
use stint_core::{Status, Timestamp};
use stint_proto::v0;
use tokio::time::timeout;

use super::{Api, Caller};
use crate::limits;
use crate::metrics::Sample;
use crate::parse::timestamp;

impl Api {
    /// Returns the samples after `since` and the job counts, of the caller's teams or of the whole cluster. The
    /// samples are local, so they are returned even without a leader.
    pub(crate) async fn statistics(
        &self,
        caller: &Caller,
        since: Option<Timestamp>,
    ) -> v0::GetStatisticsResponse {
        let count = async {
            if !caller.view().is_all() {
                // An action may have just moved to another team.
                self.replica.barrier().await?;
            }
            let actions = self.replica.with_state(|state| caller.view().actions(state));
            self.replica.count_jobs(actions).await
        };
        let counted = timeout(limits::METRICS_COUNT_TIMEOUT, count).await;
        let jobs = match counted {
            Ok(Ok(jobs)) => jobs,
            Ok(Err(error)) => {
                tracing::debug!(%error, "failed to count jobs");
                None
            }
            Err(_) => None,
        };
        let notifications =
            jobs.iter().flat_map(|counts| &counts.notifications).filter(|(_, count)| **count > 0);
        let samples = self.metrics.samples_since(since, caller.view().teams().as_deref());
        v0::GetStatisticsResponse {
            replica: self.replica.id().to_string(),
            interval_seconds: limits::SAMPLE_INTERVAL.as_secs(),
            samples: samples.into_iter().map(sample).collect(),
            jobs: jobs.as_ref().map_or_default(without_notifications),
            notification_jobs: notifications
                .map(|(status, count)| (status.name().to_owned(), *count))
                .collect(),
        }
    }
}

/// Keys the counts by status name, including zeros. Deleted jobs are omitted.
fn without_notifications(counts: &JobCounts) -> BTreeMap<String, u64> {
    let listed = Status::ALL.into_iter().filter(|status| *status != Status::Deleted);
    let count = |status| {
        let [all, notifications] =
            [&counts.all, &counts.notifications].map(|it| it.get(&status).copied().unwrap_or(0));
        all.saturating_sub(notifications)
    };
    listed.map(|status| (status.name().to_owned(), count(status))).collect()
}

fn sample(sample: Sample) -> v0::Sample {
    let ended = sample.ended.into_iter().map(|(status, count)| (status.to_owned(), count));
    v0::Sample {
        at: Some(timestamp(sample.at)),
        submitted: sample.submitted,
        ended: ended.collect(),
        due: sample.due,
        running: sample.running,
        scheduled: sample.scheduled,
        oldest_due_ms: sample.oldest_due_ms,
    }
}
