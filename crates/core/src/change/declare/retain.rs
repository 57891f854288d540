//! Retains pruned rules for as long as unfinished jobs depend on them.
//!
//! A removed action keeps its limits and alerts, and a removed schedule keeps its alerts. Both also keep the
//! shared limits, notifiers and senders that those refer to. Alerts are stored with the defaults merged in,
//! so a set's `[defaults]` can be removed immediately. A rule that is removed from an action that still
//! exists is not retained: its jobs follow the current declarations, as after any other change.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::change::health;
use crate::record::bounds::at_most;
use crate::record::{
    ActionName, Alerts, CronKey, DeclaredChange, Event, OldRule, Refusal, Rule, RuleKey, Subject,
    limits,
};
use crate::state::{RetainedRule, State};

/// The rules and actions that a list of changes removes, and that jobs may still need.
#[derive(Default)]
pub(crate) struct Candidates {
    rules: Vec<RetainedRule>,
    /// The actions of all notifiers. A retained notifier needs its action even while that action has no jobs.
    senders: BTreeSet<ActionName>,
}

impl Candidates {
    /// Collects the candidates. Must be called before the changes are made.
    pub(crate) fn of(state: &State, changes: &[DeclaredChange]) -> Result<Self, Refusal> {
        if state.level.replays(OldRule::RulesEndAtOnce) || state.has_no_rules() {
            return Ok(Self::default());
        }
        let rules: Vec<_> = changes.iter().filter_map(|change| candidate(state, change)).collect();
        if !rules.is_empty() {
            let kept = state.retained_rules().len();
            at_most("number of rules kept for unfinished jobs", kept, limits::RULES_MAX)?;
        }
        let declared = state.rules().map_while(|declared| {
            if let Rule::Notifier(_, notifier) = &declared.rule { Some(notifier) } else { None }
        });
        let notifiers = declared.chain(state.retained.notifiers().map(|(_, notifier)| notifier));
        Ok(Self { rules, senders: notifiers.map(|notifier| notifier.action.clone()).collect() })
    }

    /// Returns whether a notifier that may be kept sends with this action.
    pub(crate) fn is_sender(&self, action: &str) -> bool {
        self.senders.contains(action)
    }

    /// Keeps the candidates that are needed after the changes, and drops the retained rules that no longer are.
    /// Returns whether the retained rules have changed; the caller then has to rebuild the limiters.
    pub(crate) fn keep(self, state: &mut State) -> bool {
        let before: Vec<_> = state.retained_rules().cloned().collect();
        for rule in self.rules {
            state.retained.put(Arc::new(rule));
        }
        // The order matters: alerts refer to notifiers, notifiers to actions, and action limits to shared
        // limits.
        let keys: Vec<_> = state.retained_rules().map(|retained| retained.rule.key()).collect();
        let drop_unneeded = |state: &mut State, is_of_kind: fn(&RuleKey) -> bool| {
            for key in keys.iter().filter(|key| is_of_kind(key)) {
                take_unneeded(state, key);
            }
        };
        drop_unneeded(state, |key| matches!(key, RuleKey::Alerts(_)));
        drop_unneeded(state, |key| matches!(key, RuleKey::Notifier(_)));
        for action in &self.senders {
            state.forget_action_if_unused(action);
        }
        drop_unneeded(state, |key| matches!(key, RuleKey::Limits(_)));
        drop_unneeded(state, |key| matches!(key, RuleKey::Pool(_)));
        !state.retained_rules().eq(&before)
    }
}

