//! Resolves the id of any try to its piece of work, and cancels or deletes that work.
//!
//! The log addresses single jobs. So an operation finds the latest try, and finds it again if that has ended meanwhile.

use std::sync::Arc;

use stint_core::limits::BULK_MAX;
use stint_core::{Bulk, Command, Job, JobId, JobSpec, Refusal, Status};

use super::jobs::expect_done;
use super::{Api, ApiError, Caller, JobView, Resource};
use crate::limits::{CHAIN_FOLLOWED_MAX, TRIES_SHOWN};
use crate::operation::Operation;

impl Api {
    /// Returns the retry that continues the work of a job. A manual retry has no parent, so a run token may not see it.
    pub(super) async fn next_try(
        &self,
        caller: &Caller,
        job: &Job,
    ) -> Result<Option<Arc<Job>>, ApiError> {
        let next = self.replica.next_try(job).await.map_err(ApiError::from_read_error)?;
        let Some(next) = next else { return Ok(None) };
        Ok(Box::pin(self.may_read(caller, next.id)).await?.then_some(next))
    }

    async fn may_read(&self, caller: &Caller, id: JobId) -> Result<bool, ApiError> {
        match self.authorize(caller, Operation::GetJob, Resource::Job(id)).await {
            Ok(()) => Ok(true),
            Err(ApiError::NotAuthorized(_) | ApiError::NoSuchJob(_)) => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Follows the tries of some work up to the latest, or to the first for which `is_last` holds.
    pub(super) async fn follow_retries(
        &self,
        caller: &Caller,
        mut job: Arc<Job>,
        mut is_last: impl FnMut(&Job) -> bool + Send,
    ) -> Result<Arc<Job>, ApiError> {
        for _ in 0..CHAIN_FOLLOWED_MAX {
            if is_last(&job) {
                break;
            }
            let Some(next) = self.next_try(caller, &job).await? else { break };
            job = next;
        }
        Ok(job)
    }

    /// Returns the latest try of a job's work, which may be a tombstone.
    pub(super) async fn latest_try(
        &self,
        caller: &Caller,
        id: JobId,
    ) -> Result<Arc<Job>, ApiError> {
        self.follow_retries(caller, self.existing(id).await?, |_| false).await
    }

    /// Returns the id of the latest try, if that is another job.
    pub(crate) async fn later_try(
        &self,
        caller: &Caller,
        job: &Arc<Job>,
    ) -> Result<Option<JobId>, ApiError> {
        let latest = self.follow_retries(caller, Arc::clone(job), |_| false).await?;
        Ok(Some(latest.id).filter(|id| *id != job.id))
    }

    /// Returns the last tries of a job's work, if it has several.
    pub(crate) async fn list_tries(
        &self,
        caller: &Caller,
        job: &Arc<Job>,
    ) -> Result<Vec<JobView>, ApiError> {
        let _slot = self.acquire_call_slot(caller).await?;
        let all = self.tries(caller, job).await?;
        let skipped = if all.len() == 1 { 1 } else { all.len().saturating_sub(TRIES_SHOWN) };
        let view = |job: Arc<Job>| JobView { hosts: self.hosts(&job), ..JobView::new(job) };
        Ok(all.into_iter().skip(skipped).map(view).collect())
    }

    /// Returns all tries of a job's work, oldest first, without their parameters and results.
    async fn tries(&self, caller: &Caller, asked: &Arc<Job>) -> Result<Vec<Arc<Job>>, ApiError> {
        let outline = |job: &Job| {
            let mut job = Job { spec: JobSpec::of(job.spec.action.clone()), ..job.clone() };
            job.extra_mut().result = None;
            Arc::new(job)
        };
        let (mut all, mut job) = (Vec::new(), Arc::clone(asked));
        while job.retry_from != job.id && all.len() < CHAIN_FOLLOWED_MAX {
            let found = self.replica.applied_job(job.retry_from).await;
            match found.map_err(ApiError::from_read_error)? {
                Some(it) if it.is_continued_by(&job) && self.may_read(caller, it.id).await? => {
                    job = it;
                }
                Some(_) | None => break,
            }
            all.push(outline(&job));
        }
        all.reverse();
        let collect = |job: &Job| {
            all.push(outline(job));
            false
        };
        self.follow_retries(caller, Arc::clone(asked), collect).await?;
        Ok(all)
    }

    /// Cancels unfinished work. Repeating the call has no further effect. A run still executes its `always` steps,
    /// unless `is_forced`.
    pub(crate) async fn cancel_job(
        &self,
        caller: &Caller,
        id: JobId,
        is_forced: bool,
    ) -> Result<(), ApiError> {
        caller.set_job(id);
        let mut job = id;
        for _ in 0..CHAIN_FOLLOWED_MAX {
            let command =
                if is_forced { Command::ForceCancel { job } } else { Command::Cancel { job } };
            match self.propose(caller, command).await? {
                Ok(reply) => return expect_done(&reply),
                Err(Refusal::NoSuchJob(_)) => {}
                Err(refusal) => return Err(refusal.into()),
            }
            let latest = self.latest_try(caller, job).await?;
            job = latest.id;
            if !latest.is_finished() {
                continue;
            }
            let is_unresolved =
                self.replica.with_state(|state| state.unresolved_cause(job).is_some());
            if !is_unresolved || latest.awaited().is_none() || latest.end_reason().is_none() {
                let status = latest.status;
                return Err(ApiError::Conflict(format!(
                    "job {id} has already finished; its status is {status}"
                )));
            }
            // A failure has canceled it, so it would return with the retry of its predecessor.
            if self.dismiss(caller, job).await?.is_ok() {
                return Ok(());
            }
        }
        Err(kept_changing(id))
    }

    /// Deletes all tries of some work and their output, canceling the latest first if necessary. Idempotent.
    pub(crate) async fn delete_job(&self, caller: &Caller, id: JobId) -> Result<(), ApiError> {
        caller.set_job(id);
        let mut latest = self.latest_try(caller, id).await?;
        let mut deleted = None;
        // The try may get a retry just before its deletion.
        for _ in 0..CHAIN_FOLLOWED_MAX {
            if latest.status == Status::Deleted || deleted.replace(latest.id) == Some(latest.id) {
                return self.delete_earlier_tries(caller, id, latest.id).await;
            }
            self.forget_periods(caller, std::slice::from_ref(&latest)).await?;
            self.execute(caller, Command::Delete { job: latest.id }).await?;
            latest = self.latest_try(caller, latest.id).await?;
        }
        Err(kept_changing(id))
    }

    async fn delete_earlier_tries(
        &self,
        caller: &Caller,
        id: JobId,
        latest: JobId,
    ) -> Result<(), ApiError> {
        let found = self.replica.applied_job(id).await.map_err(ApiError::from_read_error)?;
        let Some(asked) = found else { return Ok(()) };
        let all = self.tries(caller, &asked).await?;
        let earlier = all.iter().filter(|job| job.id != latest && job.status != Status::Deleted);
        for ids in earlier.map(|job| job.id).collect::<Vec<_>>().chunks(BULK_MAX) {
            self.propose(caller, Command::Bulk(Box::new(Bulk::Delete(ids.to_vec())))).await??;
        }
        Ok(())
    }
}

fn kept_changing(id: JobId) -> ApiError {
    ApiError::Conflict(format!("job {id} kept being retried during this request; try again"))
}
