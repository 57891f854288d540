//! Atomic submission of many jobs in one request and one log entry.
//!
//! The per-job costs of a single submission are paid once per batch: the slot, the read barrier, the history
//! lookup, the call for random bytes and compiling patterns. The response has only ids.

use std::collections::HashMap;
use std::sync::Arc;

use stint_consensus::in_place;
use stint_core::limits::BATCH_MAX;
use stint_core::{Accepted, Command, JobId, NewJob, Refusal, Reply};
use uuid::Builder;

use super::idempotency::{check_repeated, key_conflict};
use super::jobs::{check_spec_size, submission_refusal, unexpected_reply};
use super::patterns::Patterns;
use super::{Api, ApiError, Caller, IdempotencyKey, Submission};
use crate::limits::SMALL_BATCH_MAX;

/// A batch of 1 to [`BATCH_MAX`] submissions.
#[derive(Debug, Clone)]
pub(crate) struct Batch {
    pub(super) jobs: Vec<Submission>,
    /// The idempotency key for jobs that have none of their own.
    key: Option<IdempotencyKey>,
}

impl Batch {
    /// Parses HTTP or gRPC submissions with `read`. Errors name the job's index.
    pub(crate) fn read<T>(
        jobs: Vec<T>,
        read: impl Fn(T) -> Result<Submission, ApiError>,
    ) -> Result<Self, ApiError> {
        Self::check_count(jobs.len())?;
        let mut all = Vec::with_capacity(jobs.len());
        for (index, job) in jobs.into_iter().enumerate() {
            all.push(read(job).map_err(|error| error.in_batch(index))?);
        }
        if let Some(index) = all.iter().position(|job| !job.wait.is_zero()) {
            let reason =
                "a job in a batch cannot have it; pass the returned ids to POST /jobs/wait";
            return Err(ApiError::invalid_value("wait", reason.to_owned()).in_batch(index));
        }
        Ok(Self { jobs: all, key: None })
    }

    pub(crate) fn check_count(jobs: usize) -> Result<(), ApiError> {
        if (1..=BATCH_MAX).contains(&jobs) {
            return Ok(());
        }
        Err(ApiError::field("jobs", format!("1 to {BATCH_MAX} jobs"), jobs.to_string()))
    }

    pub(crate) fn jobs(&self) -> &[Submission] {
        &self.jobs
    }

    pub(crate) fn jobs_mut(&mut self) -> &mut [Submission] {
        &mut self.jobs
    }

    pub(crate) fn with_key(self, key: Option<IdempotencyKey>) -> Self {
        Self { key, ..self }
    }

    /// Returns whether every job has an idempotency key, which makes a retry safe.
    pub(crate) fn is_repeatable(&self) -> bool {
        self.keyed().count() == self.jobs.len()
    }

    /// Returns the indexes of the jobs that have their own key or the batch's.
    fn keyed(&self) -> impl Iterator<Item = usize> {
        let all = self.jobs.iter().enumerate();
        all.filter(|(_, job)| self.key.is_some() || job.key.is_some()).map(|(index, _)| index)
    }
}

impl Api {
    /// Atomically submits the jobs that do not exist yet. Returns one result per job, in order.
    pub(crate) async fn submit_jobs(
        &self,
        caller: &Caller,
        batch: Batch,
    ) -> Result<Vec<Accepted>, ApiError> {
        let mut keyed: Vec<_> = batch.keyed().collect();
        let mut jobs = if batch.jobs.len() <= SMALL_BATCH_MAX {
            self.checked(caller, batch)?
        } else {
            let _slot = self.acquire_page_slot(caller).await?;
            in_place(|| self.checked(caller, batch))?
        };
        let mut all: Vec<_> =
            jobs.iter().map(|job| Accepted { id: job.id, is_new: true }).collect();
        if caller.retried_parent().is_some() {
            let found = Box::pin(self.match_earlier_children(caller, &mut jobs)).await?;
            for (accepted, job) in all.iter_mut().zip(found) {
                *accepted = job.map_or(*accepted, |job| Accepted { id: job.id, is_new: false });
            }
            keyed.retain(|index| all.get(*index).is_some_and(|job| job.is_new));
        }
        let jobs = Arc::new(jobs);
        for index in self.existing_indexes(caller, &jobs, keyed).await? {
            all.get_mut(index).expect("the index is within the batch").is_new = false;
        }
        let jobs = Arc::unwrap_or_clone(jobs).into_iter().enumerate().zip(&all);
        let (indexes, jobs): (Vec<usize>, Vec<NewJob>) =
            jobs.filter_map(|(job, accepted)| accepted.is_new.then_some(job)).unzip();
        // After an unknown outcome, finding this job proves that the whole batch was committed. Prefer one
        // without a unique key, because such a job may not be created.
        let witness = jobs.iter().find(|job| job.policy.unique_key.is_none()).or(jobs.first());
        let Some(witness) = witness.map(|job| job.id) else { return Ok(all) };
        let reply = self.propose(caller, Command::SubmitAll(jobs)).await;
        let reply = reply.map_err(|error| ApiError::from_submit_error(error, witness))?;
        let reply = reply.map_err(|refusal| refusal_error(refusal, &indexes))?;
        let Reply::SubmittedAll(responses) = reply else { return Err(unexpected_reply(&reply)) };
        for (proposed, response) in all.iter_mut().filter(|job| job.is_new).zip(responses) {
            *proposed = self.accepted_without_foreign(caller, proposed.id, response).await;
        }
        Ok(all)
    }

