//! Retries and dismisses single jobs, and builds the submission of a retry.

use std::sync::Arc;

use stint_core::{
    Bulk, Command, Job, JobId, JobSpec, NewJob, NewJobExtra, Policy, Refusal, Reply, Resume, Start,
    State, Status,
};
use uuid::Uuid;

use super::jobs::unexpected_reply;
use super::{Api, ApiError, Caller, IdempotencyKey, JobView};
use crate::limits::CHAIN_FOLLOWED_MAX;

impl Api {
    /// Runs a finished job again as a new job. Also returns the retry that it already had.
    pub(crate) async fn retry_job(
        &self,
        caller: &Caller,
        original: JobId,
        key: Option<IdempotencyKey>,
    ) -> Result<(JobView, Option<JobId>), ApiError> {
        let generated = self.replica.with_state(State::sequence);
        let job = self.existing(original).await?;
        if job.status == Status::Deleted {
            return Err(ApiError::NoSuchJob(original.to_string()));
        }
        if !job.is_finished() {
            let status = job.status;
            return Err(ApiError::Conflict(format!(
                "job {original}: only a finished job can be retried, but its status is {status}"
            )));
        }
        check_not_a_step(&job)?;
        let view = self.submit_again(caller, &job, key, generated, None).await?;
        let earlier = job.extra().retried_by.filter(|earlier| *earlier != view.job.id);
        Ok((view, earlier))
    }

    /// Retries the latest job of some work, if that work is still unresolved. Of simultaneous calls, one succeeds.
    pub(crate) async fn retry_failed_work(
        &self,
        caller: &Caller,
        asked: JobId,
        key: Option<IdempotencyKey>,
    ) -> Result<JobView, ApiError> {
        let generated = self.replica.with_state(State::sequence);
        let id = new_id(caller, key.as_ref());
        let job = self.latest_of_work(asked, Some(id)).await?;
        check_not_a_step(&job)?;
        if job.id == id && id != asked {
            return Ok(self.view(caller, job));
        }
        if let Some(how) = self.replica.with_state(|state| resolution(state, &job)) {
            return Err(resolved(asked, &job, how));
        }
        self.submit_new(caller, self.only_retry(&job, id, generated), key.is_some()).await
    }

    /// Gives up on the latest job of some work. Idempotent.
    pub(crate) async fn dismiss_job(&self, caller: &Caller, asked: JobId) -> Result<(), ApiError> {
        let job = self.latest_of_work(asked, None).await?;
        if let Some(link) = job.step() {
            return Err(ApiError::Conflict(format!(
                "job {asked} is a step of a workflow; dismiss its run {}",
                link.root
            )));
        }
        if job.extra().is_dismissed {
            return Ok(());
        }
        let obstacle =
            |state: &State| if is_undone(state, &job) { None } else { resolution(state, &job) };
        if let Some(how) = self.replica.with_state(obstacle) {
            return Err(resolved(asked, &job, how));
        }
        let reply =
            self.propose(caller, Command::Bulk(Box::new(Bulk::Dismiss(vec![job.id])))).await??;
        let Reply::Bulk(answers) = reply else { return Err(unexpected_reply(&reply)) };
        match answers.into_iter().find_map(Result::err) {
            Some(Refusal::AlreadyHandled(id)) if self.existing(id).await?.extra().is_dismissed => {
                Ok(())
            }
            Some(refusal) => Err(refusal.into()),
            None => Ok(()),
        }
    }

    /// Follows the retries of a job up to a success, the job `until`, or the last one that still exists.
    async fn latest_of_work(&self, id: JobId, until: Option<JobId>) -> Result<Arc<Job>, ApiError> {
        let mut job = self.existing(id).await?;
        if job.status == Status::Deleted {
            return Err(ApiError::NoSuchJob(id.to_string()));
        }
        for _ in 0..CHAIN_FOLLOWED_MAX {
            let Some(next) = job.extra().retried_by else { break };
            if job.status == Status::Done || Some(job.id) == until {
                break;
            }
            match self.replica.applied_job(next).await.map_err(ApiError::from_read_error)? {
                Some(next) if next.status != Status::Deleted => job = next,
                Some(_) | None => break,
            }
        }
        Ok(job)
    }

