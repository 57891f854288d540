//! Looks up the current status of jobs by ID, in the state or in history.

use std::sync::Arc;

use stint_core::{Job, JobId, Status};

use crate::error::Error;
use crate::limits::RETRIES_FOLLOWED_MAX;
use crate::replica::Replica;
use crate::requests::read::decoded;

impl Replica {
    /// Returns the status of each job or of its latest retry, or `None` for a job that no longer exists. This
    /// reads local data, and is linearizable after [`Self::barrier`].
    pub async fn job_statuses(
        &self,
        jobs: Vec<Option<JobId>>,
    ) -> Result<Vec<Option<Status>>, Error> {
        let mut statuses = vec![None; jobs.len()];
        let named = (0..).zip(jobs).filter_map(|(slot, job)| Some((slot, job?)));
        let mut pending: Vec<(usize, JobId)> = named.collect();
        for _ in 0..RETRIES_FOLLOWED_MAX {
            if pending.is_empty() {
                break;
            }
            let map = |slot, job: &Job| (slot, job.status, job.extra().retried_by);
            let found = self.map_jobs(pending, map).await?;
            let retries = found.into_iter().filter_map(|(slot, status, retried_by)| {
                *statuses.get_mut(slot)? = Some(status);
                Some((slot, retried_by?))
            });
            pending = retries.collect();
        }
        Ok(statuses)
    }

    /// Calls `map` for each unfinished or finished job in `jobs`, and skips IDs that do not exist. Each ID
    /// comes with an index chosen by the caller, which is passed to `map`. Only one history record is in
    /// memory at a time. This is linearizable after [`Self::barrier`].
    pub async fn map_jobs<T: Send + 'static>(
        &self,
        jobs: Vec<(usize, JobId)>,
        map: impl Fn(usize, &Job) -> T + Send + 'static,
    ) -> Result<Vec<T>, Error> {
        let live: Vec<_> = {
            let view = self.node().applied.read();
            jobs.iter().map(|(_, id)| view.job(*id)).collect()
        };
        let applied = Arc::clone(&self.node().applied);
        let state = applied.store().state.clone();
        let found = self.node().blocking(move || {
            let ids: Vec<_> = jobs.iter().map(|(_, id)| id.to_bytes()).collect();
            let mut found = Vec::new();
            for (((slot, id), live), is_finished) in
                jobs.into_iter().zip(live).zip(state.has(&ids)?)
            {
                if let Some(job) = live {
                    found.push(Ok(map(slot, &job)));
                } else if is_finished && let Some(body) = state.get(&id.to_bytes())? {
                    let job = decoded(&body).map(|job| applied.read().state.job_from_history(job));
                    found.push(job.map(|job| map(slot, &job)));
                }
            }
            Ok(found)
        });
        found.await?.into_iter().collect()
    }
}
