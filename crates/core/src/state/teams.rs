//! Maps sets and actions to their teams, and counts each team's jobs for its quotas.
//!
//! Without teams all maps are empty, and each lookup ends at once.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::record::bounds::count;
use crate::record::{
    ActionName, DeclaredAction, DeclaredRule, Job, LeaseId, OldRule, Quota, Refusal, Rule, RuleKey,
    SENDER_PREFIX, SetName, Subject, Team, TeamAccount, TeamId, TeamName, TokenId, Topic, Worker,
    WorkerId,
};
use crate::state::limiters::Limiters;
use crate::state::shares::Shares;
use crate::state::{Load, State, WaitReason};

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Teams {
    /// One for each team, and one with an empty name if there are teams.
    pub(super) accounts: BTreeMap<TeamName, TeamAccount>,
    /// The inverse of [`TeamAccount::actions`].
    owners: BTreeMap<ActionName, TeamName>,
    usage: BTreeMap<TeamName, TeamUsage>,
    /// The number of leases that each team holds on each worker, without zeros.
    runs: BTreeMap<(WorkerId, TeamName), u64>,
    pub(super) shares: Shares,
}

/// The unfinished jobs of a team.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct TeamUsage {
    /// The jobs that hold a lease.
    pub running: usize,
    /// All others.
    pub waiting: usize,
    pub(super) load: Load,
}

impl TeamUsage {
    const fn count_of(&mut self, is_running: bool) -> &mut usize {
        if is_running { &mut self.running } else { &mut self.waiting }
    }
}

impl Teams {
    pub(crate) fn is_empty(&self) -> bool {
        self.accounts.is_empty()
    }

    pub(crate) fn accounts(&self) -> impl Iterator<Item = &TeamAccount> {
        self.accounts.values()
    }

    /// Returns the usage of the action's team.
    pub(super) fn usage_for(&mut self, action: &str) -> Option<&mut TeamUsage> {
        self.usage.get_mut(self.owners.get(action)?)
    }

    /// Counts a job that was created, changed or removed. `before` and `after` say whether it holds a lease, and are
    /// `None` while it is not in the state.
    pub(crate) fn count(&mut self, action: &str, before: Option<bool>, after: Option<bool>) {
        if before == after {
            return;
        }
        let Some(usage) = self.usage_for(action) else {
            return;
        };
        if let Some(is_running) = before {
            *usage.count_of(is_running) -= 1;
        }
        if let Some(is_running) = after {
            *usage.count_of(is_running) += 1;
        }
    }

    /// Counts a job whose lease has started or ended.
    pub(super) fn move_run(&mut self, job: &Job, from: Option<WorkerId>, to: Option<WorkerId>) {
        if from == to {
            return;
        }
        let Some(team) = self.owners.get(&job.spec.action) else { return };
        self.shares.move_capacity(team, &job.need(), from, to);
        // Such a job takes none of the worker's slots.
        if job.extra().attempts.last().is_some_and(|run| run.traits.is_shared()) {
            return;
        }
        if let Some(key) = from.map(|worker| (worker, team.clone()))
            && let Some(runs @ 2..) = self.runs.remove(&key)
        {
            self.runs.insert(key, runs - 1);
        }
        if let Some(worker) = to {
            *self.runs.entry((worker, team.clone())).or_default() += 1;
        }
    }

    /// Counts a job that has taken or freed a slot in the shared limits of its action.
    pub(super) fn count_slots(&mut self, limiters: &Limiters, job: &Job) {
        let action = job.spec.action.as_str();
        if let Some(team) = self.owners.get(action) {
            limiters.shared(action).for_each(|it| self.shares.count_slot(team, it.name, job));
        }
    }

    /// Records which teams are at their `storage_bytes`.
    pub(crate) fn set_full(&mut self, full: &BTreeSet<TeamName>) {
        for account in self.accounts.values_mut() {
            let sent = account.messages_over_storage.unwrap_or(0);
            account.messages_over_storage = full.contains(&account.name).then_some(sent);
        }
    }

    pub(super) fn runs_on(&self, worker: WorkerId, team: &TeamName) -> u64 {
        self.runs.get(&(worker, team.clone())).copied().unwrap_or(0)
    }

    /// Returns the account whose turn a job of this action uses. Notifications do not wait for a turn.
    pub(crate) fn account_for(&self, action: &str) -> Option<&TeamAccount> {
        if self.is_empty() || action.starts_with(SENDER_PREFIX) {
            return None;
        }
        self.accounts.get(self.owners.get(action).map_or("", TeamName::as_str))
    }

    /// Records that a job of this action got a lease.
    pub(crate) fn record_turn(&mut self, action: &str, lease: LeaseId) {
        if self.account_for(action).is_some()
            && let Some(account) =
                self.accounts.get_mut(self.owners.get(action).map_or("", TeamName::as_str))
        {
            account.last_lease = lease;
        }
    }
}

