//! The part of the cluster that a caller may see or change.
//!
//! A token with a sufficient role in the whole cluster has everything in [`View`]. Any other token has its teams and
//! actions, and only in the operations that are listed here. A new operation is therefore refused to teams until its
//! handler filters by team and it is added to a list.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stint_core::limits::GENERATIONS_MAX;
use stint_core::{
    ActionName, DeclaredAction, DeclaredRule, Filter, Grants, Job, JobId, Profile, Role, RuleKey,
    State, TeamName, Worker,
};

use super::access::Auth;
use super::{Api, ApiError, Caller};
use crate::limits::ORIGINS_FOLLOWED_MAX;
use crate::operation::Operation;

/// The operations that a role in a team allows. Each authorizes a resource that has a team, or filters by [`View`].
const TEAM_OPERATIONS: &[Operation] = &[
    Operation::ListJobs,
    Operation::SubmitJob,
    Operation::SubmitJobs,
    Operation::GetJob,
    Operation::WaitJobs,
    Operation::DeleteJob,
    Operation::CancelJob,
    Operation::RetryJob,
    Operation::BulkJobs,
    Operation::ListFailures,
    Operation::DismissJob,
    Operation::GetJobLogs,
    Operation::ListJobAttempts,
    Operation::ListJobNotifications,
    Operation::GetRun,
    Operation::ListRuns,
    Operation::ResumeJob,
    Operation::ApproveJob,
    Operation::RejectJob,
    Operation::ListWorkers,
    Operation::ListQueues,
    Operation::PauseQueue,
    Operation::ResumeQueue,
    Operation::ListMaintenance,
    Operation::StartMaintenance,
    Operation::EndMaintenance,
    Operation::ListCrons,
    Operation::PutCron,
    Operation::GetCron,
    Operation::DeleteCron,
    Operation::PauseCron,
    Operation::ResumeCron,
    Operation::RunCron,
    Operation::StartBackfill,
    Operation::CancelBackfill,
    Operation::GetCronHistory,
    Operation::PreviewSchedule,
    Operation::ListActions,
    Operation::GetAction,
    Operation::GetActionStats,
    Operation::GetCronStats,
    Operation::ListRunSummaries,
    Operation::GetOverview,
    Operation::GetTimeline,
    Operation::ListActionConfigs,
    Operation::PutActionConfig,
    Operation::GetActionConfig,
    Operation::DeleteActionConfig,
    Operation::GetDeclarations,
    Operation::Declare,
    Operation::ListRevisions,
    Operation::GetRevision,
    Operation::ListTeams,
    Operation::GetAttention,
    Operation::ListChecks,
    Operation::ReportCheck,
    Operation::CreateCheckUrl,
    Operation::ListNotifiers,
    Operation::TestNotifier,
    Operation::GetSettings,
    Operation::GetClusterStatus,
    Operation::GetStatistics,
    Operation::GetAuthority,
    Operation::Watch,
    Operation::ListSecrets,
    Operation::SetSecret,
    Operation::DeleteSecret,
    Operation::GetCaller,
];

/// The operations that a token allows on the actions that it names: submitting jobs, and following its user's jobs by id.
/// It can list only the steps of a run, and `Api::decide` limits its approvals.
const ACTION_OPERATIONS: &[Operation] = &[
    Operation::ListJobs,
    Operation::SubmitJob,
    Operation::SubmitJobs,
    Operation::GetJob,
    Operation::WaitJobs,
    Operation::GetJobLogs,
    Operation::ListJobAttempts,
    Operation::GetRun,
    Operation::ApproveJob,
    Operation::RejectJob,
    Operation::GetCaller,
];

/// The teams and actions that a caller has in one operation. `None` is the whole cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct View(Option<Arc<Grants>>);

impl View {
    pub(crate) const ALL: Self = Self(None);

    pub(super) fn of(auth: &Auth, operation: Operation) -> Self {
        let needed = operation.role();
        let mut grants = Grants::default();
        match auth {
            Auth::Open | Auth::Check { .. } | Auth::Trigger { .. } => return Self::ALL,
            Auth::User(token) if token.role >= Some(needed) => return Self::ALL,
            Auth::User(token) => {
                if TEAM_OPERATIONS.contains(&operation) {
                    grants.teams.clone_from(&token.grants.teams);
                    grants.teams.retain(|_, role| *role >= needed);
                }
                if ACTION_OPERATIONS.contains(&operation) {
                    grants.actions.clone_from(&token.grants.actions);
                }
            }
            Auth::Run(run) => match &run.team {
                Some(team) => grants.teams.extend([(team.clone(), Role::Operator)]),
                None => return Self::ALL,
            },
        }
        Self(Some(Arc::new(grants)))
    }

