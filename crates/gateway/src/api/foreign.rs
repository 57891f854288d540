//! Hides foreign jobs, which are those that the caller may not read. For the token of a run, they are all jobs but its
//! own, its follow-ups and their descendants. For a token that names actions, they include the jobs of other users.
//!
//! `authorize` refuses requests for such jobs. They can also appear in answers to requests that are allowed: as the
//! holder of a unique key, as the user of a capacity, as the match of an id prefix, or as the subject of a notification.

use std::sync::Arc;

use stint_core::{Accepted, Job, JobId, JobSpec, KeyWait, Notification, Policy, State, WaitReason};
use stint_proto::v0;

use super::jobs::JobView;
use super::{Api, ApiError, Caller, Resource, View};
use crate::operation::Operation;
use crate::parse::{self, quoted};

/// Stands for the id of a foreign job. It is a valid UUID, so that clients can parse it.
pub(super) const HIDDEN_ID: JobId = JobId::from_bytes([0; 16]);

impl Api {
    /// Returns what the caller may see of the job that answers its submission.
    pub(super) async fn without_foreign(&self, caller: &Caller, view: JobView) -> JobView {
        if view.is_existing && Box::pin(self.is_foreign(caller, view.job.id)).await {
            return JobView { is_existing: true, ..JobView::new(Arc::new(placeholder(&view.job))) };
        }
        view
    }

    /// Refuses a job that would pass for a notification, unless the caller can read all jobs of the action's owner. Its
    /// process would get the output of the job that the parameters name.
    pub(super) fn check_no_imitation(
        &self,
        caller: &Caller,
        spec: &JobSpec,
        is_debounced: bool,
    ) -> Result<(), ApiError> {
        let Some(given) = &spec.parameters else { return Ok(()) };
        if !Notification::PARAMETERS.iter().any(|name| given.contains_key(name)) {
            return Ok(());
        }
        let is_refused = |state: &State| {
            let is_restricted = match caller.parent() {
                // A child never counts as a notification.
                Some(_) => is_debounced || caller.submitter_of(&spec.action).is_some(),
                None => !View::of(&caller.auth, Operation::GetJob)
                    .has_team(state.team_of_action(&spec.action)),
            };
            is_restricted && imitates_notification(state, spec)
        };
        if self.replica.with_state(is_refused) {
            let user = caller.user().unwrap_or_default();
            return Err(ApiError::NotAuthorized(format!(
                "{user}: this token cannot submit a job with the parameters of a notification; an operator can run \
                 `stint notifier test`"
            )));
        }
        Ok(())
    }

    /// Checks that a run lists only the children of its own job or of a descendant, such as the steps of a workflow.
    pub(super) async fn check_list_of_run(
        &self,
        caller: &Caller,
        request: &v0::ListJobsRequest,
    ) -> Result<(), ApiError> {
        let Some(own) = caller.parent() else { return Ok(()) };
        // Resolving a worker's name would reveal which hosts exist.
        let parent = parse::uuid(&request.parent).filter(|_| request.worker.is_empty());
        let Some(parent) = parent.map(JobId::from_bytes) else {
            return Err(ApiError::NotAuthorized(format!(
                "job {}: a run token can list only by `parent`, which must be its job or a descendant",
                own.job
            )));
        };
        self.authorize(caller, Operation::GetJob, Resource::Job(parent)).await
    }

    /// Returns the answer for one job of a batch, which was proposed with the id `proposed`.
    pub(super) async fn accepted_without_foreign(
        &self,
        caller: &Caller,
        proposed: JobId,
        response: Accepted,
    ) -> Accepted {
        let is_foreign = response.id != proposed && self.is_foreign(caller, response.id).await;
        if is_foreign { Accepted { id: HIDDEN_ID, ..response } } else { response }
    }

    /// Resolves an id prefix for a run, given the jobs that match it. All failures get the same error, so that trying
    /// prefixes reveals no ids.
    pub(super) async fn own_job_with_prefix(
        &self,
        caller: &Caller,
        prefix: &str,
        matches: &[JobId],
    ) -> Result<JobId, ApiError> {
        match matches {
            [id] if !self.is_foreign(caller, *id).await => Ok(*id),
            _ => Err(ApiError::NotAuthorized(format!(
                "{} does not identify one job that this token may read; use the whole id",
                quoted(prefix)
            ))),
        }
    }

    /// A job whose ancestors cannot be read counts as foreign.
    async fn is_foreign(&self, caller: &Caller, id: JobId) -> bool {
        let readable = View::of(&caller.auth, Operation::GetJob);
        if caller.parent().is_none() && readable.is_all() {
            return false;
        }
        match self.replica.with_state(|state| state.job(id).cloned()) {
            Some(job) if caller.parent().is_some() => {
                !self.replica.with_state(|state| caller.may_see_id(state, &job))
            }
            Some(job) => !self.is_job_in_view(caller, &readable, &job).await.unwrap_or(false),
            None => self.authorize(caller, Operation::GetJob, Resource::Job(id)).await.is_err(),
        }
    }
}

impl Caller {
    /// Removes foreign jobs from a wait reason.
    pub(super) fn wait_reason(
        &self,
        state: &State,
        mut reason: Option<WaitReason>,
    ) -> Option<WaitReason> {
        if let Some(
            WaitReason::CapacityInUse { by, .. }
            | WaitReason::Reserved { by }
            | WaitReason::Key { wait: KeyWait::Order(by), .. },
        ) = &mut reason
        {
            by.retain(|id| state.job(*id).is_some_and(|job| self.may_see_id(state, job)));
        }
        reason
    }

    /// Checks whether the state alone shows that the caller may read an unfinished job.
    fn may_see_id(&self, state: &State, job: &Job) -> bool {
        if let Some(own) = self.parent() {
            return self.has_submitted(job) || is_in_family(state, own.job, job.id);
        }
        self.view.has_team(state.team_of_action(&job.spec.action))
            || self.view.has_action(state, &job.spec.action) && self.is_submitter_of(job)
    }
}

/// Checks whether a submission, with its defaults, encodes a notification that its action may come to send.
fn imitates_notification(state: &State, spec: &JobSpec) -> bool {
    let mut all = state.default_parameters(&spec.action);
    let given = spec.parameters.iter().flatten();
    all.extend(given.map(|(name, value)| (name.to_owned(), value.to_owned())));
    Notification::from_parameters(&all.into()).is_some_and(|notification| {
        state.notifier(&notification.notifier).is_none_or(|it| it.action == spec.action)
    })
}

/// Returns whether an unfinished job is `own` or descends from it.
fn is_in_family(state: &State, own: JobId, id: JobId) -> bool {
    id == own || state.ancestors(id).any(|job| job.id == own)
}

/// Returns a record with only the action, unique key, status and times of a job.
fn placeholder(job: &Job) -> Job {
    let mut placeholder = Job {
        id: HIDDEN_ID,
        retry_from: HIDDEN_ID,
        spec: JobSpec::of(job.spec.action.clone()),
        policy: Policy { unique_key: job.policy.unique_key.clone(), ..Policy::default() },
        retries_left: 0,
        retries_total: 0,
        submitter: None,
        ..job.clone()
    };
    drop(std::mem::take(&mut placeholder.extra));
    placeholder
}
