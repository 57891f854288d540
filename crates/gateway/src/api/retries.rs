//! Retries and dismisses single jobs, and builds the submission of a retry.

use std::sync::Arc;

use stint_core::{
    After, Bulk, Command, Job, JobId, JobSpec, NewJob, NewJobExtra, Refusal, Reply, Resume, Start,
    State, Status,
};
use uuid::Uuid;

use super::jobs::unexpected_reply;
use super::{Api, ApiError, Caller, Correction, IdempotencyKey, JobView};

impl Api {
    /// Runs finished work from the beginning, as a copy of its latest try. Also returns the retry that `original` already had.
    pub(crate) async fn run_again(
        &self,
        caller: &Caller,
        original: JobId,
        key: Option<IdempotencyKey>,
        correction: &Correction,
    ) -> Result<(JobView, Option<JobId>), ApiError> {
        let generated = self.replica.with_state(State::sequence);
        let id = new_id(caller, key.as_ref());
        let asked = self.existing(original).await?;
        if asked.status == Status::Deleted {
            return Err(ApiError::NoSuchJob(original.to_string()));
        }
        let job = self.try_to_continue(caller, &asked, Some(id)).await?;
        correction.check_version(&job)?;
        if !job.is_finished() {
            let status = job.status;
            return Err(ApiError::Conflict(format!(
                "job {original}: only finished work can be repeated, but its status is {status}"
            )));
        }
        check_not_a_step(&job)?;
        let job = self.with_first_defaults(job).await?;
        let mut new = self.repetition(&job, id, generated);
        self.correct_retry(caller, &mut new, correction)?;
        let view = self.submit_new(caller, new, key.is_some()).await?;
        self.return_dependants(&job).await;
        let earlier = asked.extra().retried_by.filter(|earlier| *earlier != view.job.id);
        Ok((view, earlier))
    }

    /// Retries the latest job of some work, if that work is undone or, with `needs_failure`, unresolved. Of simultaneous
    /// calls, one succeeds. A job that is waiting moves instead.
    pub(crate) async fn retry_work(
        &self,
        caller: &Caller,
        asked: JobId,
        key: Option<IdempotencyKey>,
        needs_failure: bool,
        correction: &Correction,
    ) -> Result<JobView, ApiError> {
        let generated = self.replica.with_state(State::sequence);
        let id = new_id(caller, key.as_ref());
        let keyed = key.is_some().then_some(id);
        let job = self.latest_of_work(caller, asked, keyed).await?;
        if self.was_updated_by(&job, keyed) {
            return Ok(self.view(caller, job));
        }
        if job.id == id && id != asked {
            return self.repeated_retry(caller, job).await;
        }
        correction.check_version(&job)?;
        if let Some(view) = self.change_waiting(caller, &job, correction, keyed).await? {
            return Ok(view);
        }
        if correction.is_update {
            let how = if job.is_finished() { "has finished" } else { "is not waiting" };
            return Err(resolved(asked, &job, how, ""));
        }
        check_not_a_step(&job)?;
        if correction.has_parameters() && is_resumed_by_retry(&job) {
            return Err(ApiError::Conflict(format!(
                "job {} is a run of a workflow: resume it with the parameters, or add --again",
                job.id
            )));
        }
        let how = if needs_failure {
            self.replica.with_state(|state| resolution(state, &job))
        } else {
            completion(&job)
        };
        let is_taken = self.replica.with_state(|state| state.is_period_taken(&job));
        let how = how.or(is_taken.then_some("has left its period to a later job of its schedule"));
        let is_outdated = self.replica.with_state(|state| is_outdated(state, &job));
        let how =
            how.or(is_outdated.then_some("has an older value than a later job of its unique key"));
        let is_repeated = how.is_none() && self.is_repeated_by_parent(caller, &job).await?;
        if let Some(how) = how.or(is_repeated.then_some("is left to the retry of its parent")) {
            // The state is newer than the record, so the reason may be that a copy of this call has just taken effect.
            if let Some(retry) = self.stored(Some(id)).await?.filter(|it| it.id != asked)
                && retry.retry_from == job.id
            {
                return self.repeated_retry(caller, retry).await;
            }
            let advice = if job.is_finished() {
                ". To repeat it anyway, add --again (again in the API)"
            } else {
                ""
            };
            return Err(resolved(asked, &job, how, advice));
        }
        let job = self.with_first_defaults(job).await?;
        // A dismissal excludes the only retry of a job, but one that names the job overrides it.
        let mut new = if job.extra().is_dismissed {
            self.new_retry(&job, id, generated)
        } else {
            self.only_retry(&job, id, generated)
        };
        self.correct_retry(caller, &mut new, correction)?;
        let new = self.continued(caller, &job, new).await?.map_err(|reason| {
            ApiError::Conflict(format!(
                "job {}: {reason}; --again starts it from the beginning",
                job.id
            ))
        })?;
        let view = self.submit_new(caller, new, key.is_some()).await?;
        self.return_dependants(&job).await;
        Ok(view)
    }

