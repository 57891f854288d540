//! Holds the workflows of a team that is at its `storage_bytes`.
//!
//! A replica refuses new jobs itself, but steps, items and notifications are created here. So the leader reports the
//! full teams through the log.
//!
//! A run that holds a limit of the cluster continues to its end. Holding it would stop the other users of that limit,
//! and taking its slot away would let them see its half-done work.

use crate::record::{ConsequenceKind, Job, JobId, OldRule, Subject, TeamName, limits};
use crate::state::State;

impl State {
    /// Returns the teams that the leader has last reported as full.
    pub fn full_teams(&self) -> impl Iterator<Item = &TeamName> {
        self.teams.accounts().filter(|it| it.messages_over_storage.is_some()).map(|it| &it.name)
    }

    /// Checks whether the action's team is full.
    pub(crate) fn lacks_storage(&self, action: &str) -> bool {
        self.team_of_action(action).and_then(|team| self.messages_over_storage(team)).is_some()
    }

    /// Returns the started runs and fan-outs of full teams.
    pub(crate) fn flows_without_storage(&self) -> Vec<JobId> {
        if self.full_teams().next().is_none() {
            return Vec::new();
        }
        let running = self.flows.running.iter().filter_map(|id| self.jobs.get(id));
        running.filter(|job| self.lacks_storage(&job.spec.action)).map(|job| job.id).collect()
    }

    /// Has the queued runs examined again after a change to teams, and those of `held` that may continue now.
    pub(crate) fn continue_flows(&mut self, held: Vec<JobId>) {
        self.queue.reconsider_all_runs();
        for id in held {
            if !self.job_lacks_storage(id) {
                self.consequences.defer(ConsequenceKind::Review.of(id));
            }
        }
    }

    /// Checks whether a run or fan-out has to wait until its team has storage.
    pub(crate) fn job_lacks_storage(&self, id: JobId) -> bool {
        self.has_teams()
            && self.jobs.get(&id).is_some_and(|job| {
                self.lacks_storage(&job.spec.action) && !self.keeps_limit_from_others(job)
            })
    }

    /// Checks whether the job, or a run above it, holds a slot of a shared limit that the job's team does not own.
    fn keeps_limit_from_others(&self, job: &Job) -> bool {
        if self.level.replays(OldRule::FullTeamsHoldLimits) {
            return false;
        }
        let team = self.team_of_action(&job.spec.action);
        std::iter::once(job)
            .chain(self.ancestors(job.id).map(AsRef::as_ref))
            .filter(|run| run.is_started_workflow())
            .flat_map(|run| self.limiters.shared(&run.spec.action))
            .filter_map(|limit| self.rule(limit.key))
            .any(|rule| self.team_of_set(&rule.set) != team)
    }

    /// Counts a notification, if the team of its subject is full.
    pub(crate) fn count_message(&mut self, subject: &Subject) {
        if let Some(team) = self.team_of_subject(subject).cloned()
            && let Some(account) = self.teams.accounts.get_mut(&team)
            && let Some(sent) = &mut account.messages_over_storage
        {
            *sent += 1;
        }
    }

    pub(super) fn has_storage_for_message(&self, team: &str) -> bool {
        self.messages_over_storage(team) < Some(limits::NOTIFICATIONS_OVER_STORAGE_MAX)
    }

    fn messages_over_storage(&self, team: &str) -> Option<u32> {
        self.teams.accounts.get(team)?.messages_over_storage
    }
}
