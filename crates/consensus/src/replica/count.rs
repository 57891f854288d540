//! Counts unfinished and finished jobs.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stint_codec::status_of_kind;
use stint_core::{ActionId, ActionName, SENDER_PREFIX, Status};

use crate::apply::applied::Applied;
use crate::error::Error;
use crate::replica::Replica;

/// The numbers of jobs by status, at one point in the log.
#[derive(Debug, Default)]
pub struct JobCounts {
    /// All jobs.
    pub all: BTreeMap<Status, u64>,
    /// Those of them that send the mail or call the webhook of a notifier.
    pub notifications: BTreeMap<Status, u64>,
}

impl Replica {
    /// Counts the jobs of these actions, or of all, by status. Deleted jobs are omitted. The read is linearizable,
    /// and its cost depends only on the number of actions and of buffered history records. Returns `None` if the
    /// stored counters are invalid, which lasts until the next start.
    pub async fn count_jobs(
        &self,
        actions: Option<BTreeSet<ActionName>>,
    ) -> Result<Option<JobCounts>, Error> {
        let requests = self.requests();
        requests.barrier().await?;
        let applied = Arc::clone(&requests.node.applied);
        requests.node.blocking(move || applied.count_jobs(actions.as_ref())).await
    }
}

impl Applied {
    fn count_jobs(
        &self,
        actions: Option<&BTreeSet<ActionName>>,
    ) -> Result<Option<JobCounts>, stint_storage::Error> {
        // Holding the buffer's lock pauses the applier before it requests the view's write lock. A queued
        // write lock would block all other readers.
        let history_buffer = self.history_buffer();
        let view = self.read();
        let live: Vec<_> = match actions {
            Some(all) => all.iter().flat_map(|one| view.state.count_by_status_of(one)).collect(),
            None => view.state.count_by_status().iter().collect(),
        };
        let senders = view.state.busy_senders();
        let senders = senders.filter(|name| actions.is_none_or(|all| all.contains(*name)));
        let ids = actions.map(|all| view.state.actions_stored_as(all));
        let is_wanted = |id: &ActionId| ids.as_ref().is_none_or(|all| all.contains(id));
        let live_notifications: Vec<_> =
            senders.flat_map(|name| view.state.count_by_status_of(name)).collect();
        let mut counts = JobCounts::default();
        for (sums, live) in
            [(&mut counts.all, live), (&mut counts.notifications, live_notifications)]
        {
            for (status, count) in live {
                *sums.entry(*status).or_default() += u64::try_from(*count).unwrap_or(u64::MAX);
            }
        }
        // History may already hold a record for some of the buffered jobs, possibly an outdated one.
        // Subtract those records from history's counts, so that no job is counted twice.
        let (mut leaving, mut leaving_notifications) = (Vec::new(), Vec::new());
        for job in view.leaving.values().filter(|job| is_wanted(job.action())) {
            let add = |ids: &mut Vec<[u8; 16]>, sums: &mut BTreeMap<Status, u64>| {
                ids.push(job.id.to_bytes());
                if job.status != Status::Deleted {
                    *sums.entry(job.status).or_default() += 1;
                }
            };
            add(&mut leaving, &mut counts.all);
            if job.spec.action.starts_with(SENDER_PREFIX) {
                add(&mut leaving_notifications, &mut counts.notifications);
            }
        }
        drop(view);
        let finished = self.store().state.counted()?;
        drop(history_buffer);
        let Some(finished) = finished else { return Ok(None) };
        // A removed notifier still has jobs in history.
        let senders = finished.actions_with_prefix(SENDER_PREFIX)?;
        let senders: Vec<_> = senders
            .iter()
            .map(String::as_str)
            .filter(|key| is_wanted(&ActionId::from_key(*key)))
            .collect();
        let notifications = finished.of_actions(&senders, &leaving_notifications)?;
        let finished = match &ids {
            Some(all) => {
                let keys: Vec<_> = all.iter().map(ActionId::key).collect();
                finished.of_actions(&keys, &leaving)?
            }
            None => finished.without(&leaving)?,
        };
        for (sums, finished) in
            [(&mut counts.all, finished), (&mut counts.notifications, notifications)]
        {
            let Some(finished) = finished else { return Ok(None) };
            for (kind, count) in finished {
                if let Some(status) = status_of_kind(kind) {
                    *sums.entry(status).or_default() += count;
                }
            }
        }
        Ok(Some(counts))
    }
}
