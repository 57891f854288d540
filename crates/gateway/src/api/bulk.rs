//! Bulk cancel, delete and retry, in steps of one log entry each. Also the retry of a single job.
//!
//! Any replica can run the next step. The cursor holds the operation's id, the last job that existed at the
//! start, and the position reached, so resuming from it never repeats an effect. The id of a retry is derived
//! from the operation's id and the original job's.

use std::sync::Arc;

use stint_consensus::{List, PageStart};
use stint_core::{
    BackfillChange, Bulk, Command, Feature, Filter, Job, JobId, JobSpec, NewJob, Policy, Reply,
    Resume, Start, Status, limits::BULK_MAX,
};
use stint_proto::v0;
use tokio::time::Instant;
use uuid::Uuid;

use super::jobs::{bytes_of_parameters, unexpected_reply};
use super::selection::{self, format_cursor, parse_cursor};
use super::{Api, ApiError, Caller, IdempotencyKey, JobView};
use crate::limits;
use crate::parse::quoted;

/// The operation to apply to each job.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum BulkOperation {
    Cancel,
    Delete,
    Retry,
}

impl BulkOperation {
    fn from_name(name: &str) -> Result<Self, ApiError> {
        match name {
            "cancel" => Ok(Self::Cancel),
            "delete" => Ok(Self::Delete),
            "retry" => Ok(Self::Retry),
            _ => Err(ApiError::field("operation", "cancel, delete or retry", quoted(name))),
        }
    }

    /// Returns whether the operation would change the job.
    fn applies_to(self, job: &Job) -> bool {
        match self {
            Self::Cancel => !job.is_finished() && !job.extra().cancel_requested,
            Self::Delete => !job.extra().delete_requested,
            Self::Retry => {
                job.is_finished() && job.status != Status::Deleted && job.step().is_none()
            }
        }
    }
}

/// The state of a bulk operation between calls.
struct Cursor {
    /// Identifies the operation, so that a repeated step creates the same retries.
    id: Uuid,
    /// The sequence number of the last job that existed when the operation began.
    up_to: u64,
    from: PageStart,
}

impl Cursor {
    fn parse(text: &str) -> Result<Option<Self>, ApiError> {
        if text.is_empty() {
            return Ok(None);
        }
        let parts = text.splitn(3, '.').collect::<Vec<_>>();
        let invalid =
            || ApiError::field("next", "the `next` value of an earlier response", quoted(text));
        let [id, up_to, after] = parts.as_slice() else { return Err(invalid()) };
        Ok(Some(Self {
            id: id.parse().map_err(|_| invalid())?,
            up_to: up_to.parse().map_err(|_| invalid())?,
            from: parse_cursor("next", after)?,
        }))
    }

    fn text(&self) -> String {
        format!("{}.{}.{}", self.id.simple(), self.up_to, format_cursor(self.from))
    }
}

impl Api {
    /// Applies the operation to all matching jobs, or as many as fit into [`limits::BULK_TIME`].
    pub(crate) async fn bulk_jobs(
        &self,
        caller: &Caller,
        request: v0::BulkJobsRequest,
    ) -> Result<v0::BulkJobsResponse, ApiError> {
        let started = Instant::now();
        let key = IdempotencyKey::from_field(&request.idempotency_key)?;
        let operation = BulkOperation::from_name(&request.operation)?;
        let mut filter = request.filter.unwrap_or_default();
        self.resolve_worker(caller, &mut filter.worker)?;
        if selection::is_empty(&filter) && !request.all {
            let message = "an empty filter selects all jobs; add a filter, or set \"all\" to true";
            return Err(ApiError::InvalidParameters(message.to_owned()));
        }
        let mut cursor = match Cursor::parse(&request.next)? {
            Some(cursor) => cursor,
            None => self.begin_bulk(caller, key).await?,
        };
        let mut view = v0::BulkJobsResponse {
            operation: request.operation,
            dry_run: request.dry_run,
            ..Default::default()
        };
        let Some(filter) = selection::read(filter)? else { return Ok(view) };
        let filter = self.within_view(caller, filter).await?;
        let filter = Filter { created_up_to: Some(cursor.up_to), ..filter };
        loop {
            let mut step = view.clone();
            let rest = match self.bulk_page(caller, operation, &cursor, &filter, &mut step).await {
                Ok(rest) => rest,
                // Earlier pages are committed and this one is safe to repeat, so report the progress so far.
                Err(_) if view.matched > 0 => {
                    view.next = cursor.text();
                    return Ok(view);
                }
                Err(error) if step.changed > 0 => return Err(error.after_change()),
                Err(error) => return Err(error),
            };
            view = step;
            let Some(rest) = rest else { return Ok(view) };
            cursor.from = rest;
            if started.elapsed() >= limits::BULK_TIME {
                view.next = cursor.text();
                return Ok(view);
            }
        }
    }

    /// Lets a backfill run the ticks of these jobs again once they are deleted. Until then it finds them in history.
    pub(super) async fn forget_periods(
        &self,
        caller: &Caller,
        jobs: &[Arc<Job>],
    ) -> Result<(), ApiError> {
        let finished = jobs.iter().filter(|job| job.is_finished());
        let all: Vec<_> = self
            .replica
            .with_state(|state| finished.filter_map(|job| state.period_of(job)).collect());
        if all.is_empty() {
            return Ok(());
        }
        self.execute(caller, Command::Backfill(Box::new(BackfillChange::Forget(all)))).await
    }

