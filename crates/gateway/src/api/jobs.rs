//! Operations on jobs. Job output is in `logs`.

use std::sync::Arc;

use stint_consensus::{JobPage, List, PageStart};
use stint_core::{
    Attempt, CapacityMap, Command, Job, JobId, JobSpec, NewJob, Parameters, Refusal, Reply,
    WaitReason, Waits,
};
use stint_proto::v0;
use uuid::Uuid;

use super::access::INVALID_RUN_TOKEN;
use super::names::{self, Hosts};
use super::patterns::Patterns;
use super::selection::{self, CursorScope, format_cursor, parse_cursor};
use super::workflows::needs_result;
use super::{Api, ApiError, Caller, Resource, Submission};
use crate::limits;
use crate::operation::Operation;
use crate::parse::{self, quoted, shown};

/// A job as clients see it.
#[derive(Debug, Clone)]
pub(crate) struct JobView {
    pub(crate) job: Arc<Job>,
    pub(crate) wait_reason: Option<WaitReason>,
    /// Whether a submission returned this job because it has the same unique key.
    pub(crate) is_existing: bool,
    /// Whether it is an approval whose result a later step reads.
    pub(crate) needs_result: bool,
    pub(crate) hosts: Hosts,
    /// A unique prefix of the id. Empty unless the caller asked for it.
    pub(crate) short_id: String,
}

impl JobView {
    /// Creates a view without a wait reason.
    pub(crate) fn new(job: Arc<Job>) -> Self {
        Self {
            job,
            wait_reason: None,
            is_existing: false,
            needs_result: false,
            hosts: Hosts::default(),
            short_id: String::new(),
        }
    }
}

/// Reads a page of jobs in chunks, so that memory use is bounded.
pub(crate) struct JobsReader {
    api: Arc<Api>,
    caller: Caller,
    /// `None` if the filter cannot match any job.
    page: Option<JobPage>,
    has_short_ids: bool,
    pub(crate) scope: CursorScope,
    pub(crate) watch_from: Option<u64>,
}

impl JobsReader {
    pub(crate) fn is_at_end(&self) -> bool {
        self.page.as_ref().is_none_or(JobPage::is_at_end)
    }

    /// Renders the next chunk of jobs on a blocking thread, in a page slot. The chunk is empty at the end of
    /// the page.
    pub(crate) async fn next<T: Send + 'static>(
        &mut self,
        make: impl FnOnce(&[JobView]) -> T + Send + 'static,
    ) -> Result<T, ApiError> {
        let Some(page) = &mut self.page else { return Ok(make(&[])) };
        let _slot = self.api.acquire_page_slot(&self.caller).await?;
        let (replica, has_short_ids) = (self.api.replica.clone(), self.has_short_ids);
        let caller = self.caller.clone();
        let step = page.next_mapped(move |jobs| {
            let mut views: Vec<_> = replica.with_state(|state| {
                let mut waits = Waits::new(state);
                let to_view = |job: Arc<Job>| JobView {
                    needs_result: needs_result(state, &job),
                    wait_reason: caller.wait_reason(state, waits.why(&job)),
                    hosts: Hosts::of(state, &job),
                    ..JobView::new(job)
                };
                jobs.into_iter().map(to_view).collect()
            });
            for view in views.iter_mut().filter(|_| has_short_ids) {
                view.short_id = names::short_id(&replica, view.job.id);
            }
            make(&views)
        });
        step.await.map_err(ApiError::from_read_error)
    }

    /// Returns the cursor for the next page, or `None` if this is the last.
    pub(crate) fn rest(&self) -> Option<String> {
        self.page.as_ref()?.rest().map(|rest| self.scope.bind(&format_cursor(rest)))
    }
}