/// Returns the rule that jobs would lose by this change.
fn candidate(state: &State, change: &DeclaredChange) -> Option<RetainedRule> {
    let rule = match change {
        DeclaredChange::DeleteCron { cron, .. } => return alerts_of_schedule(state, cron),
        DeclaredChange::RemoveAction { name }
        | DeclaredChange::RemoveRule(RuleKey::Alerts(Subject::Action(name))) => {
            let subject = Subject::Action(name.clone());
            let alerts = state.index.has_jobs_of(name).then(|| state.alerts_in_effect(&subject));
            Rule::Alerts(subject, alerts.filter(|alerts| *alerts != Alerts::default())?)
        }
        DeclaredChange::RemoveRule(
            key @ (RuleKey::Notifier(_) | RuleKey::Pool(_) | RuleKey::Limits(_)),
        ) => state.rule(key)?.rule.clone(),
        DeclaredChange::RemoveRule(
            RuleKey::Alerts(_)
            | RuleKey::Default(_)
            | RuleKey::Exclusive(_)
            | RuleKey::RenamedFrom(_)
            | RuleKey::Cluster
            | RuleKey::Team(_)
            | RuleKey::Owner(_),
        )
        | DeclaredChange::PutAction { .. }
        | DeclaredChange::PutCron(_)
        | DeclaredChange::Rename { .. }
        | DeclaredChange::AddRevision(_)
        | DeclaredChange::PutActionConfig(_)
        | DeclaredChange::DeleteActionConfig { .. }
        | DeclaredChange::PutCalendar { .. }
        | DeclaredChange::RemoveCalendar { .. }
        | DeclaredChange::PutRule(_) => return None,
    };
    Some(RetainedRule { rule, crons: BTreeSet::new() })
}

/// Returns the alerts of a schedule that has jobs. Jobs of a deleted cron otherwise count as jobs of their action,
/// so nothing is kept if the action has the same alerts.
fn alerts_of_schedule(state: &State, key: &CronKey) -> Option<RetainedRule> {
    let has_jobs = |id: &_| state.index.of_cron(&key.action, *id).is_some();
    let id = Some(state.crons.get(key)?.id).filter(has_jobs)?;
    let subject = Subject::Schedule(key.clone());
    let alerts = state.alerts_in_effect(&subject);
    if alerts == state.alerts_in_effect(&subject.whole()) {
        return None;
    }
    let rule = Rule::Alerts(subject, alerts);
    let earlier = state.retained.get(&rule.key()).into_iter().flat_map(|one| &one.crons);
    let crons = earlier.copied().filter(has_jobs).chain([id]).collect();
    Some(RetainedRule { rule, crons })
}

/// Releases the rules whose last job has finished in these events. A retry is created by the entry in which its
/// predecessor fails, so there is no gap between the two.
pub(crate) fn release(state: &mut State, events: &[Event]) {
    for event in events {
        if state.retained.is_empty() {
            return;
        }
        let Event::Ended(job) = event else { continue };
        let action = &job.spec.action;
        let schedules =
            job.extra().cron.iter().flat_map(|link| state.retained.schedules_of(action, link.id));
        let mut keys: Vec<_> =
            schedules.map(|key| RuleKey::Alerts(Subject::Schedule(key.clone()))).collect();
        if !state.index.has_jobs_of(action) {
            let sending = state.retained.notifiers().filter(|(_, one)| one.action == *action);
            keys.extend(sending.map(|(name, _)| RuleKey::Notifier(name.clone())));
            keys.push(RuleKey::Limits(action.clone()));
            keys.push(RuleKey::Alerts(Subject::Action(action.clone())));
        }
        release_with_dependencies(state, keys);
    }
}

/// Releases the given rules if they are unused, and then any rules that only they referred to.
fn release_with_dependencies(state: &mut State, mut keys: Vec<RuleKey>) {
    while let Some(key) = keys.pop() {
        let Some(released) = take_unneeded(state, &key) else { continue };
        keys.extend(released.rule.needs());
        match &released.rule {
            Rule::Notifier(_, notifier) => {
                state.forget_action_if_unused(&notifier.action);
                // A sender has built-in limits. There are few notifiers, so a full rebuild is affordable.
                let buckets = state.limiters.buckets().map(|(bucket, _)| bucket.clone()).collect();
                state.apply_limits(buckets);
                keys.push(RuleKey::Limits(notifier.action.clone()));
            }
            Rule::Limits(action, _) => state.drop_limits(action),
            Rule::Pool(..) => state.limiters.remove_shared(&key),
            Rule::Alerts(subject, _) => health::forget_if_gone(state, subject),
            Rule::Default(..)
            | Rule::Exclusive(_)
            | Rule::Shared(_)
            | Rule::RenamedFrom(..)
            | Rule::Team(..)
            | Rule::Owner(..)
            | Rule::Cluster(_) => {}
        }
    }
}

fn take_unneeded(state: &mut State, key: &RuleKey) -> Option<Arc<RetainedRule>> {
    state.retained.get(key).filter(|retained| !state.is_needed(retained))?;
    state.retained.remove(key)
}
