//! Measures the use of each [`Quota`], by one team and by the whole cluster.
//!
//! The quotas of the queue have counters. The others are summed over the team's declarations, but only when the limit
//! may be near.

use std::collections::BTreeSet;

use crate::record::bounds::count;
use crate::record::{
    ActionName, DeclaredRule, OldRule, Quota, QuotaUse, Refusal, Rule, StoredSecret, TeamName,
    limits,
};
use crate::state::State;
use crate::state::declared::bytes_of;

impl State {
    /// Checks that the action's team, if it has one, may use `more` of a resource.
    pub(crate) fn check_quota(&self, action: &str, quota: Quota, more: u64) -> Result<(), Refusal> {
        self.team_of_action(action).map_or(Ok(()), |team| self.check_team_quota(team, quota, more))
    }

    pub(crate) fn check_team_quota(
        &self,
        team: &TeamName,
        quota: Quota,
        more: u64,
    ) -> Result<(), Refusal> {
        if more == 0 || self.level.replays(OldRule::NoQuotas) {
            return Ok(());
        }
        // Within this total, every team is within its default share.
        let plenty = quota.capacity().map_or(0, Quota::default_share).min(quota.ceiling());
        if self.total_use(quota) + more <= plenty && self.quota_setting(team, quota).is_none() {
            return Ok(());
        }
        self.quota_use(team, quota).map_or(Ok(()), |it| it.check(team, more))
    }

    /// Returns a team's use of a resource, or `None` if its capacity depends on a replica's host.
    pub fn quota_use(&self, team: &TeamName, quota: Quota) -> Option<QuotaUse> {
        if quota.is_percent() {
            return Some(self.percent_use(team, quota));
        }
        self.with_limit(team, quota, self.amount_used(team, quota))
    }

    /// Returns the amount that a team uses. For storage, this leaves out the jobs in history.
    pub fn amount_used(&self, team: &TeamName, quota: Quota) -> u64 {
        self.amount_with(team, self.actions_of_team(team).unwrap_or(&BTreeSet::new()), quota)
    }

    /// Returns the limit in the team's table.
    pub fn quota_setting(&self, team: &str, quota: Quota) -> Option<u64> {
        self.team(team)?.quotas.get(&quota).copied()
    }

    /// Adds the limit to the amount that a team uses now.
    pub(crate) fn with_limit(&self, team: &str, quota: Quota, used: u64) -> Option<QuotaUse> {
        let available =
            quota.capacity()?.saturating_sub(self.total_use(quota).saturating_sub(used));
        let setting = self.quota_setting(team, quota);
        let limit = setting.unwrap_or(Quota::default_share(available)).min(quota.ceiling());
        Some(QuotaUse { quota, used, limit, is_set: setting.is_some() })
    }

