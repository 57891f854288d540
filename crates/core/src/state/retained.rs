//! Rules that were removed from the declarations, and are kept for unfinished jobs.
//!
//! `change/declare/retain.rs` decides which rules are kept and for how long. This module stores them, and counts the
//! references between them, so that releasing one does not need a scan of the others.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::record::{Alerts, CronId, CronKey, Notifier, Rule, RuleKey, Subject};
use crate::state::State;
use crate::state::maps::decrement;

/// A rule that is no longer declared, and is kept until the jobs that it applies to have finished.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RetainedRule {
    /// The rule. Alerts include the defaults that were in effect when they were removed.
    pub rule: Rule,
    /// For the alerts of a schedule, the deleted crons whose jobs they apply to; otherwise empty.
    pub crons: BTreeSet<CronId>,
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Retained {
    by_key: BTreeMap<RuleKey, Arc<RetainedRule>>,
    /// The number of retained rules that name each notifier or shared limit.
    references: BTreeMap<RuleKey, usize>,
    /// The schedule of each deleted cron. Jobs refer to their cron by its id.
    schedules: BTreeSet<(CronId, CronKey)>,
}

impl Retained {
    pub(crate) fn from_parts(rules: impl IntoIterator<Item = Arc<RetainedRule>>) -> Self {
        let mut all = Self::default();
        for rule in rules {
            all.put(rule);
        }
        all
    }

    pub(crate) fn get(&self, key: &RuleKey) -> Option<&RetainedRule> {
        self.by_key.get(key).map(Arc::as_ref)
    }

    pub(crate) fn values(&self) -> impl ExactSizeIterator<Item = &Arc<RetainedRule>> {
        self.by_key.values()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.by_key.is_empty()
    }

    /// Returns the retained notifiers, which sort before all other rules.
    pub(crate) fn notifiers(&self) -> impl Iterator<Item = (&String, &Notifier)> {
        self.values().map_while(|retained| {
            let Rule::Notifier(name, notifier) = &retained.rule else { return None };
            Some((name, notifier))
        })
    }

    /// Returns whether a retained notifier sends with this action.
    pub(crate) fn sends_with(&self, action: &str) -> bool {
        self.notifiers().any(|(_, notifier)| notifier.action == action)
    }

    /// Returns the schedule that a deleted cron of this action had: at most one, unless an id was used twice.
    pub(crate) fn schedules_of(
        &self,
        action: &str,
        cron: CronId,
    ) -> impl Iterator<Item = &CronKey> {
        let from = self.schedules.range((cron, CronKey::from(action))..);
        from.take_while(move |(id, key)| *id == cron && key.action == action).map(|(_, key)| key)
    }

    /// Adds a rule, or replaces the one with the same key.
    pub(crate) fn put(&mut self, retained: Arc<RetainedRule>) {
        let key = retained.rule.key();
        self.remove(&key);
        for needed in retained.rule.needs() {
            *self.references.entry(needed).or_default() += 1;
        }
        if let RuleKey::Alerts(Subject::Schedule(schedule)) = &key {
            self.schedules.extend(retained.crons.iter().map(|id| (*id, schedule.clone())));
        }
        self.by_key.insert(key, retained);
    }

    pub(crate) fn remove(&mut self, key: &RuleKey) -> Option<Arc<RetainedRule>> {
        let retained = self.by_key.remove(key)?;
        for needed in retained.rule.needs() {
            decrement(&mut self.references, &needed);
        }
        if let RuleKey::Alerts(Subject::Schedule(schedule)) = key {
            for id in &retained.crons {
                self.schedules.remove(&(*id, schedule.clone()));
            }
        }
        Some(retained)
    }
}

impl State {
    /// Returns the rules that are no longer declared, but still apply to unfinished jobs.
    pub fn retained_rules(&self) -> impl ExactSizeIterator<Item = &Arc<RetainedRule>> {
        self.retained.values()
    }

    /// Returns the declared rule with this key, or else the retained one.
    pub(crate) fn rule_in_force(&self, key: &RuleKey) -> Option<&Rule> {
        let declared = self.rule(key).map(|declared| &declared.rule);
        declared.or_else(|| self.retained.get(key).map(|retained| &retained.rule))
    }

    /// Returns the alerts that are kept for the jobs of a removed action or schedule. A schedule that was declared
    /// again has only its declared alerts.
    pub(crate) fn retained_alerts(&self, subject: &Subject) -> Option<&Alerts> {
        if self.retained.is_empty()
            || matches!(subject, Subject::Schedule(key) if self.crons.get(key).is_some())
        {
            return None;
        }
        let rule = &self.retained.get(&RuleKey::Alerts(subject.clone()))?.rule;
        if let Rule::Alerts(_, alerts) = rule { Some(alerts) } else { None }
    }

    /// Returns whether an unfinished job can still be affected by this retained rule.
    pub(crate) fn is_needed(&self, retained: &RetainedRule) -> bool {
        let key = retained.rule.key();
        let is_named = self.retained.references.contains_key(&key);
        match &retained.rule {
            Rule::Pool(..) => self.rule(&key).is_none() && is_named,
            Rule::Notifier(name, notifier) => {
                let is_sending =
                    self.index.has_jobs_of(&notifier.action) || self.storms.holds_back(name);
                self.rule(&key).is_none() && (is_named || is_sending)
            }
            // The action of a retained notifier keeps its limits between notifications.
            Rule::Limits(action, _) => self.rule(&key).is_none() && self.is_leaving(action),
            // Its alerts are not kept that long: they may refer to the same notifier, and the cycle would
            // never be released.
            Rule::Alerts(Subject::Action(action), _) => {
                self.is_leaving(action) && self.index.has_jobs_of(action)
            }
            Rule::Alerts(Subject::Schedule(schedule), _) => {
                retained.crons.iter().any(|id| self.index.of_cron(&schedule.action, *id).is_some())
            }
            Rule::Alerts(Subject::Check(_) | Subject::Condition(_), _)
            | Rule::Default(..)
            | Rule::Exclusive(_)
            | Rule::Shared(_)
            | Rule::RenamedFrom(..)
            | Rule::Team(..)
            | Rule::Owner(..)
            | Rule::Cluster(_) => false,
        }
    }

    /// Returns whether the action is no longer declared, but its definition is still kept.
    pub(crate) fn is_leaving(&self, action: &str) -> bool {
        self.declared.get(action).is_none() && self.declared.for_jobs(action).is_some()
    }

    /// Checks that each retained rule is needed, and that the rules it names exist.
    pub(crate) fn retained_rules_are_valid(&self) -> bool {
        let is_whole =
            |rule: &Rule| rule.needs().iter().all(|key| self.rule_in_force(key).is_some());
        self.retained.values().all(|one| self.is_needed(one) && is_whole(&one.rule))
            && self.retained == Retained::from_parts(self.retained.values().cloned())
    }
}