impl State {
    pub fn team(&self, name: &str) -> Option<&Team> {
        let rule = &self.rule(&RuleKey::Team(name.into()))?.rule;
        if let Rule::Team(_, team) = rule { Some(team) } else { None }
    }

    /// Returns the identity of each team.
    pub fn team_identities(&self) -> BTreeMap<TeamName, TeamId> {
        self.teams.accounts().map(|account| (account.name.clone(), account.identity)).collect()
    }

    /// Returns all teams, sorted by name.
    pub fn teams(&self) -> impl Iterator<Item = (&TeamName, &Team)> {
        self.rules.range(RuleKey::Team(TeamName::default())..).map_while(|(_, declared)| {
            if let Rule::Team(name, team) = &declared.rule { Some((name, team)) } else { None }
        })
    }

    /// Returns the team that owns a set, or `None` if the cluster does.
    pub fn team_of_set(&self, set: &str) -> Option<&TeamName> {
        let rule = &self.rule(&RuleKey::Owner(set.into()))?.rule;
        if let Rule::Owner(_, team) = rule { Some(team) } else { None }
    }

    /// Returns the team that owns an action and its jobs, even if the action has been removed.
    pub fn team_of_action(&self, action: &str) -> Option<&TeamName> {
        self.teams.owners.get(action)
    }

    /// Returns the team that owns a notifier, shared limit or check.
    pub fn team_of_rule(&self, key: &RuleKey) -> Option<&TeamName> {
        self.team_of_set(&self.rule(key)?.set)
    }

    /// Returns the team that owns an action, schedule or check.
    pub fn team_of_subject(&self, subject: &Subject) -> Option<&TeamName> {
        match subject.action() {
            Some(action) => self.team_of_action(action),
            None => self.team_of_rule(&RuleKey::Alerts(subject.clone())),
        }
    }

    /// Returns the actions of a team, including removed ones.
    pub fn actions_of_team(&self, team: &str) -> Option<&BTreeSet<ActionName>> {
        self.teams.accounts.get(team).map(|account| &account.actions)
    }

    /// Returns the sets that a team owns, sorted by name.
    pub fn sets_of_team(&self, team: &str) -> impl Iterator<Item = &SetName> {
        self.rules.sets_of(team)
    }

    /// Returns the rules of these teams, sorted by key.
    pub fn rules_of_teams(&self, teams: &[&TeamName]) -> Vec<&Arc<DeclaredRule>> {
        let sets = teams.iter().flat_map(|team| self.sets_of_team(team));
        let keys: BTreeSet<_> = sets.flat_map(|set| self.rules.keys_of_set(set)).collect();
        keys.into_iter().filter_map(|key| self.rule(key)).collect()
    }

    /// Returns the teams that may see the subject of an event. The state does not know the team of a deleted job.
    pub fn teams_of_topic<'a>(&'a self, topic: Topic<'a>) -> impl Iterator<Item = &'a TeamName> {
        let worker = if let Topic::Worker(worker) = topic { Some(worker) } else { None };
        let admitting = worker.into_iter().flat_map(|worker| {
            self.teams().filter(|(_, team)| self.works_for(worker, team)).map(|(name, _)| name)
        });
        topic.action().and_then(|action| self.team_of_action(action)).into_iter().chain(admitting)
    }

    pub fn has_teams(&self) -> bool {
        !self.teams.is_empty()
    }

    pub fn team_usage(&self, team: &str) -> TeamUsage {
        self.teams.usage.get(team).copied().unwrap_or_default()
    }

    /// Checks whether the action's team and the worker's teams, if there are any, let this worker run it.
    pub fn team_allows(&self, worker: &Worker, action: &str) -> bool {
        self.owner_admits(worker, action) && !self.is_dedicated_elsewhere(worker, action)
    }

    /// Checks whether the action's team, if it has one, lets this worker run it. A worker cannot replace a team's
    /// action with one from its own configuration.
    pub(super) fn owner_admits(&self, worker: &Worker, action: &str) -> bool {
        if self.teams.is_empty() && self.declared.leaving().len() == 0 {
            return true;
        }
        let Some(team) = self.team_of_action(action) else {
            // The jobs of a removed team never start, even under a later team of the same name.
            return self.declared.for_jobs(action).is_none_or(|action| action.team.is_none());
        };
        !worker.actions.contains_key(action)
            && self.team(team).is_some_and(|team| team.admits(worker))
    }

