//! Authorization: [`Api::authorize`] decides whether a caller may apply an operation to a resource.
//!
//! Each request passes through it twice. [`Call::begin`] rejects a caller that may never use the operation, before the
//! body is read. The handler then names the resource, which is the only way for it to reach the [`Api`].

use std::fmt;
use std::sync::Arc;

use stint_core::limits::GENERATIONS_MAX;
use stint_core::{CronKey, JobId, RuleKey, State, Subject, Token, WorkerId};

use super::access::Auth;
use super::foreign::HIDDEN_ID;
use super::idempotency::is_from_key;
use super::{Api, ApiError, Caller, Submission, View};
use crate::admission::Slot;
use crate::operation::Operation;
use crate::parse::{shown, truncate_action};

/// The operations that a run token allows, limited to the run's job and its descendants.
const RUN_OPERATIONS: [Operation; 10] = [
    Operation::ListJobs,
    Operation::SubmitJob,
    Operation::SubmitJobs,
    Operation::GetJob,
    Operation::WaitJobs,
    Operation::CancelJob,
    Operation::RetryJob,
    Operation::GetJobLogs,
    Operation::ListJobAttempts,
    Operation::GetRun,
];

/// The object of an operation. It need not exist.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Resource<'a> {
    /// No particular resource: the operation covers many, or its request has not been read yet.
    Any,
    /// The cluster as a whole, with its members, settings and tokens.
    Cluster,
    Job(JobId),
    /// An action, with its queue, its config and its new jobs.
    Action(&'a str),
    Cron(&'a CronKey),
    Set(&'a str),
    Worker(WorkerId),
    Check(&'a str),
    Notifier(&'a str),
    /// A team, with its secrets.
    Team(&'a str),
}

impl Api {
    /// Checks that the caller may apply the operation to the resource.
    pub(crate) async fn authorize(
        &self,
        caller: &Caller,
        operation: Operation,
        resource: Resource<'_>,
    ) -> Result<(), ApiError> {
        let view = View::of(&caller.auth, operation);
        let mut outcome = check_rights(&caller.auth, &view, operation, resource);
        // A run's jobs are limited to its descendants below.
        let is_job_of_run = caller.parent().is_some() && matches!(resource, Resource::Job(_));
        if outcome.is_ok() && !view.is_all() && !is_job_of_run {
            outcome = Box::pin(self.check_in_view(caller, &view, operation, resource)).await;
        }
        if let (Ok(()), Some(run), Resource::Job(id)) = (&outcome, caller.parent(), resource) {
            // A run may read its own job, but not change it.
            if id != run.job || matches!(operation, Operation::CancelJob | Operation::RetryJob) {
                outcome = Box::pin(self.check_descendant(caller, run.job, id)).await;
            }
        }
        outcome.inspect_err(|error| tracing::debug!(?operation, %resource, %error, "access denied"))
    }

    /// Checks that a resource belongs to one of the caller's teams. The error is the same whether it belongs to another
    /// team or does not exist.
    async fn check_in_view(
        &self,
        caller: &Caller,
        view: &View,
        operation: Operation,
        resource: Resource<'_>,
    ) -> Result<(), ApiError> {
        if let Resource::Job(id) = resource {
            if id == HIDDEN_ID && view.names_actions() {
                let user = caller.user().unwrap_or_default();
                return Err(ApiError::NotAuthorized(format!(
                    "user {user}: the job with this unique key is not yours, so this token cannot read it"
                )));
            }
            let job = self.existing(id).await?;
            if self.is_job_in_view(caller, view, &job).await? {
                return Ok(());
            }
            // A caller that may read the job is told which role it lacks.
            let readable = View::of(&caller.auth, Operation::GetJob);
            if !self.is_job_in_view(caller, &readable, &job).await? {
                return Err(ApiError::NoSuchJob(id.to_string()));
            }
        } else if self.replica.with_state(|state| is_in_view(state, view, resource)) {
            return Ok(());
        } else {
            // The resource may have just been declared through another replica.
            self.barrier().await?;
            if self.replica.with_state(|state| is_in_view(state, view, resource)) {
                return Ok(());
            }
        }
        let (user, role) = (caller.user().unwrap_or_default(), operation.role());
        let problem = if let Resource::Cluster = resource {
            format!(
                "without a team, this requires the role {role} in the whole cluster; name your team, as with --team"
            )
        } else if let Resource::Team(_) = resource {
            format!("the token does not have the role {role} in {resource}")
        } else {
            format!("{resource} does not belong to a team in which the token has the role {role}")
        };
        Err(ApiError::NotAuthorized(format!("user {user}: {problem}")))
    }

    /// Checks that the job `id` descends from the job `own`, or is or descends from one of its follow-ups.
    async fn check_descendant(
        &self,
        caller: &Caller,
        own: JobId,
        id: JobId,
    ) -> Result<(), ApiError> {
        if id == HIDDEN_ID {
            return Err(ApiError::NotAuthorized(format!(
                "the job with this unique key is not a descendant of job {own}, which owns this token"
            )));
        }
        let is_live = |state: &State| state.ancestors(id).any(|job| job.id == own);
        if self.replica.with_state(is_live) {
            return Ok(());
        }
        let mut next = match self.existing(id).await {
            // A run could compute such an id from a guessed key, so it must not learn whether the job exists.
            Err(ApiError::NoSuchJob(_)) if is_from_key(id) => None,
            found => Some(found?),
        };
        // A finished job's ancestors may be in history. `GENERATIONS_MAX` bounds the chain.
        for _ in 0..=GENERATIONS_MAX {
            let Some(job) = next else { break };
            if job.extra().parent == Some(own) || caller.has_submitted(&job) {
                return Ok(());
            }
            // An earlier try's child, or a retry of it by hand, may stand for one that this run has submitted.
            let mut parent = job.extra().parent;
            if parent.is_none() && caller.retried_parent().is_some() {
                parent = self.stored(Some(job.first())).await?.and_then(|it| it.extra().parent);
            }
            let Some(parent) = parent else { break };
            next = self.replica.applied_job(parent).await.map_err(ApiError::from_read_error)?;
            if next.as_ref().is_some_and(|parent| caller.is_try_of(parent)) {
                return Ok(());
            }
        }
        let message = format!("job {id} is not a descendant of job {own}, which owns this token");
        Err(ApiError::NotAuthorized(message))
    }
}

fn is_in_view(state: &State, view: &View, resource: Resource<'_>) -> bool {
    match resource {
        Resource::Any => true,
        Resource::Cluster | Resource::Worker(_) | Resource::Job(_) => false,
        Resource::Action(action) => view.has_action(state, action),
        Resource::Cron(key) => view.has_action(state, &key.action),
        Resource::Set(set) => view.has_set(state, set),
        Resource::Team(team) => view.has_team(Some(&team.into())),
        Resource::Check(name) => {
            view.has_rule(state, &RuleKey::Alerts(Subject::Check(name.to_owned())))
        }
        Resource::Notifier(name) => view.has_rule(state, &RuleKey::Notifier(name.to_owned())),
    }
}

/// Explains why a token may not use an operation on any resource.
fn missing_role(token: &Token, operation: Operation) -> String {
    let (user, needed) = (&token.user, operation.role());
    let place = match (token.role, View::is_for_teams(operation)) {
        (Some(role), _) if token.grants.is_empty() => {
            return format!(
                "user {user}: this operation requires the role {needed}, but the token has {role}"
            );
        }
        (_, true) => "in a team or in the whole cluster",
        (_, false) => "in the whole cluster",
    };
    format!(
        "user {user}: this operation requires the role {needed} {place}, which the token does not have"
    )
}

/// Makes the part of the decision that needs no state.
fn check_rights(
    auth: &Auth,
    view: &View,
    operation: Operation,
    resource: Resource<'_>,
) -> Result<(), ApiError> {
    let reason = match auth {
        Auth::Open => return Ok(()),
        Auth::User(_) if !view.is_empty() => return Ok(()),
        Auth::User(token) => missing_role(token, operation),
        Auth::Run(run) if run.may_back_up && operation == Operation::Backup => return Ok(()),
        Auth::Run(_) if RUN_OPERATIONS.contains(&operation) => return Ok(()),
        Auth::Run(run) => beyond_run_token(&run.name),
        Auth::Trigger { user } => {
            format!("{user}: a webhook can only start the job of its trigger")
        }
        Auth::Check { user, check } => match (operation, resource) {
            (Operation::ReportCheck, Resource::Any) => return Ok(()),
            (Operation::ReportCheck, Resource::Check(name)) if name == check => return Ok(()),
            _ => format!("{user}: a check URL can only be used to send reports"),
        },
    };
    Err(ApiError::NotAuthorized(reason))
}

fn beyond_run_token(name: &str) -> String {
    format!(
        "{name}: a run token can only submit jobs, and read, update or cancel the job's descendants"
    )
}

/// One call of an operation, by a caller that may use the operation on at least some resource.
#[derive(Clone)]
pub(crate) struct Call {
    api: Arc<Api>,
    caller: Caller,
    operation: Operation,
    /// When a long poll has to end, so that its answer arrives before the caller's deadline.
    pub(crate) answer_by: Option<tokio::time::Instant>,
}

impl Call {
    pub(crate) fn replica(&self) -> stint_consensus::Replica {
        self.api.replica.clone()
    }

    pub(crate) async fn begin(
        api: Arc<Api>,
        mut caller: Caller,
        operation: Operation,
    ) -> Result<Self, ApiError> {
        caller.view = View::of(&caller.auth, operation);
        api.authorize(&caller, operation, Resource::Any).await?;
        Ok(Self { api, caller, operation, answer_by: None })
    }

    pub(crate) fn operation(&self) -> Operation {
        self.operation
    }

    /// Authorizes the call for a resource, and returns what a handler needs to carry it out.
    pub(crate) async fn authorize(
        &self,
        resource: Resource<'_>,
    ) -> Result<(&Arc<Api>, &Caller), ApiError> {
        let outcome = self.api.authorize(&self.caller, self.operation, resource).await;
        if let (Err(_), Resource::Job(id)) = (&outcome, resource) {
            self.caller.set_job(id);
        }
        outcome.map(|()| (&self.api, &self.caller))
    }

    /// Refuses a run token, for a part of an operation that only users may use.
    pub(crate) fn refuse_run_token(&self) -> Result<(), ApiError> {
        let Auth::Run(run) = &self.caller.auth else { return Ok(()) };
        Err(ApiError::NotAuthorized(beyond_run_token(&run.name)))
    }

    /// Replaces the former names of actions, so that each submission is authorized for the action that would run.
    pub(crate) fn resolve_aliases(&self, jobs: &mut [Submission]) {
        self.api.replica.with_state(|state| {
            for job in jobs {
                state.resolve_alias(&mut job.spec.action);
            }
        });
    }

    /// Resolves a full job id or a unique prefix, so that the job can be authorized.
    pub(crate) async fn resolve_job_id(&self, text: &str) -> Result<JobId, ApiError> {
        self.api.resolve_job_id(&self.caller, text).await
    }

    /// Waits for the slot that decoding a large request needs.
    pub(crate) async fn acquire_page_slot(&self) -> Result<Slot, stint_consensus::Error> {
        self.api.acquire_page_slot(&self.caller).await
    }
}

impl fmt::Display for Resource<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Any => f.write_str("any"),
            Self::Cluster => f.write_str("cluster"),
            Self::Job(id) => write!(f, "job {id}"),
            Self::Action(name) => write!(f, "action {:?}", truncate_action(name)),
            Self::Cron(key) => write!(f, "schedule of {:?}", truncate_action(&key.action)),
            Self::Set(name) => write!(f, "set {:?}", shown(name)),
            Self::Worker(id) => write!(f, "worker {id}"),
            Self::Check(name) => write!(f, "check {:?}", shown(name)),
            Self::Team(name) => write!(f, "team {:?}", shown(name)),
            Self::Notifier(name) => write!(f, "notifier {:?}", shown(name)),
        }
    }
}