    /// Returns whether the operation is open to teams at all.
    pub(super) fn is_for_teams(operation: Operation) -> bool {
        TEAM_OPERATIONS.contains(&operation)
    }

    pub(crate) const fn is_all(&self) -> bool {
        self.0.is_none()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.as_deref().is_some_and(Grants::is_empty)
    }

    /// Checks for a team. `None` is the cluster itself.
    pub(crate) fn has_team(&self, team: Option<&TeamName>) -> bool {
        self.0
            .as_ref()
            .is_none_or(|grants| team.is_some_and(|team| grants.teams.contains_key(team)))
    }

    /// Checks whether a token names actions, in addition to its teams.
    pub(super) fn names_actions(&self) -> bool {
        self.0.as_ref().is_some_and(|grants| !grants.actions.is_empty())
    }

    /// Checks for an action, with its crons, queue and config. [`Api::is_job_in_view`] decides about its jobs.
    pub(crate) fn has_action(&self, state: &State, action: &str) -> bool {
        self.0.as_ref().is_none_or(|grants| {
            grants.actions.contains(action) || self.has_team(state.team_of_action(action))
        })
    }

    pub(crate) fn has_set(&self, state: &State, set: &str) -> bool {
        self.is_all() || self.has_team(state.team_of_set(set))
    }

    /// Checks for a notifier, shared limit or check.
    pub(crate) fn has_rule(&self, state: &State, key: &RuleKey) -> bool {
        self.is_all() || self.has_team(state.team_of_rule(key))
    }

    /// Returns the actions in view, including removed ones, or `None` for the whole cluster.
    pub(crate) fn actions(&self, state: &State) -> Option<BTreeSet<ActionName>> {
        let grants = self.0.as_ref()?;
        let of_teams = grants.teams.keys().filter_map(|team| state.actions_of_team(team));
        Some(of_teams.flatten().chain(&grants.actions).cloned().collect())
    }

    /// Returns the names in [`Self::actions`] that sort after `after`.
    pub(crate) fn actions_after(&self, state: &State, after: &str) -> Option<BTreeSet<ActionName>> {
        let mut actions = self.actions(state)?;
        actions.retain(|action| action.as_str() > after);
        Some(actions)
    }

    /// Returns the teams in view, or `None` for the whole cluster.
    pub(super) fn teams(&self) -> Option<Vec<&TeamName>> {
        Some(self.0.as_ref()?.teams.keys().collect())
    }

    /// Returns the rules in view, sorted by key.
    pub(super) fn rules<'a>(
        &self,
        state: &'a State,
    ) -> Box<dyn Iterator<Item = &'a Arc<DeclaredRule>> + 'a> {
        match self.teams() {
            Some(teams) => Box::new(state.rules_of_teams(&teams).into_iter()),
            None => Box::new(state.rules()),
        }
    }

    /// Returns the only team, if the view is exactly one.
    pub(super) fn only_team(&self) -> Option<&TeamName> {
        let teams = &self.0.as_ref()?.teams;
        teams.keys().next().filter(|_| teams.len() == 1)
    }

    /// Returns the declared actions in view, sorted by name.
    pub(super) fn declared_actions(&self, state: &State) -> Vec<Arc<DeclaredAction>> {
        match self.actions(state) {
            Some(own) => {
                own.iter().filter_map(|name| state.declared_action(name)).cloned().collect()
            }
            None => state.declared_actions().cloned().collect(),
        }
    }

    /// Returns the workers in view, as the caller may see them, sorted by id.
    pub(super) fn workers(&self, state: &State) -> Vec<Arc<Worker>> {
        let Some(teams) = self.teams() else { return state.workers().cloned().collect() };
        let invited = teams.into_iter().flat_map(|team| state.workers_of_team(Some(team)));
        let invited: BTreeMap<_, _> = invited.map(|worker| (worker.id, worker)).collect();
        invited.into_values().filter_map(|worker| self.worker(state, worker)).collect()
    }

    /// Returns the worker as the caller may see it, or `None` if it runs no jobs of the caller's teams. A team does not
    /// see the worker's own actions, or its warnings, which may name any action.
    pub(super) fn worker(&self, state: &State, worker: &Arc<Worker>) -> Option<Arc<Worker>> {
        let Some(grants) = &self.0 else { return Some(Arc::clone(worker)) };
        let mut teams = grants.teams.keys().filter_map(|team| state.team(team));
        teams.any(|team| state.works_for(worker, team)).then(|| {
            let profile = worker.profile.as_deref();
            let profile = profile.map(|it| {
                Arc::new(Profile { warnings: Vec::new(), reserves: Vec::new(), ..it.clone() })
            });
            Arc::new(Worker { actions: Arc::default(), profile, ..(**worker).clone() })
        })
    }
}

