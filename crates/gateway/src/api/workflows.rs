//! Operations on runs of workflows: reading, resuming, and deciding approvals.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::de::IgnoredAny;
use stint_consensus::List;
use stint_core::limits::ITEM_LIST_BYTES_MAX;
use stint_core::{
    Command, Decision, Job, JobId, JobSpec, Refusal, Repairs, Resume, State, Status, Step,
    StepRecord,
};
use stint_proto::v0;

use super::jobs::{check_spec_size, expect_done};
use super::patterns::Patterns;
use super::selection::{self, CursorScope, format_cursor, parse_cursor};
use super::{Api, ApiError, Caller, IdempotencyKey, JobView, Resource};
use crate::limits::{RUNS_PAGE_DEFAULT, RUNS_PAGE_MAX, STEPS_NAMED_MAX};
use crate::operation::Operation;
use crate::parse::quoted;

mod periods;

pub(crate) use periods::RunPeriod;

/// A run as clients see it.
pub(crate) struct WorkflowRunView {
    pub(crate) view: JobView,
    /// The records of its steps, with the progress of unfinished ones, and the maintenance that holds each.
    pub(crate) steps: Vec<(StepRecord, Option<v0::Hold>)>,
}

impl Api {
    pub(crate) async fn get_run(
        &self,
        caller: &Caller,
        id: JobId,
    ) -> Result<WorkflowRunView, ApiError> {
        let view = self.get_job(caller, id, false).await?;
        require_run(&view.job)?;
        Ok(self.run_view(view))
    }

    /// Returns a page of runs, and the cursor of the next page.
    pub(crate) async fn list_runs(
        &self,
        caller: &Caller,
        request: v0::ListRunsRequest,
    ) -> Result<(Vec<WorkflowRunView>, String), ApiError> {
        let (list, scope) = self.run_query(caller, request).await?;
        let _slot = self.acquire_page_slot(caller).await?;
        let (jobs, rest) =
            self.replica.list_jobs(&list).await.map_err(ApiError::from_read_error)?;
        let runs = jobs.into_iter().filter(|job| job.workflow_run().is_some());
        let runs = runs.map(|job| self.run_view(self.view(caller, job))).collect();
        Ok((runs, scope.bind(&rest.map_or_default(format_cursor))))
    }

    async fn run_query(
        &self,
        caller: &Caller,
        request: v0::ListRunsRequest,
    ) -> Result<(List, CursorScope), ApiError> {
        let v0::ListRunsRequest { action, cron, limit, after, .. } = request;
        let filter = v0::JobFilter { action, cron, ..v0::JobFilter::default() };
        let scope = CursorScope::new(&filter, ());
        let filter = selection::read(filter)?;
        let limit = match limit.unwrap_or(RUNS_PAGE_DEFAULT) {
            0 => RUNS_PAGE_MAX,
            limit => limit.min(RUNS_PAGE_MAX),
        };
        let filter = filter.expect("only a malformed worker id yields no filter");
        let list = List {
            filter: self.within_view(caller, filter).await?,
            from: parse_cursor("after", scope.unbind("after", &after)?)?,
            limit: usize::try_from(limit).unwrap_or(usize::MAX),
            ..List::default()
        };
        Ok((list, scope))
    }

    fn run_view(&self, view: JobView) -> WorkflowRunView {
        let steps = self.replica.with_state(|state| {
            let with_hold = |step: StepRecord| {
                let job = state.job(step.job).filter(|job| job.is_claimable());
                (step, job.and_then(|job| state.maintenance_of_job(job)).map(|it| super::hold(it)))
            };
            state.steps_of(&view.job).into_iter().map(with_hold).collect()
        });
        WorkflowRunView { view, steps }
    }