    /// Returns the amount that a team uses if it owns these actions.
    pub(crate) fn amount_with(
        &self,
        team: &TeamName,
        actions: &BTreeSet<ActionName>,
        quota: Quota,
    ) -> u64 {
        let usage = self.team_usage(team);
        let jobs = count(usage.running + usage.waiting);
        let declared = || actions.iter().filter_map(|name| self.declared.for_jobs(name));
        let crons = || actions.iter().flat_map(|name| self.crons.of_action(name));
        let rules = || {
            let keys = self.sets_of_team(team).flat_map(|set| self.rules.keys_of_set(set));
            keys.filter_map(|key| self.rule(key))
        };
        let is_own = |action: &&ActionName| actions.contains(*action);
        match quota {
            Quota::Jobs => jobs,
            Quota::CapacityPercent | Quota::LimitPercent => self.percent_use(team, quota).used,
            Quota::ParameterBytes => usage.load.parameter_bytes,
            Quota::Dependencies => usage.load.dependencies,
            Quota::MemoryBytes => jobs * limits::ITEM_JOB_BYTES + usage.load.parameter_bytes,
            Quota::StorageBytes => usage.load.stored_bytes,
            Quota::Actions => count(declared().count()),
            Quota::ActionBytes => declared().map(|action| bytes_of(action)).sum(),
            Quota::ActionConfigs => count(self.action_configs.keys().filter(is_own).count()),
            Quota::Schedules => count(crons().count()),
            Quota::ScheduleBytes => crons().map(|cron| cron.bytes()).sum(),
            Quota::Calendars => {
                let owners = self.calendars.values().map(|it| self.team_of_set(&it.set));
                count(owners.filter(|owner| *owner == Some(team)).count())
            }
            Quota::Notifiers => count(rules().filter(|rule| is_notifier(rule)).count()),
            Quota::Rules => count(rules().count()),
            Quota::RuleBytes => rules().map(|rule| rule_bytes(rule)).sum(),
            Quota::Backfills => {
                let all = self.running_backfills().map(|it| &it.request.cron.action);
                count(all.filter(is_own).count())
            }
            Quota::PausedQueues => count(self.paused.keys().filter(is_own).count()),
            Quota::Secrets => count(self.secrets_of(Some(team)).count()),
            Quota::SecretBytes => self.secrets_of(Some(team)).map(|it| secret_bytes(it)).sum(),
        }
    }

    /// Returns the amount that counts towards [`Quota::capacity`].
    fn total_use(&self, quota: Quota) -> u64 {
        match quota {
            Quota::Jobs => count(self.jobs.len()),
            Quota::ParameterBytes => self.shared_parameter_bytes(),
            Quota::Dependencies => count(self.flows.dependencies.len()),
            Quota::MemoryBytes
            | Quota::StorageBytes
            | Quota::CapacityPercent
            | Quota::LimitPercent => 0,
            Quota::Actions => count(self.declared.len()),
            Quota::ActionBytes => self.declared.bytes(),
            Quota::ActionConfigs => count(self.action_configs.len()),
            Quota::Schedules => count(self.crons.len()),
            Quota::ScheduleBytes => self.crons.bytes(),
            Quota::Calendars => count(self.calendars.len()),
            // Notifiers sort before all other rules.
            Quota::Notifiers => count(self.rules().take_while(|rule| is_notifier(rule)).count()),
            Quota::Rules => count(self.rules.len()),
            Quota::RuleBytes => self.rules().map(|rule| rule_bytes(rule)).sum(),
            Quota::Backfills => count(self.running_backfills().count()),
            Quota::PausedQueues => count(self.paused.len()),
            Quota::Secrets => count(self.secrets().count()),
            Quota::SecretBytes => self.secrets().map(|it| secret_bytes(it)).sum(),
        }
    }

    /// Returns the bytes that count towards [`limits::LIVE_PARAMETER_BYTES_MAX`]. Released steps are never refused, so
    /// a team can exceed its quota. That excess must not take the part of the others.
    pub(crate) fn shared_parameter_bytes(&self) -> u64 {
        let share = Quota::default_share(limits::LIVE_PARAMETER_BYTES_MAX);
        if self.parameter_bytes <= share || self.level.replays(OldRule::NoQuotas) {
            return self.parameter_bytes;
        }
        let excess = self.teams().map(|(name, team)| {
            let most = team.quotas.get(&Quota::ParameterBytes).map_or(share, |it| share.max(*it));
            self.team_usage(name).load.parameter_bytes.saturating_sub(most)
        });
        self.parameter_bytes - excess.sum::<u64>()
    }
}

const fn is_notifier(declared: &DeclaredRule) -> bool {
    matches!(declared.rule, Rule::Notifier(..))
}

fn rule_bytes(declared: &DeclaredRule) -> u64 {
    count(declared.rule.names().into_iter().map(str::len).sum())
}

fn secret_bytes(secret: &StoredSecret) -> u64 {
    count(secret.value.0.len())
}