    /// Builds a retry that takes effect only if it is the job's first. `generated` is a state sequence number from before the
    /// job was read.
    pub(super) fn only_retry(&self, job: &Job, id: JobId, generated: u64) -> NewJob {
        let extra = NewJobExtra { is_only_retry: true, ..NewJobExtra::default() };
        NewJob { extra: Some(Box::new(extra)), ..self.new_retry(job, id, generated) }
    }

    /// Submits a finished job again. `generated` is a state sequence number from before the job was read.
    pub(super) async fn submit_again(
        &self,
        caller: &Caller,
        job: &Job,
        key: Option<IdempotencyKey>,
        generated: u64,
        resume: Option<(JobSpec, Resume)>,
    ) -> Result<JobView, ApiError> {
        let has_key = key.is_some();
        let id = new_id(caller, key.as_ref());
        let mut new = self.new_retry(job, id, generated);
        if let Some((spec, resume)) = resume {
            (new.spec, new.start) = (spec, Some(Box::new(Start::Resume(resume))));
        }
        self.submit_new(caller, new, has_key).await
    }

    /// Builds the submission that reruns a job with its full number of retries.
    fn new_retry(&self, job: &Job, id: JobId, generated: u64) -> NewJob {
        let now = self.replica.now();
        let spec = self.replica.with_state(|state| state.retry_spec(job));
        // Rerunning a successful job starts a new chain of attempts.
        let keep_attempts = job.status != Status::Done;
        let expires_at =
            job.policy.expires_at.filter(|at| *at > now && job.tick_expires_at().is_none());
        NewJob {
            id,
            id_sequence: generated,
            spec,
            scheduled_at: None,
            retries: Some(job.retries_total),
            policy: Policy { expires_at, ..job.policy.clone() },
            retry_from: Some(job.id),
            retry_chain: keep_attempts.then(|| job.chain_for_retry()),
            origin: Some(Box::new(job.origin())),
            parent: None,
            start: job.only_step().map(|step| Box::new(Start::Only(step.to_owned()))),
            extra: None,
        }
    }
}

/// Returns the id that an idempotency key stands for, or else a new one.
fn new_id(caller: &Caller, key: Option<&IdempotencyKey>) -> JobId {
    key.map_or_else(
        || JobId::from_bytes(Uuid::now_v7().into_bytes()),
        |key| key.job_of(&caller.key_owner()),
    )
}

fn check_not_a_step(job: &Job) -> Result<(), ApiError> {
    let Some(link) = job.step() else { return Ok(()) };
    Err(ApiError::Conflict(format!(
        "job {} is the step \"{}\" of a workflow and cannot be retried alone; resume its run {}",
        job.id, link.name, link.root
    )))
}

/// Checks whether a job is unresolved, or has failed without a retry.
pub(super) fn is_undone(state: &State, job: &Job) -> bool {
    job.is_failed_work() || state.unresolved_cause(job.id).is_some()
}

/// Returns the reason why the latest job of some work needs no retry, as the end of a sentence about it.
fn resolution(state: &State, job: &Job) -> Option<&'static str> {
    let extra = job.extra();
    // A failure from before feature level 8 has no error, and a parent's work is left to its children.
    let was_unresolved =
        extra.last_error.is_some() && (extra.children.failed == 0 || job.workflow_run().is_some());
    Some(if !job.is_finished() {
        "has not finished"
    } else if state.unresolved_cause(job.id).is_some() {
        return None;
    } else if job.status == Status::Done {
        "has succeeded"
    } else if extra.retried_by.is_some() {
        "has a retry that is no longer in history"
    } else if extra.is_dismissed {
        "was dismissed"
    } else if !job.is_failed_work() {
        "did not fail"
    } else if was_unresolved && extra.parent.is_some() {
        "is part of the work of its parent"
    } else if was_unresolved && extra.cron.is_some() {
        "was settled by a later job of its schedule"
    } else {
        return None;
    })
}

fn resolved(asked: JobId, latest: &Job, how: &str) -> ApiError {
    let retried = if latest.id == asked {
        String::new()
    } else {
        format!("was already retried as job {}, which ", latest.id)
    };
    ApiError::Conflict(format!("job {asked} {retried}{how}; nothing was changed"))
}
