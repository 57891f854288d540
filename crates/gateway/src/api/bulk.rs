//! Bulk cancel, delete, retry and dismiss, in steps of one log entry each.
//!
//! Any replica can run the next step. The cursor holds the operation's id, the last job that existed at the
//! start, and the position reached, so resuming from it never repeats an effect. The id of a retry is derived
//! from the operation's id and the original job's.
//!
//! A retry skips every job that has one, and the state refuses the second of two simultaneous ones. Each piece of work
//! therefore runs once, however many of its attempts match and however many people ask. It goes from the oldest job
//! to the newest, so that the newest update stays.

use std::sync::Arc;

use futures_util::future::join_all;
use stint_consensus::{List, PageStart};
use stint_core::{
    BackfillChange, Bulk, Command, Filter, Job, JobId, Order, Refusal, Reply, State, Status,
    limits::BULK_MAX,
};
use stint_proto::v0;
use tokio::time::Instant;
use uuid::Uuid;

use super::jobs::{bytes_of_parameters, unexpected_reply};
use super::selection::{self, CursorScope, format_cursor, parse_cursor};
use super::{Api, ApiError, Caller, IdempotencyKey, retries};
use crate::limits;
use crate::parse::quoted;

mod counted;

use counted::Counted;

/// The operation to apply to each job.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum BulkOperation {
    Cancel,
    Delete,
    Retry,
    /// A retry that also repeats work that is done.
    Repeat,
    Dismiss,
}

impl BulkOperation {
    fn from_name(name: &str, is_again: bool) -> Result<Self, ApiError> {
        match name {
            "retry" if is_again => Ok(Self::Repeat),
            _ if is_again => {
                Err(ApiError::field("operation", "retry, because `again` is set", quoted(name)))
            }
            "cancel" => Ok(Self::Cancel),
            "delete" => Ok(Self::Delete),
            "retry" => Ok(Self::Retry),
            "dismiss" => Ok(Self::Dismiss),
            _ => {
                Err(ApiError::field("operation", "cancel, delete, retry or dismiss", quoted(name)))
            }
        }
    }

    const fn runs_jobs(self) -> bool {
        matches!(self, Self::Retry | Self::Repeat)
    }

    /// Returns the reason why the operation does not apply to a job, if there is one.
    fn obstacle(self, state: &State, job: &Job) -> Option<&'static str> {
        let extra = job.extra();
        Some(match self {
            _ if job.status == Status::Deleted => "already deleted",
            Self::Cancel if job.is_finished() => "already finished",
            Self::Cancel if extra.cancel_requested => "already being canceled",
            Self::Delete if extra.delete_requested => "already being deleted",
            Self::Cancel | Self::Delete => return None,
            _ if !job.is_finished() => "not finished",
            _ if job.step().is_some() => "a step, which is part of its workflow run",
            _ if extra.is_dismissed => "dismissed",
            Self::Repeat => return None,
            _ if extra.retried_by.is_some() => "already retried",
            Self::Retry if job.status == Status::Done => "succeeded; --again repeats it",
            Self::Retry if state.is_period_taken(job) => {
                "another job of its schedule has its period"
            }
            Self::Retry if retries::is_outdated(state, job) => "its unique key has a newer value",
            Self::Dismiss if !retries::is_undone(state, job) => "did not fail",
            Self::Retry | Self::Dismiss => return None,
        })
    }
}