impl Api {
    /// Limits a job filter to the caller's actions.
    pub(super) async fn within_view(
        &self,
        caller: &Caller,
        filter: Filter,
    ) -> Result<Filter, ApiError> {
        if caller.view().is_all() {
            return Ok(filter);
        }
        self.barrier().await?;
        let actions = self.replica.with_state(|state| caller.view().actions(state));
        Ok(Filter { actions: actions.map(Arc::new), ..filter })
    }

    /// Like [`Self::within_view`], for a list of jobs. The actions that a token names add only the steps of a run and
    /// the items of a fan-out, if the filter has that job as its `parent`.
    pub(super) async fn within_list_view(
        &self,
        caller: &Caller,
        filter: Filter,
    ) -> Result<Filter, ApiError> {
        let Some(grants) = caller.view().0.as_deref().filter(|it| !it.actions.is_empty()) else {
            return self.within_view(caller, filter).await;
        };
        self.barrier().await?;
        let teams = View(Some(Arc::new(Grants { actions: BTreeSet::new(), ..grants.clone() })));
        let mut actions = self.replica.with_state(|state| teams.actions(state)).unwrap_or_default();
        let parent = match filter.parent {
            Some(id) => self.replica.applied_job(id).await.map_err(ApiError::from_read_error)?,
            None => None,
        };
        if let Some(parent) = parent
            && self.is_own_job(caller, grants, &parent).await?
        {
            let steps = parent.workflow_run().into_iter().flat_map(|run| run.workflow.steps());
            actions.extend(steps.map(|step| step.action.clone()));
            actions.extend(parent.fan_out().map(|_| parent.spec.action.clone()));
        }
        if actions.is_empty() && teams.is_empty() {
            let user = caller.user().unwrap_or_default();
            return Err(ApiError::NotAuthorized(format!(
                "user {user}: a token for actions can list only the steps of their runs; name one as `parent`"
            )));
        }
        Ok(Filter { actions: Some(Arc::new(actions)), ..filter })
    }

    /// Checks whether a job belongs to one of the view's teams, or is the caller's own job of one of its actions.
    pub(super) async fn is_job_in_view(
        &self,
        caller: &Caller,
        view: &View,
        job: &Arc<Job>,
    ) -> Result<bool, ApiError> {
        let Some(grants) = &view.0 else { return Ok(true) };
        if self.replica.with_state(|state| view.has_team(state.team_of_action(&job.spec.action))) {
            return Ok(true);
        }
        self.is_own_job(caller, grants, job).await
    }

    async fn is_own_job(
        &self,
        caller: &Caller,
        grants: &Grants,
        job: &Arc<Job>,
    ) -> Result<bool, ApiError> {
        Ok(self.is_of_named_action(grants, job).await? && self.stems_from(caller, job).await?)
    }

    /// Checks whether the caller's user submitted a job, or an earlier job that has led to it.
    async fn stems_from(&self, caller: &Caller, job: &Arc<Job>) -> Result<bool, ApiError> {
        let mut next = Some(Arc::clone(job));
        for _ in 0..=ORIGINS_FOLLOWED_MAX {
            let Some(job) = next else { break };
            if caller.is_submitter_of(&job) {
                return Ok(true);
            }
            let retried = [job.first(), job.retry_from].into_iter().find(|id| *id != job.id);
            let Some(origin) = job.extra().parent.or(job.extra().submitted_by).or(retried) else {
                break;
            };
            next = self.replica.applied_job(origin).await.map_err(ApiError::from_read_error)?;
        }
        Ok(false)
    }

    /// Checks whether a job, or a run of which it is a step at any depth, is of an action that the token names.
    async fn is_of_named_action(&self, grants: &Grants, job: &Arc<Job>) -> Result<bool, ApiError> {
        let mut next = (!grants.actions.is_empty()).then(|| Arc::clone(job));
        for _ in 0..=GENERATIONS_MAX {
            let Some(job) = next else { break };
            if grants.actions.contains(&job.spec.action) {
                return Ok(true);
            }
            let Some(run) = job.step().map(|link| link.run) else { break };
            next = self.replica.applied_job(run).await.map_err(ApiError::from_read_error)?;
        }
        Ok(false)
    }

    /// Returns the jobs that are in the caller's view, as far as this replica has applied the log.
    pub(super) async fn jobs_in_view(
        &self,
        caller: &Caller,
        ids: Vec<JobId>,
    ) -> Result<BTreeSet<JobId>, ApiError> {
        let mut own = BTreeSet::new();
        for id in ids {
            let job = self.replica.applied_job(id).await.map_err(ApiError::from_read_error)?;
            let Some(job) = job else { continue };
            if self.is_job_in_view(caller, caller.view(), &job).await? {
                own.insert(id);
            }
        }
        Ok(own)
    }
}
