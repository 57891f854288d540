//! Submissions that wait for other jobs.
//!
//! The state machine knows only unfinished jobs, so the proposer looks up the outcome of each finished predecessor. If
//! one finishes between the lookup and the commit, the submission is refused, and the lookup is repeated.

use std::collections::{BTreeMap, BTreeSet};

use stint_core::limits::PREDECESSORS_MAX;
use stint_core::{Accepted, After, Job, JobId, NewJob, Predecessor, Start, Status, When};

use super::{Api, ApiError, Batch, Caller, JobView, Resource, Submission};
use crate::limits::AFTER_TRIES_MAX;
use crate::operation::Operation;
use crate::parse::{self, quoted};

/// Parses the fields `after` and `when`.
pub(super) fn read(ids: &[String], when: &str) -> Result<Option<After>, ApiError> {
    if ids.is_empty() && when.is_empty() {
        return Ok(None);
    }
    let when = parse::one_of("when", When::ALL.map(|one| (one.name(), one)), when)?;
    if !(1..=PREDECESSORS_MAX).contains(&ids.len()) {
        let expected = format!("1 to {PREDECESSORS_MAX} jobs to wait for");
        return Err(ApiError::field("after", expected, ids.len().to_string()));
    }
    let id = |text: &String| {
        let invalid = || ApiError::field("after", "the full id of a job", quoted(text));
        parse::uuid(text).map(JobId::from_bytes).ok_or_else(invalid)
    };
    let ids = ids.iter().map(id).collect::<Result<BTreeSet<_>, _>>()?;
    let jobs = ids.into_iter().map(|job| Predecessor { job, conclusion: None });
    Ok(Some(After { jobs: jobs.collect(), when }))
}

/// Checks whether a repeated submission starts as the existing job does. The ids cannot be compared, because retries
/// replace them. The predecessors of a schedule's job are its place in line, which no submission names.
pub(super) fn is_same(job: &Job, new: &NewJob) -> bool {
    let outline = |after: &After| (after.jobs.len(), after.when);
    let wanted =
        if let Some(Start::After(after)) = new.start.as_deref() { Some(after) } else { None };
    let only =
        if let Some(Start::Only(step)) = new.start.as_deref() { Some(step.as_str()) } else { None };
    (job.extra().cron.is_some() || job.after().map(outline) == wanted.map(outline))
        && job.only_step() == only
}

impl Api {
    /// Like `submit_job`, for a job with predecessors.
    pub(crate) async fn submit_job_after(
        &self,
        caller: &Caller,
        new: Submission,
    ) -> Result<JobView, ApiError> {
        // A repeat must succeed even if a predecessor has left history since.
        if let Some(id) = new
            .key
            .as_ref()
            .map(|key| key.job_of(&caller.key_owner_for([new.spec.action.as_str()])))
            && self.replica.job(id).await.map_err(ApiError::from_read_error)?.is_some()
        {
            return self.submit_job(caller, new).await;
        }
        for _ in 0..AFTER_TRIES_MAX {
            let mut new = new.clone();
            let unfinished = self.look_up(caller, std::slice::from_mut(&mut new)).await?;
            let outcome = self.submit_job(caller, new).await;
            if !matches!(outcome, Err(ApiError::Conflict(_)))
                || !self.has_ended(&unfinished).await?
            {
                return outcome;
            }
        }
        Err(kept_ending())
    }

    /// Like `submit_jobs`, for a batch in which some jobs have predecessors.
    pub(crate) async fn submit_jobs_after(
        &self,
        caller: &Caller,
        batch: Batch,
    ) -> Result<Vec<Accepted>, ApiError> {
        for _ in 0..AFTER_TRIES_MAX {
            let mut batch = batch.clone();
            let unfinished = self.look_up(caller, &mut batch.jobs).await?;
            let outcome = self.submit_jobs(caller, batch).await;
            if !matches!(outcome.as_ref().map_err(ApiError::cause), Err(ApiError::Conflict(_)))
                || !self.has_ended(&unfinished).await?
            {
                return outcome;
            }
        }
        Err(kept_ending())
    }

    /// Replaces each predecessor by its latest retry and its outcome. Returns those that are unfinished.
    async fn look_up(
        &self,
        caller: &Caller,
        jobs: &mut [Submission],
    ) -> Result<Vec<JobId>, ApiError> {
        let mut ids = BTreeSet::new();
        for after in jobs.iter().filter_map(|job| job.after.as_ref()) {
            ids.extend(after.jobs.iter().map(|one| one.job));
        }
        if ids.len() > PREDECESSORS_MAX {
            let expected = format!("at most {PREDECESSORS_MAX} different jobs in the whole batch");
            return Err(ApiError::field("after", expected, ids.len().to_string()));
        }
        let _slot = self.acquire_call_slot(caller).await?;
        let mut found = BTreeMap::new();
        for id in ids {
            self.authorize(caller, Operation::GetJob, Resource::Job(id)).await?;
            found.insert(id, self.predecessor(caller, id).await?);
        }
        for one in jobs.iter_mut().filter_map(|job| job.after.as_mut()).flat_map(|it| &mut it.jobs)
        {
            *one = found.get(&one.job).copied().unwrap_or(*one);
        }
        Ok(found.values().filter(|one| one.conclusion.is_none()).map(|one| one.job).collect())
    }

    /// Follows a job's retries to the latest one.
    async fn predecessor(&self, caller: &Caller, id: JobId) -> Result<Predecessor, ApiError> {
        let job = self.latest_try(caller, id).await?;
        if job.status == Status::Deleted {
            return Err(ApiError::NoSuchJob(job.id.to_string()));
        }
        Ok(Predecessor { job: job.id, conclusion: job.is_finished().then(|| job.conclusion()) })
    }

    /// Checks whether one of these jobs has finished.
    async fn has_ended(&self, ids: &[JobId]) -> Result<bool, ApiError> {
        self.barrier().await?;
        Ok(self.replica.with_state(|state| ids.iter().any(|id| state.job(*id).is_none())))
    }
}

fn kept_ending() -> ApiError {
    let message = "the jobs in `after` kept finishing during the submission, so nothing was submitted; try again";
    ApiError::Conflict(message.to_owned())
}