    /// Checks whether a worker receives an action: the teams' `workers` allow that, or it still runs such a job.
    /// `running` has the actions of its jobs.
    pub fn is_sent_to(
        &self,
        action: &DeclaredAction,
        worker: Option<&Worker>,
        running: &BTreeSet<&ActionName>,
    ) -> bool {
        let team = self.team_with_quotas(&action.name).and_then(|team| self.team(team));
        let is_allowed = match team.and_then(|team| team.workers.as_ref()) {
            Some(selector) => worker.is_some_and(|it| it.is_invited_as(selector)),
            None => worker.is_none_or(|it| !self.hides_definition(it, action)),
        };
        is_allowed || running.contains(&action.name)
    }

    /// Returns the job for which a run's token may act. All rights of such a token follow from the job's team, so the
    /// token is invalid once the job has left that team.
    pub fn job_of_valid_token(&self, token: TokenId) -> Option<&Arc<Job>> {
        let job = self.job_of_token(token)?;
        // This recognizes a team that was removed under `RightsOutliveOwners`.
        let declared_for = self.declared.for_jobs(&job.spec.action).and_then(|it| it.team.as_ref());
        let is_orphan = declared_for.is_some() && self.team_of_action(&job.spec.action).is_none();
        (!is_orphan && job.extra().disowned_lease != job.lease()).then_some(job)
    }

    /// Returns the team of an action, if the feature level has quotas.
    pub fn team_with_quotas(&self, action: &str) -> Option<&TeamName> {
        self.team_of_action(action).filter(|_| !self.level.replays(OldRule::NoQuotas))
    }

    /// Returns the number of jobs that the team may still start.
    pub(crate) fn free_slots_of_team(&self, team: &str) -> usize {
        let max = self.team(team).and_then(|team| team.max_running);
        max.map_or(usize::MAX, |max| {
            let max = usize::try_from(max.get()).unwrap_or(usize::MAX);
            max.saturating_sub(self.team_usage(team).running)
        })
    }

    /// Returns the wait reason if the job's team is at its `max_running`.
    pub(crate) fn why_team_is_full(&self, job: &Job) -> Option<WaitReason> {
        let name = &self.teams.account_for(&job.spec.action)?.name;
        let max_running = self.team(name)?.max_running?.get();
        (job.workflow_run().is_none() && self.free_slots_of_team(name) == 0)
            .then(|| WaitReason::Limit { of: RuleKey::Team(name.clone()), max_running })
    }

    /// Checks that the action's team may have `more` additional waiting jobs.
    pub(crate) fn check_team_has_space(&self, action: &str, more: usize) -> Result<(), Refusal> {
        let Some(name) = self.team_of_action(action) else { return Ok(()) };
        self.check_quota(action, Quota::Jobs, count(more))?;
        let Some(max) = self.team(name).and_then(|team| team.max_waiting) else { return Ok(()) };
        let limit = usize::try_from(max.get()).unwrap_or(usize::MAX);
        if self.team_usage(name).waiting + more > limit {
            return Err(Refusal::TeamQueueFull { team: name.to_string(), limit });
        }
        Ok(())
    }

    /// Builds the team indexes from these accounts. The cost depends on the actions and running jobs, and not on the
    /// queue length.
    pub(crate) fn build_teams(&self, accounts: Vec<TeamAccount>) -> Teams {
        let mut teams = Teams::default();
        for account in accounts {
            let (mut waiting, mut load) = (0, Load::default());
            for action in &account.actions {
                teams.owners.insert(action.clone(), account.name.clone());
                waiting += self.index.keys(Some(action), None).len();
                load.replace(Load::default(), self.loads.get(action).copied().unwrap_or_default());
            }
            teams.usage.insert(account.name.clone(), TeamUsage { running: 0, waiting, load });
            teams.shares.add_user(self, &account);
            teams.accounts.insert(account.name.clone(), account);
        }
        if !teams.is_empty() {
            let runs = self.workers.values().flat_map(|worker| worker.runs.keys());
            let running: BTreeSet<_> = runs.chain(&self.flows.running).collect();
            for job in running.into_iter().filter_map(|id| self.jobs.get(id)).map(Arc::as_ref) {
                teams.count(&job.spec.action, Some(false), Some(lease_holder(job).is_some()));
                teams.move_run(job, None, lease_holder(job));
                if job.holds_slot() {
                    teams.count_slots(&self.limiters, job);
                }
            }
        }
        teams
    }

    /// Checks that the counts match the jobs.
    pub(crate) fn teams_are_valid(&self) -> bool {
        self.teams == self.build_teams(self.teams.accounts().cloned().collect())
    }
}

/// Returns the worker on which the job has a slot. The other jobs of a series count as waiting.
pub(super) fn lease_holder(job: &Job) -> Option<WorkerId> {
    job.running_attempt().filter(|_| !job.shares_slot()).map(|attempt| attempt.worker)
}