    /// Validates the jobs and assigns their ids. This must precede the history lookup; see `submit_once`.
    fn checked(&self, caller: &Caller, batch: Batch) -> Result<Vec<NewJob>, ApiError> {
        let generated = self.replica.with_state(stint_core::State::sequence);
        let user = &*caller.key_owner_for(batch.jobs.iter().map(|job| job.spec.action.as_str()));
        let mut fresh = self.generate_ids(batch.jobs.len() - batch.keyed().count())?;
        let batch_ids = batch.key.map(|key| key.jobs_of(user));
        let (mut patterns, mut first_with) = (Patterns::default(), HashMap::new());
        let mut all: Vec<NewJob> = Vec::with_capacity(batch.jobs.len());
        for (job, position) in batch.jobs.into_iter().zip(0_u16..) {
            let index = usize::from(position);
            check_spec_size("submission", &job.spec)
                .and_then(|()| caller.check_may_submit(&job.spec.action))
                .and_then(|()| self.check_no_imitation(caller, &job.spec, job.replace.is_some()))
                .and_then(|()| patterns.check(&self.replica, &job.spec))
                .map_err(|error| error.in_batch(index))?;
            let own = job
                .key
                .as_ref()
                .map(|key| key.job_of(&caller.key_owner_for([job.spec.action.as_str()])));
            let id = own.or_else(|| Some(batch_ids.as_ref()?(position))).or_else(|| fresh.next());
            let job =
                job.into_job(caller, id.expect("each job without a key has an id"), generated);
            let first = own.and_then(|id| all.get(*first_with.entry(id).or_insert(index)));
            if first.is_some_and(|first| *first != job) {
                let reason =
                    "an earlier job in the batch has the same idempotency key but different fields";
                return Err(ApiError::Conflict(reason.to_owned()).in_batch(index));
            }
            all.push(job);
        }
        Ok(all)
    }

    /// Generates ascending version 7 UUIDs, because lists order jobs with the same time by id.
    fn generate_ids(&self, count: usize) -> Result<std::vec::IntoIter<JobId>, ApiError> {
        let mut random = vec![[0_u8; 10]; count];
        getrandom::fill(random.as_flattened_mut())?;
        let now = self.replica.now().as_ms();
        let id = |random| Builder::from_unix_timestamp_millis(now, random).into_uuid().into_bytes();
        let mut ids: Vec<_> = random.iter().map(id).map(JobId::from_bytes).collect();
        ids.sort_unstable();
        Ok(ids.into_iter())
    }

    /// Returns those of the given indexes whose job already exists, in the state or in history.
    async fn existing_indexes(
        &self,
        caller: &Caller,
        jobs: &Arc<Vec<NewJob>>,
        indexes: Vec<usize>,
    ) -> Result<Vec<usize>, ApiError> {
        if indexes.is_empty() {
            return Ok(indexes);
        }
        self.barrier().await?;
        let _slot = self.acquire_page_slot(caller).await?;
        let ids = indexes.into_iter().filter_map(|at| Some((at, jobs.get(at)?.id))).collect();
        let jobs = Arc::clone(jobs);
        let found = self.replica.map_jobs(ids, move |index, job| {
            let new = jobs.get(index).expect("the index is within the batch");
            check_repeated(job, new).map(|()| index).map_err(|error| error.in_batch(index))
        });
        found.await.map_err(ApiError::from_read_error)?.into_iter().collect()
    }
}

/// Converts a refusal, mapping its index among the proposed jobs back to the index in the client's batch.
fn refusal_error(refusal: Refusal, indexes: &[usize]) -> ApiError {
    let Refusal::InBatch { index, refusal } = refusal else { return submission_refusal(refusal) };
    let error = if let Refusal::IdTaken(id) = *refusal {
        key_conflict(id)
    } else {
        submission_refusal(*refusal)
    };
    error.in_batch(indexes.get(index).copied().unwrap_or(index))
}