impl Api {
    /// Opens a page of matching jobs.
    pub(crate) async fn list_jobs(
        self: &Arc<Self>,
        caller: &Caller,
        mut request: v0::ListJobsRequest,
    ) -> Result<JobsReader, ApiError> {
        self.check_list_of_run(caller, &request).await?;
        self.resolve_worker(caller, &mut request.worker)?;
        let has_short_ids = request.short_ids;
        let order = parse::order(&request.order)?;
        let (start, limit) = (page_start(request.start)?, page_limit(request.limit));
        let watch_from = request.watch.then(|| self.replica.events(None).next_index());
        let (cursor, asked) = (std::mem::take(&mut request.after), selection::filter_of(request));
        let scope = CursorScope::new(&asked, order);
        let PageStart { after, skip } = parse_cursor("after", scope.unbind("after", &cursor)?)?;
        let (api, caller) = (Arc::clone(self), caller.clone());
        let Some(filter) = selection::read(asked.clone())? else {
            return Ok(JobsReader { api, caller, page: None, has_short_ids, scope, watch_from });
        };
        let filter = self.within_list_view(&caller, filter).await?;
        let filter = self.within_selection(&caller, filter, &asked).await?;
        let from = PageStart { after, skip: skip.saturating_add(start) };
        let list = List { filter, order, from, limit };
        let _slot = self.acquire_page_slot(&caller).await?;
        let page = self.replica.page_jobs(&list).await;
        Ok(JobsReader {
            api,
            caller,
            page: Some(page.map_err(ApiError::from_read_error)?),
            has_short_ids,
            scope,
            watch_from,
        })
    }

    /// Submits a job. With an idempotency key, a repeat returns the existing job.
    pub(crate) async fn submit_job(
        &self,
        caller: &Caller,
        new: Submission,
    ) -> Result<JobView, ApiError> {
        check_spec_size("submission", &new.spec)?;
        caller.check_may_submit(&new.spec.action)?;
        self.check_no_imitation(caller, &new.spec, new.replace.is_some())?;
        Patterns::default().check(&self.replica, &new.spec)?;
        let generated = self.replica.with_state(stint_core::State::sequence);
        let has_key = new.key.is_some();
        // Consecutive version 7 UUIDs (RFC 9562) are adjacent on disk.
        let id = new.key.as_ref().map_or_else(
            || JobId::from_bytes(Uuid::now_v7().into_bytes()),
            |key| key.job_of(&caller.key_owner_for([new.spec.action.as_str()])),
        );
        let mut new = new.into_job(caller, id, generated);
        if caller.retried_parent().is_some() {
            let found =
                Box::pin(self.match_earlier_children(caller, std::slice::from_mut(&mut new)));
            if let Some(job) = found.await?.pop().flatten() {
                return Ok(JobView { is_existing: job.id != id, ..self.view(caller, job) });
            }
        }
        let view = if has_key {
            let job = Box::pin(self.submit_once_quickly(caller, new)).await?;
            JobView { is_existing: job.id != id, ..self.view_with_result(caller, job).await? }
        } else {
            self.submit_new(caller, new, has_key).await?
        };
        Ok(self.without_foreign(caller, view).await)
    }

    /// Proposes a submission, deduplicated if it has an idempotency key.
    pub(super) async fn submit_new(
        &self,
        caller: &Caller,
        new: NewJob,
        has_key: bool,
    ) -> Result<JobView, ApiError> {
        let id = new.id;
        if has_key {
            let job = Box::pin(self.submit_once(caller, new)).await?;
            return Ok(JobView { is_existing: job.id != id, ..self.view(caller, job) });
        }
        self.created(caller, Command::Submit(new), id).await
    }

    /// Proposes a command that creates the job `id`, and returns the job.
    pub(super) async fn created(
        &self,
        caller: &Caller,
        command: Command,
        id: JobId,
    ) -> Result<JobView, ApiError> {
        let submit_error = |error| ApiError::from_submit_error(error, id);
        let reply = self.propose(caller, command).await.map_err(submit_error)?;
        let reply = reply.map_err(submission_refusal)?;
        if let Reply::Submitted(job) = reply {
            caller.set_job(job.id);
            Ok(JobView { is_existing: job.id != id, ..self.view(caller, job) })
        } else if let Reply::SubmittedBefore(id) = reply {
            let read = async {
                caller.set_job(id);
                self.authorize(caller, Operation::GetJob, Resource::Job(id)).await?;
                self.get_job(caller, id, false).await
            };
            Box::pin(read).await.map_err(|error| ApiError::SubmissionUnknown {
                job: id,
                why: format!("the job was submitted and has finished, but cannot be read: {error}"),
            })
        } else {
            Err(unexpected_reply(&reply))
        }
    }

