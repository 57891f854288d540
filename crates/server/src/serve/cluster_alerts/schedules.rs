//! The alert conditions of schedules that no worker can run, or that a hung job blocks.

use std::collections::{BTreeMap, BTreeSet};

use stint_consensus::{ClusterStatus, Replica};
use stint_core::limits::CONDITION_DETAIL_BYTES_MAX;
use stint_gateway::AlertSearch;
use tokio::time::Instant;

use super::conditions::truncate;
use crate::limits::{ALERTS_SCHEDULES_INTERVAL, ALERTS_SCHEDULES_MAX};

/// The result of the last search, which is too expensive for every poll.
#[derive(Default)]
pub(super) struct Cache {
    found: BTreeMap<String, String>,
    /// `None` if the next poll has to search, because the grace period of a condition is running.
    valid_until: Option<Instant>,
}

impl Cache {
    /// Returns the title and description of each condition. `open` has the titles that were already reported.
    pub(super) async fn conditions(
        &mut self,
        search: &AlertSearch,
        replica: &Replica,
        status: &ClusterStatus,
        open: &BTreeSet<String>,
    ) -> BTreeMap<String, String> {
        let now = Instant::now();
        if self.valid_until.is_none_or(|until| until <= now) {
            match search.of_schedules(replica, status, open).await {
                Ok(all) => self.found = limited(all, open),
                Err(error) => tracing::warn!(%error, "cannot search for stalled schedules"),
            }
            let are_reported = self.found.keys().all(|title| open.contains(title));
            self.valid_until = are_reported.then(|| now + ALERTS_SCHEDULES_INTERVAL);
        }
        self.found.clone()
    }
}

/// Keeps the first conditions, beginning with the open ones, and summarizes the rest.
fn limited(all: BTreeMap<String, String>, open: &BTreeSet<String>) -> BTreeMap<String, String> {
    let mut all = Vec::from_iter(all);
    all.sort_by_key(|(title, _)| !open.contains(title));
    let rest = all.split_off(all.len().min(ALERTS_SCHEDULES_MAX));
    if let Some((example, _)) = rest.first() {
        let detail = format!("{} more, for example: {example}. See `stint status`", rest.len());
        all.push(("many schedules do not run".to_owned(), detail));
    }
    all.into_iter()
        .map(|(title, detail)| (title, truncate(detail, CONDITION_DETAIL_BYTES_MAX)))
        .collect()
}