    /// Answers a copy of the call that has created `retry`. Its client may abandon that call before the dependants return.
    async fn repeated_retry(&self, caller: &Caller, retry: Arc<Job>) -> Result<JobView, ApiError> {
        if let Some(retried) = self.stored(Some(retry.retry_from)).await? {
            self.return_dependants(&retried).await;
        }
        Ok(self.view(caller, retry))
    }

    /// Brings back the first dependants of a job that was just retried, so that the caller can wait for them at once.
    pub(super) async fn return_dependants(&self, retried: &Job) {
        if let Err(error) = Box::pin(self.replica.return_dependants(retried)).await {
            tracing::debug!(%error, job = %retried.id, "leaving dependent jobs to the leader");
        }
    }

    /// Checks whether the work of a child is left to a retry of its parent. It is not if that has ended and left it unresolved.
    pub(super) async fn is_repeated_by_parent(
        &self,
        caller: &Caller,
        job: &Job,
    ) -> Result<bool, ApiError> {
        let Some(parent) = self.stored(job.extra().parent).await? else { return Ok(false) };
        if parent.extra().retried_by.is_none() {
            return Ok(false);
        }
        let is_unresolved =
            self.replica.with_state(|state| state.unresolved_cause(job.id).is_some());
        Ok(!is_unresolved || !self.follow_retries(caller, parent, |_| false).await?.is_finished())
    }

    /// Makes a retry wait for the predecessors that its job never saw succeed, or resume its run. Returns the reason if
    /// neither is possible.
    pub(super) async fn continued(
        &self,
        caller: &Caller,
        job: &Job,
        retry: NewJob,
    ) -> Result<Result<NewJob, String>, ApiError> {
        let after = self.replica.predecessors(job).await.map_err(ApiError::from_read_error)?;
        if let Some(failed) = after.iter().flat_map(After::failures).next() {
            return Ok(Err(format!("it runs after job {failed}, which has not succeeded")));
        }
        match after.filter(|after| after.unfinished().next().is_some()) {
            Some(after) => Ok(Ok(NewJob { start: Some(Box::new(Start::After(after))), ..retry })),
            None => self.resumed(caller, job, retry).await,
        }
    }

    /// Returns a job with the marks of its first try. A retry by release 0.4.0 does not say which options were defaults.
    pub(super) async fn with_first_defaults(
        &self,
        mut job: Arc<Job>,
    ) -> Result<Arc<Job>, ApiError> {
        if let Some(first) = self.stored(Some(job.first()).filter(|id| *id != job.id)).await? {
            Arc::make_mut(&mut job).defaulted = job.defaulted.with(first.defaulted);
        }
        Ok(job)
    }

    /// Turns the retry of a workflow's run into a resume, or returns why that is impossible. Other retries stay as they are.
    pub(super) async fn resumed(
        &self,
        caller: &Caller,
        job: &Job,
        retry: NewJob,
    ) -> Result<Result<NewJob, String>, ApiError> {
        if !is_resumed_by_retry(job) {
            return Ok(Ok(retry));
        }
        let found = self.plain_resumption(caller, job).await?;
        Ok(found.map(|(spec, resume)| NewJob {
            spec,
            start: Some(Box::new(Start::Resume(resume))),
            ..retry
        }))
    }