    /// Resolves a full job id or a unique prefix.
    pub(crate) async fn resolve_job_id(
        &self,
        caller: &Caller,
        text: &str,
    ) -> Result<JobId, ApiError> {
        let ids = parse::job_ids(text)?;
        if ids.start() == ids.end() {
            return Ok(*ids.start());
        }
        let _slot = self.acquire_call_slot(caller).await?;
        let is_of_team = !caller.view().is_all() && caller.parent().is_none();
        let most = if is_of_team { limits::PREFIX_MATCHES_MAX } else { 2 };
        let mut found = self.replica.job_ids(ids, most).await.map_err(ApiError::from_read_error)?;
        if is_of_team {
            if found.len() == most {
                return Err(ApiError::field(
                    "id",
                    "a job id or a longer prefix of one",
                    quoted(text),
                ));
            }
            found = self.jobs_in_view(caller, Vec::from_iter(found)).await?;
        }
        if caller.parent().is_some() {
            return self.own_job_with_prefix(caller, text, &Vec::from_iter(found)).await;
        }
        let mut found = found.into_iter();
        match (found.next(), found.next()) {
            (None, _) => Err(ApiError::NoSuchJob(shown(text).to_owned())),
            (Some(id), None) => Ok(id),
            (Some(one), Some(other)) => {
                let got = format!("{}, which matches both {one} and {other}", quoted(text));
                Err(ApiError::field("id", "a job id or a unique prefix of one", got))
            }
        }
    }

    /// Returns a job from the state or from history, or the latest try of its work. A deleted job is returned as its
    /// tombstone.
    pub(crate) async fn get_job(
        &self,
        caller: &Caller,
        id: JobId,
        follows_retries: bool,
    ) -> Result<JobView, ApiError> {
        caller.set_job(id);
        let _slot = self.acquire_call_slot(caller).await?;
        let job =
            self.follow_retries(caller, self.existing(id).await?, |_| !follows_retries).await?;
        if !job.is_finished() {
            self.run_waits.count_poll(caller, job.id);
        }
        self.view_with_result(caller, job).await
    }

    /// Like [`Self::view`], but a run of a workflow gets its result, which takes a read.
    pub(super) async fn view_with_result(
        &self,
        caller: &Caller,
        job: Arc<Job>,
    ) -> Result<JobView, ApiError> {
        Ok(self
            .view(caller, self.replica.with_result(job).await.map_err(ApiError::from_read_error)?))
    }

    /// Returns the job's record, which may be a tombstone.
    pub(super) async fn existing(&self, id: JobId) -> Result<Arc<Job>, ApiError> {
        let found = self.replica.job(id).await.map_err(ApiError::from_read_error)?;
        found.ok_or_else(|| ApiError::NoSuchJob(id.to_string()))
    }

    pub(super) fn view(&self, caller: &Caller, job: Arc<Job>) -> JobView {
        let wait_reason = if job.is_claimable()
            || job.is_blocked()
            || job.awaits_approval()
            || job.awaits_day()
        {
            self.replica.with_state(|state| caller.wait_reason(state, state.why_waiting(&job)))
        } else {
            None
        };
        let needs_result =
            job.approval().is_some() && self.replica.with_state(|state| needs_result(state, &job));
        JobView { wait_reason, needs_result, hosts: self.hosts(&job), ..JobView::new(job) }
    }

    /// Looks up the host names that a job does not record. Usually there are none, and the state is not locked.
    pub(super) fn hosts(&self, job: &Job) -> Hosts {
        let is_pinned = job.policy.pinned_to().is_some();
        if !is_pinned && job.extra().attempts.iter().all(|attempt| !attempt.host.is_empty()) {
            return Hosts::default();
        }
        self.replica.with_state(|state| Hosts::of(state, job))
    }
}