    async fn begin_bulk(
        &self,
        caller: &Caller,
        key: Option<IdempotencyKey>,
    ) -> Result<Cursor, ApiError> {
        self.barrier().await?;
        let up_to = self.replica.with_state(stint_core::State::last_job);
        let key_hash =
            |key: IdempotencyKey| Uuid::from_bytes(key.job_of(&caller.key_owner()).to_bytes());
        let id = key.map_or_else(Uuid::now_v7, key_hash);
        Ok(Cursor { id, up_to, from: PageStart::default() })
    }

    /// Processes the page at the cursor and counts it in `view`. Returns the start of the next page, if any.
    async fn bulk_page(
        &self,
        caller: &Caller,
        operation: BulkOperation,
        cursor: &Cursor,
        filter: &Filter,
        view: &mut v0::BulkJobsResponse,
    ) -> Result<Option<PageStart>, ApiError> {
        let list =
            List { filter: filter.clone(), from: cursor.from, limit: BULK_MAX, ..List::default() };
        let (mut jobs, rest) = {
            let _slot = self.acquire_page_slot(caller).await?;
            self.replica.list_jobs(&list).await.map_err(ApiError::from_read_error)?
        };
        jobs.retain(|job| operation.applies_to(job));
        record(view, &jobs);
        if !view.dry_run {
            self.bulk_step(caller, operation, cursor, &jobs, view).await?;
        }
        Ok(rest)
    }

    /// Proposes the changes for one page of jobs, split over several entries if it is large.
    async fn bulk_step(
        &self,
        caller: &Caller,
        operation: BulkOperation,
        cursor: &Cursor,
        jobs: &[Arc<Job>],
        view: &mut v0::BulkJobsResponse,
    ) -> Result<(), ApiError> {
        let generated = self.replica.with_state(stint_core::State::sequence);
        let mut rest = jobs;
        while !rest.is_empty() {
            let (now, later) = rest.split_at(fit_in_one_entry(rest));
            rest = later;
            let ids = || now.iter().map(|job| job.id).collect();
            let bulk = match operation {
                BulkOperation::Cancel => Bulk::Cancel(ids()),
                BulkOperation::Delete => {
                    self.forget_periods(caller, now).await?;
                    Bulk::Delete(ids())
                }
                BulkOperation::Retry => {
                    let id = |job: &Job| {
                        // For a finished job, `last_updated` is its end time and does not change.
                        job.id.derive(job.last_updated, &format!("bulk {}", cursor.id.simple()))
                    };
                    let now = now.iter().map(|job| self.new_retry(job, id(job), generated));
                    Bulk::Retry(now.collect())
                }
            };
            let reply = self.propose(caller, Command::Bulk(Box::new(bulk))).await??;
            let Reply::Bulk(responses) = reply else { return Err(unexpected_reply(&reply)) };
            for response in responses {
                match response {
                    Ok(_) => view.changed += 1,
                    Err(refusal) => {
                        tracing::debug!(%refusal, "bulk operation skipped a job");
                        view.refused += 1;
                    }
                }
            }
        }
        Ok(())
    }

    /// Runs a finished job again as a new job.
    pub(crate) async fn retry_job(
        &self,
        caller: &Caller,
        original: JobId,
        key: Option<IdempotencyKey>,
    ) -> Result<JobView, ApiError> {
        let generated = self.replica.with_state(stint_core::State::sequence);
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
        if let Some(link) = job.step() {
            return Err(ApiError::Conflict(format!(
                "job {original} is the step \"{}\" of a workflow and cannot be retried alone; resume its run {}",
                link.name, link.root
            )));
        }
        self.submit_again(caller, &job, key, generated, None).await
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
        let id = key.map_or_else(
            || JobId::from_bytes(Uuid::now_v7().into_bytes()),
            |key| key.job_of(&caller.key_owner()),
        );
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
        let level = self.replica.with_state(stint_core::State::level);
        let keep_attempts = level.supports(Feature::RetrySettings) && job.status != Status::Done;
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
            origin: (level.supports(Feature::ScheduledTimes)).then(|| Box::new(job.origin())),
            parent: None,
            start: job.only_step().map(|step| Box::new(Start::Only(step.to_owned()))),
            extra: None,
        }
    }
}

/// Counts matching jobs, and lists the first few.
fn record(view: &mut v0::BulkJobsResponse, jobs: &[Arc<Job>]) {
    view.matched += u64::try_from(jobs.len()).unwrap_or(u64::MAX);
    let space = limits::BULK_IDS_SHOWN.saturating_sub(view.ids.len());
    view.ids.extend(jobs.iter().take(space).map(|job| job.id.to_string()));
}

/// Returns how many of the jobs fit into one log entry, at least one.
fn fit_in_one_entry(jobs: &[Arc<Job>]) -> usize {
    let mut bytes = 0;
    let fitting = jobs.iter().take_while(|job| {
        bytes += bytes_of_parameters(job.spec.parameters.as_ref()) + limits::BULK_JOB_BYTES;
        bytes <= limits::BULK_BYTES_MAX
    });
    fitting.count().max(1)
}