    /// Starts a new run that adopts the successful work of the latest try, which has finished.
    pub(crate) async fn resume_job(
        &self,
        caller: &Caller,
        id: JobId,
        request: &v0::ResumeJobRequest,
    ) -> Result<JobView, ApiError> {
        let key = IdempotencyKey::from_field(&request.idempotency_key)?;
        let from = match (request.from.as_str(), request.from_step.as_str()) {
            ("", "") => None,
            (from, "") | ("", from) => Some(from),
            (_, other) => {
                return Err(ApiError::field("fromStep", "nothing besides `from`", quoted(other)));
            }
        };
        let generated = self.replica.with_state(State::sequence);
        let keyed = key.as_ref().map(|key| key.job_of(&caller.key_owner()));
        let id = self.try_to_continue(caller, &self.existing(id).await?, keyed).await?.id;
        let jobs = self.jobs_of_run(caller, id).await?;
        let run = jobs.get(&id).ok_or_else(|| ApiError::NoSuchJob(id.to_string()))?;
        check_resumable(run, from, keyed)?;
        let given = super::encoded(request.parameters.clone(), request.encodings.clone())?
            .unwrap_or_default();
        let repairs = Repairs {
            from,
            done: request.mark_done.iter().map(String::as_str).collect(),
            parameters: given.iter().collect(),
        };
        let (mut spec, resume) =
            self.replica.with_state(|state| resumption(state, run, &jobs, &repairs))?;
        if let Some(all) = spec.parameters.as_mut().filter(|_| !given.is_empty()) {
            for (name, encoding) in given.encodings() {
                all.set_encoding(name, encoding);
            }
            check_spec_size("request", &spec)?;
            Patterns::default().check(&self.replica, &spec)?;
        }
        let submitted = self.submit_resume(caller, run, key, generated, (spec, resume)).await;
        // If a simultaneous request has continued the run, only history knows the new run's id.
        if matches!(submitted, Err(ApiError::InvalidParameters(_)))
            && let Ok(Some(latest)) = self.replica.job(id).await
        {
            check_resumable(&latest, from, keyed)?;
        }
        submitted
    }

    /// Returns the spec and the adopted work for resuming a failed run as it is.
    pub(super) async fn plain_resumption(
        &self,
        caller: &Caller,
        run: &Job,
    ) -> Result<Result<(JobSpec, Resume), String>, ApiError> {
        let jobs = self.jobs_of_run(caller, run.id).await?;
        let found =
            self.replica.with_state(|state| state.resumption(run, &jobs, &Repairs::default()));
        Ok(found.map_err(|error| format!("its run cannot be resumed: {error}")))
    }

    /// Approves or rejects the approval step `id`, or a step of the latest try of the run `id`. Returns the step's job.
    pub(crate) async fn decide(
        &self,
        caller: &Caller,
        id: JobId,
        request: v0::DecideJobRequest,
        is_approved: bool,
    ) -> Result<JobView, ApiError> {
        let result = result_of(request.result, is_approved)?;
        let operation = if is_approved { Operation::ApproveJob } else { Operation::RejectJob };
        let (id, jobs) = self.decidable(caller, operation, id).await?;
        let job = find_approval(&jobs, id, &request.step, result.is_some())?;
        if is_approved
            && result.is_none()
            && let Some(reader) =
                self.replica.with_state(|state| Some(reader_of(state, job)?.name.clone()))
        {
            let problem =
                format!("the step \"{reader}\" needs one; add --result on the command line");
            return Err(ApiError::invalid_value("result", problem));
        }
        let by = caller.user().unwrap_or_default().to_owned();
        let decision = Box::new(Decision { is_approved, by, comment: request.comment, result });
        match self.propose(caller, Command::Decide { job, decision }).await? {
            // The step has just been decided, or has timed out.
            Err(Refusal::NoSuchJob(_)) => return Err(Refusal::NotAwaitingApproval(job).into()),
            reply => expect_done(&reply?)?,
        }
        self.get_job(caller, job, false).await.map_err(ApiError::after_change)
    }

