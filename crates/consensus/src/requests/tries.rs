//! Follows a piece of work from one try to the next, in the entries that this replica has applied.

use std::sync::Arc;

use stint_core::{After, Conclusion, Job, JobId, Status};

use crate::error::Error;
use crate::limits::TRIES_MAX;
use crate::requests::handle::Requests;
use crate::requests::read::decoded;

impl Requests {
    /// Reads an unfinished or finished job. A deleted job has the status `Deleted`.
    pub(crate) async fn applied_job(&self, id: JobId) -> Result<Option<Arc<Job>>, Error> {
        if let Some(job) = self.node.applied.read().job(id) {
            return Ok(Some(job));
        }
        let state = self.node.applied.store().state.clone();
        let found = self.node.blocking(move || state.get(&id.to_bytes())).await?;
        let job = found.map(|body| decoded(&body)).transpose()?;
        Ok(job.map(|job| self.node.applied.read().state.job_from_history(job)))
    }

    /// Returns the retry that continues the work of a job.
    pub(crate) async fn next_try(&self, job: &Job) -> Result<Option<Arc<Job>>, Error> {
        let Some(id) = job.extra().retried_by else { return Ok(None) };
        Ok(self.applied_job(id).await?.filter(|next| job.is_continued_by(next)))
    }

    /// Returns the latest tries and outcomes of the predecessors of a job that was never released.
    pub(crate) async fn predecessors(&self, job: &Job) -> Result<Option<After>, Error> {
        let Some(mut after) = job.awaited().cloned() else { return Ok(None) };
        for one in &mut after.jobs {
            // Only the dependant may still know the outcome of a job that was removed.
            one.conclusion.get_or_insert(Conclusion::Failed);
            let mut next = self.applied_job(one.job).await?;
            for _ in 0..TRIES_MAX {
                let Some(job) = next else { break };
                if job.status != Status::Deleted {
                    (one.job, one.conclusion) =
                        (job.id, job.is_finished().then(|| job.conclusion()));
                }
                next = self.next_try(&job).await?;
            }
        }
        Ok(Some(after))
    }
}