    /// Gives up on the latest job of some work. Idempotent.
    pub(crate) async fn dismiss_job(&self, caller: &Caller, asked: JobId) -> Result<(), ApiError> {
        let job = self.latest_of_work(caller, asked, None).await?;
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
            return Err(resolved(asked, &job, how, ""));
        }
        match self.dismiss(caller, job.id).await? {
            Err(Refusal::AlreadyHandled(id)) if self.existing(id).await?.extra().is_dismissed => {
                Ok(())
            }
            outcome => Ok(outcome?),
        }
    }

    pub(super) async fn dismiss(
        &self,
        caller: &Caller,
        id: JobId,
    ) -> Result<Result<(), Refusal>, ApiError> {
        let reply =
            self.propose(caller, Command::Bulk(Box::new(Bulk::Dismiss(vec![id])))).await??;
        let Reply::Bulk(answers) = reply else { return Err(unexpected_reply(&reply)) };
        Ok(answers.into_iter().try_for_each(|answer| answer.map(drop)))
    }

    /// Returns the latest try of work that was not deleted, or the try that the key with the id `until` has created or changed.
    async fn latest_of_work(
        &self,
        caller: &Caller,
        id: JobId,
        until: Option<JobId>,
    ) -> Result<Arc<Job>, ApiError> {
        let asked = self.existing(id).await?;
        let is_deleted = asked.status == Status::Deleted;
        let is_last = |job: &Job| Some(job.id) == until || self.was_updated_by(job, until);
        let job = self.follow_retries(caller, asked, is_last).await?;
        if is_deleted && job.status == Status::Deleted {
            return Err(ApiError::NoSuchJob(id.to_string()));
        }
        Ok(job)
    }

    pub(super) fn was_updated_by(&self, job: &Job, key: Option<JobId>) -> bool {
        key.is_some_and(|key| self.replica.with_state(|state| state.was_updated_by(job.id, key)))
    }

    /// Returns the try that a repetition or resume continues: the latest, so that no try is cut off from the others.
    /// `new` is the id of the new job, which a copy of the call may have created.
    pub(super) async fn try_to_continue(
        &self,
        caller: &Caller,
        asked: &Arc<Job>,
        new: Option<JobId>,
    ) -> Result<Arc<Job>, ApiError> {
        let is_continued = |job: &Job| job.extra().retried_by == new;
        let latest = self.follow_retries(caller, Arc::clone(asked), is_continued).await?;
        // A tombstone has no parameters.
        Ok(if latest.status == Status::Deleted { Arc::clone(asked) } else { latest })
    }

    /// Returns a job that this replica knows, unless it was deleted.
    pub(super) async fn stored(&self, id: Option<JobId>) -> Result<Option<Arc<Job>>, ApiError> {
        let Some(id) = id else { return Ok(None) };
        let job = self.replica.applied_job(id).await.map_err(ApiError::from_read_error)?;
        Ok(job.filter(|job| job.status != Status::Deleted))
    }

    /// Builds the submission for `again`. That of a parent begins a new chain, so that it finds no earlier children.
    pub(super) fn repetition(&self, job: &Job, id: JobId, generated: u64) -> NewJob {
        let mut new = self.new_retry(job, id, generated);
        new.retry_chain.take_if(|_| job.extra().attempts.iter().any(|run| run.traits.has_children));
        new
    }

    /// Builds a retry that takes effect only if it is the job's first. `generated` is a state sequence number from before the
    /// job was read.
    pub(super) fn only_retry(&self, job: &Job, id: JobId, generated: u64) -> NewJob {
        let extra = NewJobExtra { is_only_retry: true, ..NewJobExtra::default() };
        NewJob { extra: Some(Box::new(extra)), ..self.new_retry(job, id, generated) }
    }

    /// Resumes a finished run. `generated` is a state sequence number from before the job was read.
    pub(super) async fn submit_resume(
        &self,
        caller: &Caller,
        job: &Job,
        key: Option<IdempotencyKey>,
        generated: u64,
        (spec, resume): (JobSpec, Resume),
    ) -> Result<JobView, ApiError> {
        let has_key = key.is_some();
        let id = new_id(caller, key.as_ref());
        let start = Some(Box::new(Start::Resume(resume)));
        let new = NewJob { spec, start, ..self.new_retry(job, id, generated) };
        let view = self.submit_new(caller, new, has_key).await?;
        self.return_dependants(job).await;
        Ok(view)
    }

    /// Builds the submission that reruns a job with its full number of retries.
    pub(super) fn new_retry(&self, job: &Job, id: JobId, generated: u64) -> NewJob {
        let now = self.replica.now();
        self.replica.with_state(|state| state.retry_of(job, id, generated, now))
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

/// Checks whether a newer value has replaced a debounced job, or has settled its failure.
pub(super) fn is_outdated(state: &State, job: &Job) -> bool {
    state.unresolved_cause(job.id).is_none()
        && job.debounce().is_some_and(|it| it.replaced_by.is_some() || job.is_failed_work())
}

/// Checks whether a retry of the job keeps the steps that have succeeded.
pub(super) fn is_resumed_by_retry(job: &Job) -> bool {
    job.workflow_run().is_some() && job.only_step().is_none()
}

/// Like [`resolution`], for the reasons why a retry would repeat work.
fn completion(job: &Job) -> Option<&'static str> {
    if !job.is_finished() {
        Some("has not finished")
    } else if job.status == Status::Done {
        Some("has succeeded")
    } else if job.status == Status::Deleted {
        Some("was deleted")
    } else {
        job.extra().retried_by.map(|_| "has a retry that is no longer in history")
    }
}

/// Returns the reason why the latest job of some work needs no retry, as the end of a sentence about it.
fn resolution(state: &State, job: &Job) -> Option<&'static str> {
    let extra = job.extra();
    // A failure that an early release recorded has no error, and a parent's work is left to its children.
    let was_unresolved =
        extra.last_error.is_some() && (extra.children.failed == 0 || job.workflow_run().is_some());
    Some(if state.unresolved_cause(job.id).is_some() {
        return None;
    } else if let Some(how) = completion(job) {
        how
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

fn resolved(asked: JobId, latest: &Job, how: &str, advice: &str) -> ApiError {
    let retried = if latest.id == asked {
        String::new()
    } else {
        format!("was already retried as job {}, which ", latest.id)
    };
    ApiError::Conflict(format!("job {asked} {retried}{how}; nothing was changed{advice}"))
}
