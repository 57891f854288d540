//! Counts the cluster's events, to decide when a refresh is needed.

use std::sync::Arc;

use stint_client::{Client, WatchRange};
use tokio::sync::{mpsc, watch};
use tokio::time::sleep;

use super::send;
use crate::app::Query;
use crate::data::{Topic, Update};
use crate::limits;
use crate::screen::Tab;

/// Event counters by subject.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Changes {
    jobs: u64,
    workers: u64,
    crons: u64,
    queues: u64,
}

impl Changes {
    /// Counts an event of this kind.
    fn count(&mut self, kind: &str) {
        match kind.split_once('_').map_or(kind, |(about, _)| about) {
            "job" => self.jobs += 1,
            "worker" => self.workers += 1,
            "cron" => self.crons += 1,
            "queue" => self.queues += 1,
            _ => {}
        }
    }

    /// Increments every counter, because events may have been missed.
    const fn count_all(&mut self) {
        self.jobs += 1;
        self.workers += 1;
        self.crons += 1;
        self.queues += 1;
    }

    /// Returns whether any event since `before` affects the visible data.
    pub(crate) const fn affects(&self, query: &Query, before: &Self) -> bool {
        // The full worker list is too large to fetch after every job event, so it only refreshes
        // periodically.
        if matches!(query.tab, Tab::Workers) && query.limit == 0 {
            return false;
        }
        let jobs = self.jobs != before.jobs;
        let workers = self.workers != before.workers;
        let queues = self.queues != before.queues;
        // The header always shows job counts and paused queues.
        jobs || queues
            || match query.tab {
                Tab::Jobs | Tab::Workers | Tab::Queues => workers,
                Tab::Crons => self.crons != before.crons,
                Tab::Cluster => false,
            }
    }
}

/// Counts events until the receiver is dropped.
pub(crate) async fn watch(
    client: Client,
    changes: Arc<watch::Sender<Changes>>,
    sender: mpsc::Sender<Update>,
) {
    loop {
        let mut events = client.watch(WatchRange::default()).with_all_crons();
        loop {
            match events.next().await {
                Ok(event) if event.kind == "bookmark" => send(&sender, Update::Watching).await,
                Ok(event) => changes.send_modify(|changes| changes.count(&event.kind)),
                Err(error) => {
                    send(&sender, Update::Failed(Topic::Changes, error.to_string())).await;
                    break;
                }
            }
        }
        if sender.is_closed() {
            return;
        }
        sleep(limits::RETRY_DELAY).await;
        changes.send_modify(Changes::count_all);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::filter::Filter;

    #[test]
    fn only_relevant_events_trigger_a_refresh() {
        let query =
            |tab| Query { tab, filter: Filter::default(), limit: 1, job: None, output: None };
        let before = Changes::default();
        for (kind, tab, matters) in [
            ("job_claimed", Tab::Jobs, true),
            ("job_claimed", Tab::Workers, true),
            ("cron_skipped", Tab::Jobs, false),
            ("cron_skipped", Tab::Crons, true),
            ("worker_lost", Tab::Crons, false),
            ("worker_lost", Tab::Workers, true),
            ("queue_paused", Tab::Cluster, true),
            ("something_new", Tab::Jobs, false),
        ] {
            let mut after = before;
            after.count(kind);
            assert_eq!(after.affects(&query(tab), &before), matters, "{kind} {tab:?}");
        }
    }
}