    /// Authorizes a decision. Returns the latest try of a job with its steps, without the approvals that are not the caller's.
    ///
    /// A token that names `WORKFLOW.STEP` decides that step in any run. One that names the workflow must not pass the gate
    /// that a person keeps for its runs, so it decides only the approvals whose result a step reads.
    async fn decidable(
        &self,
        caller: &Caller,
        operation: Operation,
        id: JobId,
    ) -> Result<(JobId, Jobs), ApiError> {
        let (view, refusal) =
            (caller.view(), self.authorize(caller, operation, Resource::Job(id)).await.err());
        if let Some(error) =
            refusal.as_ref().filter(|it| it.is_retryable() || !view.names_actions())
        {
            return Err(error.clone());
        }
        let latest = self.latest_try(caller, id).await?;
        let mut jobs = self.jobs_of_run(caller, latest.id).await?;
        if self.replica.with_state(|state| view.has_team(state.team_of_action(&latest.spec.action)))
        {
            return Ok((latest.id, jobs));
        }
        self.replica.with_state(|state| {
            jobs.retain(|_, job| {
                job.approval().is_none()
                    || view.has_action(state, &job.spec.action)
                    || refusal.is_none() && is_read(job)
            });
        });
        if jobs.values().any(|job| job.approval().is_some()) {
            return Ok((latest.id, jobs));
        }
        Err(refusal.unwrap_or_else(|| {
            ApiError::NotAuthorized(format!(
                "user {}: to decide this approval, a token needs the role operator, or the action WORKFLOW.STEP",
                caller.user().unwrap_or_default()
            ))
        }))
    }

    /// Returns a job and, if it is a run, the jobs of its steps.
    async fn jobs_of_run(&self, caller: &Caller, id: JobId) -> Result<Jobs, ApiError> {
        let _slot = self.acquire_page_slot(caller).await?;
        let mut jobs = self.replica.run_jobs(id).await.map_err(ApiError::from_read_error)?;
        jobs.retain(|_, job| job.id != id || job.status != Status::Deleted);
        Ok(jobs)
    }
}

type Jobs = BTreeMap<JobId, Arc<Job>>;

fn resumption(
    state: &State,
    run: &Job,
    jobs: &Jobs,
    repairs: &Repairs<'_>,
) -> Result<(JobSpec, Resume), ApiError> {
    let (id, action, marks_steps) = (run.id, &run.spec.action, !repairs.done.is_empty());
    if state.workflow(action).is_none() {
        return Err(ApiError::Conflict(format!(
            "run {id} cannot be resumed: \"{action}\" is no longer a workflow"
        )));
    }
    let field = if marks_steps { "markDone" } else { "from" };
    state
        .resumption(run, jobs, repairs)
        .map_err(|error| ApiError::invalid_value(field, error.to_string()))
}

fn require_run(job: &Job) -> Result<(), ApiError> {
    if job.workflow_run().is_some() {
        return Ok(());
    }
    let hint = job.step().map(|link| format!("; it is a step of the run {}", link.run));
    let (id, hint) = (job.id, hint.unwrap_or_default());
    Err(ApiError::InvalidParameters(format!("job {id} is not a run of a workflow{hint}")))
}

/// `keyed` is the job that the idempotency key stands for, so that a repeated request still succeeds.
fn check_resumable(run: &Job, from: Option<&str>, keyed: Option<JobId>) -> Result<(), ApiError> {
    require_run(run)?;
    let problem = if let Some(link) = run.step() {
        format!("it is a nested workflow; resume the outer run {}", link.root)
    } else if let Some(step) = run.only_step() {
        format!("it ran only the step \"{step}\"; retry it, or submit the whole workflow")
    } else if !run.is_finished() {
        format!("it has not finished; its status is {}", run.status)
    } else if run.status == Status::Done && from.is_none() {
        "it has succeeded; name the step to repeat from, or retry the whole run with --again"
            .to_owned()
    } else if let Some(next) =
        run.extra().retried_by.filter(|next| from.is_none() && Some(*next) != keyed)
    {
        format!(
            "it was already resumed or retried as {next}; resume that run, or name the step to repeat from"
        )
    } else {
        return Ok(());
    };
    Err(ApiError::Conflict(format!("run {} cannot be resumed: {problem}", run.id)))
}

/// Validates the `result` of a decision. It must be JSON, because a mistake in its quoting could not be taken back.
fn result_of(text: String, is_approved: bool) -> Result<Option<String>, ApiError> {
    if text.is_empty() {
        return Ok(None);
    }
    let problem = if !is_approved {
        "a rejection has none; use a comment".to_owned()
    } else if text.len() > ITEM_LIST_BYTES_MAX {
        return Err(ApiError::TooLarge { what: "the result", limit: ITEM_LIST_BYTES_MAX });
    } else if let Err(error) = serde_json::from_str::<IgnoredAny>(&text) {
        format!("it is not JSON: {error}")
    } else {
        return Ok(Some(text));
    };
    Err(ApiError::invalid_value("result", problem))
}