/// The state of a bulk operation between calls.
struct Cursor {
    /// Identifies the operation, so that a repeated step creates the same retries.
    id: Uuid,
    /// The sequence number of the last job that existed when the operation began.
    up_to: u64,
    from: PageStart,
    /// The dry run that the request names. It is not part of the cursor's text.
    counted: Option<Counted>,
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
            counted: None,
        }))
    }

    /// Returns the id of this operation's retry of a job, whose `last_updated` is its end time and does not change.
    fn retry_id(&self, job: &Job) -> JobId {
        job.id.derive(job.last_updated, &format!("bulk {}", self.id.simple()))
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
        let operation = BulkOperation::from_name(&request.operation, request.again)?;
        let mut filter = request.filter.unwrap_or_default();
        self.resolve_worker(caller, &mut filter.worker)?;
        if selection::is_empty(&filter) && !request.all {
            let message = "an empty filter selects all jobs; add a filter, or set \"all\" to true";
            return Err(ApiError::InvalidParameters(message.to_owned()));
        }
        let (scope, of_count) =
            (CursorScope::new(&filter, ()), CursorScope::new(&filter, operation));
        let counted = Counted::parse(of_count.unbind("selection", &request.selection)?)?;
        let mut cursor = match Cursor::parse(scope.unbind("next", &request.next)?)? {
            Some(cursor) => cursor,
            None => self.begin_bulk(caller, key).await?,
        };
        let mut view = v0::BulkJobsResponse {
            operation: request.operation,
            dry_run: request.dry_run,
            ..Default::default()
        };
        let Some(read) = selection::read(filter.clone())? else { return Ok(view) };
        let read = self.within_view(caller, read).await?;
        let filter = self.within_selection(caller, read, &filter).await?;
        let mut filter = Filter { created_up_to: Some(cursor.up_to), ..filter };
        if let Some(counted) = counted {
            (cursor.counted, filter.created_up_to) = (Some(counted), Some(counted.up_to));
            counted.restrict(&mut filter);
        }
        if view.dry_run && request.next.is_empty() {
            let now = || self.replica.with_state(|state| Counted::new(state, &filter));
            view.selection = of_count.bind(&counted.unwrap_or_else(now).text());
        }
        loop {
            let mut step = view.clone();
            let rest = match self.bulk_page(caller, operation, &cursor, &filter, &mut step).await {
                Ok(rest) => rest,
                // Earlier pages are committed and this one is safe to repeat, so report the progress so far.
                Err(_) if view.matched > 0 => {
                    view.next = scope.bind(&cursor.text());
                    return Ok(view);
                }
                Err(error) if step.changed > 0 => return Err(error.after_change()),
                Err(error) => return Err(error),
            };
            view = step;
            let Some(rest) = rest else { return Ok(view) };
            cursor.from = rest;
            if started.elapsed() >= limits::BULK_TIME {
                view.next = scope.bind(&cursor.text());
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
        let up_to = self.replica.with_state(State::last_job);
        let key_hash =
            |key: IdempotencyKey| Uuid::from_bytes(key.job_of(&caller.key_owner()).to_bytes());
        let id = key.map_or_else(Uuid::now_v7, key_hash);
        Ok(Cursor { id, up_to, from: PageStart::default(), counted: None })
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
        let order = if operation.runs_jobs() { Order::OldestFirst } else { Order::NewestFirst };
        let list = List { filter: filter.clone(), order, from: cursor.from, limit: BULK_MAX };
        // The state knows of every retry from this point on, and the list of every earlier one.
        let generated = self.replica.with_state(State::sequence);
        let (listed, rest) = {
            let _slot = self.acquire_page_slot(caller).await?;
            self.replica.list_jobs(&list).await.map_err(ApiError::from_read_error)?
        };
        let jobs = self.select_for_bulk(caller, operation, cursor, filter, listed, view).await?;
        record(view, &jobs);
        if view.dry_run {
            return Ok(rest);
        }
        let retry = |job: &Arc<Job>| {
            let build = if operation == BulkOperation::Repeat {
                Self::repetition
            } else {
                Self::only_retry
            };
            build(self, job, cursor.retry_id(job), generated)
        };
        // A resume has an entry to itself, because it carries the results of its steps. So does a job with predecessors.
        let is_resumed = |job: &Arc<Job>| {
            operation == BulkOperation::Retry
                && (retries::is_resumed_by_retry(job) || job.awaited().is_some())
        };
        let mut left = jobs.as_slice();
        while let Some((first, others)) = left.split_first() {
            if is_resumed(first) {
                left = others;
                match self.continued(caller, first, retry(first)).await? {
                    Ok(new) => self.propose_bulk(caller, Bulk::Retry(vec![new]), view).await?,
                    Err(reason) => leave_undone(view, &reason),
                }
                self.return_dependants(first).await;
                continue;
            }
            let count =
                fit_in_one_entry(left).min(left.iter().position(is_resumed).unwrap_or(usize::MAX));
            let now;
            (now, left) = left.split_at(count);
            let ids = || now.iter().map(|job| job.id).collect();
            let bulk = match operation {
                BulkOperation::Cancel => Bulk::Cancel(ids()),
                BulkOperation::Dismiss => Bulk::Dismiss(ids()),
                BulkOperation::Retry | BulkOperation::Repeat => {
                    Bulk::Retry(now.iter().map(retry).collect())
                }
                BulkOperation::Delete => {
                    self.forget_periods(caller, now).await?;
                    Bulk::Delete(ids())
                }
            };
            self.propose_bulk(caller, bulk, view).await?;
            if operation.runs_jobs() {
                join_all(now.iter().map(|job| self.return_dependants(job))).await;
            }
        }
        Ok(rest)
    }

    /// Returns the listed jobs that the operation applies to, in the order for it, and counts the others in `view`.
    async fn select_for_bulk(
        &self,
        caller: &Caller,
        operation: BulkOperation,
        cursor: &Cursor,
        filter: &Filter,
        listed: Vec<Arc<Job>>,
        view: &mut v0::BulkJobsResponse,
    ) -> Result<Vec<Arc<Job>>, ApiError> {
        let is_selected = |job: &Job| {
            self.replica.with_state(|state| {
                state.lists(filter, job)
                    && filter.admits_finished(state, job.id)
                    && operation.obstacle(state, job).is_none()
            })
        };
        let mut jobs = Vec::new();
        for job in listed {
            let obstacle = self.replica.with_state(|state| operation.obstacle(state, &job));
            let needs_finished =
                !matches!(operation, BulkOperation::Cancel | BulkOperation::Delete);
            let is_new = cursor.counted.is_some_and(|it| it.may_lack(&job, filter, needs_finished));
            let obstacle = obstacle.or(is_new.then_some("changed after the count"));
            if !operation.runs_jobs() {
                match obstacle {
                    Some(reason) => skip(view, reason),
                    None => jobs.push((None, job)),
                }
            } else if job.extra().retried_by == Some(cursor.retry_id(&job)) {
                // This call repeats one whose response was lost.
                record(view, &[job]);
                view.changed += u64::from(!view.dry_run);
            } else if let Some(reason) = obstacle {
                skip(view, reason);
                let run = self
                    .stored(job.step().filter(|_| job.is_failed_work()).map(|it| it.root))
                    .await?;
                view.undone += u64::from(run.is_some_and(|run| {
                    run.is_failed_work() && !run.extra().is_dismissed && !is_selected(&run)
                }));
            } else if self.stored(job.extra().retried_by).await?.is_some_and(|it| is_selected(&it))
            {
                skip(view, "already retried");
            } else if operation == BulkOperation::Retry
                && self.is_repeated_by_parent(caller, &job).await?
                || self.stored(job.extra().parent).await?.is_some_and(|it| is_selected(&it))
            {
                skip(view, "a child, which the retry of its parent repeats");
            } else if operation == BulkOperation::Retry
                && let Some(failed) = self.failed_predecessor(&job).await?
            {
                skip(view, "it runs after a job that has failed");
                let returns = self.replica.with_state(|it| it.unresolved_cause(job.id).is_some())
                    && self.stored(Some(failed)).await?.is_some_and(|it| is_selected(&it));
                view.undone += u64::from(!returns);
            } else {
                // Backoffs shuffle the retries, so order the work by its first jobs.
                let first = self.stored(Some(job.first()).filter(|id| *id != job.id)).await?;
                let first = first.as_ref().unwrap_or(&job);
                let place = (first.scheduled_at, first.sequence);
                jobs.push((Some(place), self.with_first_defaults(job).await?));
            }
        }
        jobs.sort_by_key(|(place, _)| *place);
        Ok(jobs.into_iter().map(|(_, job)| job).collect())
    }

    async fn failed_predecessor(&self, job: &Job) -> Result<Option<JobId>, ApiError> {
        let after = self.replica.predecessors(job).await.map_err(ApiError::from_read_error)?;
        Ok(after.and_then(|after| after.failures().next()))
    }

    /// Proposes one entry, and counts its answers in `view`.
    pub(super) async fn propose_bulk(
        &self,
        caller: &Caller,
        bulk: Bulk,
        view: &mut v0::BulkJobsResponse,
    ) -> Result<(), ApiError> {
        let ids = match &bulk {
            Bulk::Cancel(ids) | Bulk::Delete(ids) | Bulk::Dismiss(ids) => ids.clone(),
            Bulk::Retry(all) => all.iter().map(|new| new.id).collect(),
        };
        let is_retry = matches!(bulk, Bulk::Retry(_));
        let reply = self.propose(caller, Command::Bulk(Box::new(bulk))).await??;
        let Reply::Bulk(answers) = reply else { return Err(unexpected_reply(&reply)) };
        for (id, answer) in ids.into_iter().zip(answers) {
            match answer {
                Ok(job) if job == id => view.changed += 1,
                Ok(_) => refuse(view, "an unfinished job has its unique key"),
                Err(Refusal::NoSuchJob(_)) => refuse(view, "already finished"),
                Err(Refusal::AlreadyHandled(_)) => {
                    refuse(view, "just retried or dismissed by another request");
                }
                Err(refusal) if is_retry => leave_undone(view, &refusal.to_string()),
                Err(refusal) => refuse(view, &refusal.to_string()),
            }
        }
        Ok(())
    }
}

fn leave_undone(view: &mut v0::BulkJobsResponse, reason: &str) {
    view.undone += 1;
    refuse(view, reason);
}

fn refuse(view: &mut v0::BulkJobsResponse, reason: &str) {
    view.refused += 1;
    skip(view, reason);
}

fn skip(view: &mut v0::BulkJobsResponse, reason: &str) {
    let fits = view.skipped.len() < limits::SKIP_REASONS_MAX || view.skipped.contains_key(reason);
    *view.skipped.entry(if fits { reason } else { "other reasons" }.to_owned()).or_default() += 1;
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
