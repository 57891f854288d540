//! Follows a piece of work from one try to the next, in the entries that this replica has applied, and brings
//! back the jobs that its failure has canceled.

use std::sync::Arc;

use futures_util::future::try_join_all;
use stint_core::{
    After, Bulk, Command, Conclusion, Job, JobId, NewJob, NewJobExtra, Refusal, Reply, Start,
    Status,
};

use crate::blocking::in_place;
use crate::error::Error;
use crate::limits::{DEPENDANT_SUBMISSIONS_MAX, DEPENDANTS_RETRIED_MAX, TRIES_MAX};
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

    /// Lets the retries follow the same defaults as their first tries. Those from level 9 do not record that.
    pub(crate) async fn complete_old_retries(&self) -> Result<(), Error> {
        // A try that fails during the first pass leaves a retry for the second.
        for _ in 0..2 {
            let retries: Vec<_> = in_place(|| {
                let state = &self.node.applied.read().state;
                state.jobs().filter(|job| job.retry_from != job.id).cloned().collect()
            });
            for some in retries.chunks(DEPENDANTS_RETRIED_MAX) {
                try_join_all(some.iter().map(|retry| self.complete_old_retry(retry))).await?;
            }
        }
        Ok(())
    }

    async fn complete_old_retry(&self, retry: &Job) -> Result<(), Error> {
        let first = self.applied_job(retry.first()).await?;
        let defaulted = first.map_or(retry.defaulted, |it| retry.defaulted.with(it.defaulted));
        if defaulted != retry.defaulted {
            let (job, (parameters, at, delay, replaces, key)) = (retry.id, Default::default());
            let update = Command::Update { job, parameters, at, delay, replaces, key, defaulted };
            // A job that has ended since is refused.
            drop(self.propose(update, None).await?);
        }
        Ok(())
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
                next = match self.next_try(&job).await? {
                    None => self.step_in_next_run(&job).await?,
                    retry @ Some(_) => retry,
                };
            }
        }
        Ok(Some(after))
    }

    /// Returns the job of the same step in the retry of a step's run.
    async fn step_in_next_run(&self, job: &Job) -> Result<Option<Arc<Job>>, Error> {
        let Some(link) =
            job.step().filter(|link| link.item.is_none() && job.status != Status::Done)
        else {
            return Ok(None);
        };
        let Some(run) = self.applied_job(link.run).await? else { return Ok(None) };
        let Some(next) = self.next_try(&run).await? else { return Ok(None) };
        let id = next
            .workflow_run()
            .and_then(|run| Some(run.steps.get(run.workflow.position(&link.name)?)?.job));
        let Some(id) = id.filter(|id| *id != job.id) else { return Ok(None) };
        self.applied_job(id).await
    }

    /// Retries the first jobs that the failure of `retried` has canceled, directly or not. The leader does the rest.
    pub(crate) async fn return_dependants(&self, retried: &Job) -> Result<(), Error> {
        let steps = retried.workflow_run().into_iter().flat_map(|run| &run.steps);
        let mut failed: Vec<_> = steps.map(|step| step.job).chain([retried.id]).collect();
        let mut left = DEPENDANTS_RETRIED_MAX;
        while let Some(job) = failed.pop() {
            let ids: Vec<_> = {
                let state = &self.node.applied.read().state;
                let all = state.undone_dependants(Some((job, JobId::from_bytes([0; 16]))));
                all.take_while(|(of, _)| *of == job).map(|(_, id)| id).take(left).collect()
            };
            left -= ids.len();
            for id in ids {
                // The leader may have been faster.
                if self.retry_dependant(id).await?
                    || self.node.applied.read().state.unresolved_cause(id).is_none()
                {
                    failed.push(id);
                }
            }
        }
        Ok(())
    }

    /// Submits the retry of a dependant, which waits for the latest tries of its predecessors. Returns whether it did.
    pub(crate) async fn retry_dependant(&self, id: JobId) -> Result<bool, Error> {
        for _ in 0..DEPENDANT_SUBMISSIONS_MAX {
            // The state shows the retry of a predecessor before its record in history does.
            self.barrier().await?;
            let Some(new) = self.retry_of_dependant(id).await? else { break };
            match self.propose(Command::Submit(new), None).await? {
                Ok(Reply::Submitted(retry)) if retry.retry_from == id => return Ok(true),
                // Another job has its unique key, and so does its work.
                Ok(Reply::Submitted(_)) => {
                    let dismiss = Command::Bulk(Box::new(Bulk::Dismiss(vec![id])));
                    return Ok(self.propose(dismiss, None).await?.is_ok());
                }
                // A predecessor or the parent has just ended.
                Err(Refusal::PredecessorEnded(_) | Refusal::NoSuchJob(_)) => {}
                // Another proposer was faster. Or a parent that is being stopped stands for its children, and a blocked
                // predecessor may be waiting for it.
                Ok(_)
                | Err(
                    Refusal::AlreadyHandled(_)
                    | Refusal::NoMoreChildren(_)
                    | Refusal::BadPredecessor { .. },
                ) => break,
                Err(refusal) => return Err(Error::failed(refusal)),
            }
        }
        Ok(false)
    }

    /// Builds the retry of a dependant, if it can return now.
    async fn retry_of_dependant(&self, id: JobId) -> Result<Option<NewJob>, Error> {
        let sequence = self.node.applied.read().state.sequence();
        let Some(job) = self.applied_job(id).await? else { return Ok(None) };
        let parent = match job.extra().parent {
            Some(parent) => self.applied_job(parent).await?,
            None => None,
        };
        // The retry of a parent submits its children itself.
        if parent.as_ref().is_some_and(|parent| parent.extra().retried_by.is_some()) {
            return Ok(None);
        }
        let Some(after) = self.predecessors(&job).await? else { return Ok(None) };
        // Any failure that remains cancels the retry too, which then returns with that predecessor.
        let mut pairs = job.awaited().into_iter().flat_map(|seen| &seen.jobs).zip(&after.jobs);
        let has_retry = pairs.any(|(seen, latest)| {
            seen.conclusion == Some(Conclusion::Failed) && seen.job != latest.job
        });
        let state = &self.node.applied.read().state;
        if !has_retry
            || job.policy.expires_at.is_some_and(|at| at <= state.now())
            || state.unresolved_cause(id).is_none()
        {
            return Ok(None);
        }
        let extra = NewJobExtra {
            is_only_retry: true,
            submitter: job.submitter.clone(),
            submitted_by: job.extra().submitted_by,
            trace: job.extra().trace.clone(),
            returns_to: parent.filter(|it| !it.is_finished()).map(|it| it.id),
            ..NewJobExtra::default()
        };
        Ok(Some(NewJob {
            scheduled_at: Some(job.scheduled_at).filter(|at| *at > state.now()),
            start: Some(Box::new(Start::After(after))),
            extra: Some(Box::new(extra)),
            ..state.retry_of(&job, id.derive(job.last_updated, "return"), sequence, state.now())
        }))
    }
}
