//! Looks up the current status of jobs by ID, in the state or in history.

use stint_core::{Job, JobId, Status};

use crate::error::Error;
use crate::limits::RETRIES_FOLLOWED_MAX;
use crate::replica::Replica;
use crate::requests::read::decoded;

impl Replica {
    /// Returns the status of each job or of its latest retry, or `None` for a job that no longer exists. This
    /// reads local data, and is linearizable after [`Self::barrier`].
    pub async fn standings(&self, jobs: Vec<Option<JobId>>) -> Result<Vec<Option<Status>>, Error> {
        let mut standings = vec![None; jobs.len()];
        let named = (0..).zip(jobs).filter_map(|(of, job)| Some((of, job?)));
        let mut open: Vec<(usize, JobId)> = named.collect();
        for _ in 0..RETRIES_FOLLOWED_MAX {
            if open.is_empty() {
                break;
            }
            let look = |of, job: &Job| (of, job.status, job.retried_by);
            let found = self.look_at_jobs(open, look).await?;
            let retries = found.into_iter().filter_map(|(of, status, retried_by)| {
                *standings.get_mut(of)? = Some(status);
                Some((of, retried_by?))
            });
            open = retries.collect();
        }
        Ok(standings)
    }

    /// Maps each existing job, unfinished or finished, with a closure that also gets the number paired with
    /// its ID. Only one history record is in memory at a time. This is linearizable after [`Self::barrier`].
    pub async fn look_at_jobs<T: Send + 'static>(
        &self,
        jobs: Vec<(usize, JobId)>,
        look: impl Fn(usize, &Job) -> T + Send + 'static,
    ) -> Result<Vec<T>, Error> {
        let live: Vec<_> = {
            let view = self.inner().applied.read();
            let find = |id: &JobId| view.state.job(*id).or_else(|| view.leaving.get(id));
            jobs.iter().map(|(_, id)| find(id).cloned()).collect()
        };
        let state = self.inner().applied.store().state.clone();
        let found = self.inner().blocking(move || {
            let ids: Vec<_> = jobs.iter().map(|(_, id)| id.to_bytes()).collect();
            let mut found = Vec::new();
            for (((of, id), live), is_over) in jobs.into_iter().zip(live).zip(state.has(&ids)?) {
                if let Some(job) = live {
                    found.push(Ok(look(of, &job)));
                } else if is_over && let Some(body) = state.get(&id.to_bytes())? {
                    found.push(decoded(&body).map(|job| look(of, &job)));
                }
            }
            Ok(found)
        });
        found.await?.into_iter().collect()
    }
}