/// Returns the job that a decision on the job `id` applies to.
///
/// A request that is early or has a result must be unambiguous: it names the step, or only one approval takes a result.
/// Otherwise the repetition of an event would decide the run's next approval.
fn find_approval(jobs: &Jobs, id: JobId, step: &str, has_result: bool) -> Result<JobId, ApiError> {
    let job = jobs.get(&id).ok_or_else(|| ApiError::NoSuchJob(id.to_string()))?;
    // A job that is not a run is its own only candidate.
    let root =
        if job.workflow_run().is_some() { Some(id) } else { job.step().map(|link| link.run) };
    let approvals = || jobs.values().filter(|job| job.approval().is_some());
    let is_named = !step.is_empty() || job.approval().is_some();
    let (read, unread): (Vec<_>, Vec<_>) = approvals().partition(|job| is_read(job));
    let waiting = if is_named || !has_result {
        approvals().filter(|job| job.awaits_approval() || is_named && job.is_undecided()).collect()
    } else if let ([only], _) | ([], [only]) = (read.as_slice(), unread.as_slice()) {
        if only.is_undecided() {
            vec![*only]
        } else {
            return Err(Refusal::NotAwaitingApproval(id).into());
        }
    } else if read.is_empty() && unread.is_empty() {
        Vec::new()
    } else {
        let problem =
            "several approvals could take this result; name one, with --step on the command line";
        return Err(ApiError::invalid_value("step", problem));
    };
    let waiting: Vec<_> = waiting.iter().map(|job| (step_path(jobs, job, root), job.id)).collect();
    let mut matching = waiting.iter().filter(|(path, _)| step.is_empty() || path == step);
    match (matching.next(), matching.next()) {
        (Some((_, job)), None) => Ok(*job),
        _ if waiting.is_empty() && approvals().any(|job| job.is_undecided()) => {
            Err(ApiError::Conflict(format!(
                "{} yet; to decide a step before it waits, name it, with --step on the command line",
                Refusal::NotAwaitingApproval(id)
            )))
        }
        _ if waiting.is_empty() || approvals().any(|job| step_path(jobs, job, root) == step) => {
            Err(Refusal::NotAwaitingApproval(id).into())
        }
        _ => {
            let mut paths: Vec<_> = waiting.iter().map(|(path, _)| path.as_str()).collect();
            paths.sort_unstable();
            paths.truncate(STEPS_NAMED_MAX);
            let paths = paths.join(", ");
            if step.is_empty() {
                let problem = format!(
                    "several steps are waiting for approval ({paths}); name one of them, with --step on the \
                     command line"
                );
                return Err(ApiError::invalid_value("step", problem));
            }
            let expected = format!("a step that is waiting for approval ({paths})");
            Err(ApiError::field("step", expected, quoted(step)))
        }
    }
}

fn is_read(job: &Job) -> bool {
    job.step().is_some_and(|link| link.context.is_read)
}

/// Returns a step that would fail if the approval `job` had no result.
fn reader_of(state: &State, job: JobId) -> Option<&Step> {
    let link = state.job(job)?.step()?;
    state.job(link.run)?.workflow_run()?.workflow.steps().iter().find(|step| {
        step.templates()
            .flat_map(|(_, template)| template.required_results())
            .any(|name| name == link.name)
    })
}

/// Checks whether a job is an unfinished approval whose result a later step reads.
pub(super) fn needs_result(state: &State, job: &Job) -> bool {
    job.approval().is_some() && reader_of(state, job.id).is_some()
}

/// Returns the name of a step as seen from the run `root`, such as `inner/review`.
fn step_path(jobs: &Jobs, job: &Job, root: Option<JobId>) -> String {
    let links = std::iter::successors(job.step(), |link| {
        jobs.get(&link.run).filter(|run| Some(run.id) != root)?.step()
    });
    let mut names: Vec<_> = links.map(|link| link.name.as_str()).collect();
    names.reverse();
    names.join("/")
}