/// Returns the last few attempts. A job's JSON includes only these, to keep lists small.
pub(crate) fn latest(job: &Job) -> &[Attempt] {
    let surplus = job.extra().attempts.len().saturating_sub(limits::ATTEMPTS_SHOWN);
    job.extra().attempts.get(surplus..).unwrap_or_default()
}

/// Converts the refusal of a submission. A stale lease means that the submitting run has ended.
pub(super) fn submission_refusal(refusal: Refusal) -> ApiError {
    if let Refusal::StaleLease { .. } = refusal {
        ApiError::NotAuthenticated(INVALID_RUN_TOKEN)
    } else if let Refusal::TooManyChildren { limit, .. } = refusal {
        // The refusal names the top-level job, which a descendant may not read.
        let message = format!(
            "the top-level job has reached the limit of {limit} unfinished descendants; wait for some to finish"
        );
        ApiError::from_refusal(refusal, message)
    } else {
        refusal.into()
    }
}

/// Validates the number of items to skip.
pub(super) fn page_start(start: u32) -> Result<usize, ApiError> {
    if u64::from(start) > limits::START_MAX {
        let expected = format!("an integer of at most {}", limits::START_MAX);
        return Err(ApiError::field("start", expected, start.to_string()));
    }
    Ok(usize::try_from(start).unwrap_or(usize::MAX))
}

/// Resolves a page size: 10 by default, and the maximum for 0.
pub(super) fn page_limit(limit: Option<u32>) -> usize {
    let limit = match limit.map_or(limits::PAGE_DEFAULT, u64::from) {
        0 => limits::PAGE_MAX,
        limit => limit.min(limits::PAGE_MAX),
    };
    usize::try_from(limit).unwrap_or(usize::MAX)
}

/// Expects the reply of a command that returns no data.
pub(super) fn expect_done(reply: &Reply) -> Result<(), ApiError> {
    if *reply == Reply::Ok { Ok(()) } else { Err(unexpected_reply(reply)) }
}

/// Builds the internal error for a reply that does not match the proposed command.
pub(super) fn unexpected_reply(reply: &Reply) -> ApiError {
    ApiError::internal(&format!("unexpected reply from the state machine: {reply:?}"))
}

/// Rejects a spec that the state machine is certain to refuse, before it is replicated.
pub(super) fn check_spec_size(what: &str, spec: &JobSpec) -> Result<(), ApiError> {
    require_action(&spec.action)?;
    let bytes = spec.action.len()
        + bytes_of_parameters(spec.parameters.as_ref())
        + spec.capacity_map.as_ref().map_or(0, bytes_of);
    check_size(what, bytes)?;
    // Thousands of tiny parameters pass the size check, but block reads while they are applied.
    let count = |count: usize| u64::try_from(count).unwrap_or(u64::MAX);
    let got = count(spec.parameters.as_ref().map_or(0, Parameters::len));
    let limit = count(stint_core::limits::PARAMETERS_MAX);
    if got > limit {
        return Err(Refusal::OverLimit { what: "parameters".into(), got, limit }.into());
    }
    Ok(())
}

/// Rejects an empty action, the only field without a default.
pub(super) fn require_action(action: &str) -> Result<(), ApiError> {
    if action.is_empty() {
        return Err(ApiError::field("action", "the name of an action", "nothing"));
    }
    Ok(())
}

/// Returns the total size of all names and values.
pub(super) fn bytes_of_parameters(parameters: Option<&Parameters>) -> usize {
    let texts = parameters.into_iter().flat_map(|all| all.iter().chain(all.encodings()));
    texts.map(|(name, text)| name.len() + text.len()).sum()
}

/// Returns the total size of all capacity names.
pub(super) fn bytes_of(map: &CapacityMap) -> usize {
    map.iter().map(|(name, _)| name.len()).sum()
}

/// Enforces [`limits::SUBMISSION_BYTES_MAX`].
pub(super) fn check_size(what: &str, bytes: usize) -> Result<(), ApiError> {
    let limit = limits::SUBMISSION_BYTES_MAX;
    if bytes <= limit {
        return Ok(());
    }
    let message = format!("the {what} has {bytes} bytes, more than the limit of {limit}");
    Err(ApiError::InvalidParameters(message))
}
