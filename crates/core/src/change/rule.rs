//! Stores, validates and activates rules.

use std::sync::Arc;

use crate::record::bounds::{at_most, count, rule_within_limits};
use crate::record::{
    ActionLimits, Alarm, DeclaredRule, Event, Events, Feature, Job, Rate, Refusal, Rule, RuleKey,
    Span, Subject, limits,
};
use crate::state::State;

/// Creates or replaces a rule. It has no effect until [`take_effect`] is called.
pub(crate) fn put(state: &mut State, new: DeclaredRule) -> Result<(), Refusal> {
    rule_within_limits(&new.rule)?;
    state.rules.insert(Arc::new(new));
    at_most("number of rules", state.rules.len(), limits::RULES_MAX)
}

/// Refuses rules that refer to something undeclared, or that together exceed the limits.
pub(crate) fn check_consistent(state: &State) -> Result<(), Refusal> {
    if let Some((of, needed)) = state.undeclared() {
        if let RuleKey::Team(team) = needed {
            return Err(Refusal::NoSuchTeam(team.into()));
        }
        let refusal = Box::new(Refusal::Undeclared(needed));
        return Err(Refusal::Change { of: of.to_string(), refusal });
    }
    state.rules().try_for_each(|declared| check_keys(state, &declared.rule))?;
    let notifiers = state.rules.keys().filter(|key| matches!(key, RuleKey::Notifier(_))).count();
    at_most("number of notifiers", notifiers, limits::NOTIFIERS_MAX)?;
    let bytes = state.rules().flat_map(|declared| declared.rule.names()).map(str::len).sum();
    at_most("bytes of all rules", count(bytes), limits::DECLARED_BYTES_MAX)
}

/// Refuses an action whose keys do not go together.
fn check_keys(state: &State, rule: &Rule) -> Result<(), Refusal> {
    let Rule::Limits(action, limits) = rule else { return Ok(()) };
    let mut shared = state.shared_keys(limits);
    let problem = match (shared.next(), shared.next()) {
        (Some((one, _)), Some((other, _))) => format!(
            "it uses the limits \"{one}\" and \"{other}\", which both have a concurrency_key: keep one of them, \
             or move the other key to the action"
        ),
        (Some((name, key)), None) if key.is_ordered && limits.per_key.is_some() => format!(
            "it has a concurrency_key, and uses the ordered limit \"{name}\": remove one of the keys, or move \
             `ordered` to the action"
        ),
        (Some(_) | None, _) => return Ok(()),
    };
    Err(Refusal::BadRun { action: action.to_string(), problem })
}

/// Updates the limiters and alarms to match the rules. `changed` has the previous value of each changed rule.
pub(crate) fn take_effect<'a>(
    state: &mut State,
    events: &mut Events,
    changed: impl Iterator<Item = (&'a RuleKey, Option<&'a DeclaredRule>)>,
) {
    for (key, previous) in changed {
        let RuleKey::Alerts(subject) = key else { continue };
        let every = state.rule(key).and_then(|rule| expected_every(rule));
        if every != previous.and_then(expected_every) {
            expect(state, subject, every);
        }
    }
    // Keep a token bucket only if its rate is unchanged.
    let kept =
        state.limiters.buckets().filter(|(bucket, was)| was.rate == rate_of(state, &bucket.of));
    let buckets = kept.map(|(bucket, _)| bucket.clone()).collect();
    state.apply_limits(buckets);
    events.extend([Event::RulesDeclared, Event::LimitFreed]);
}

fn expected_every(declared: &DeclaredRule) -> Option<Span> {
    if let Rule::Alerts(_, alerts) = &declared.rule { alerts.expect_every } else { None }
}

fn rate_of(state: &State, key: &RuleKey) -> Option<Rate> {
    match state.rule_in_force(key)? {
        Rule::Pool(_, own, _) | Rule::Limits(_, ActionLimits { own, .. }) => own.rate,
        Rule::Notifier(..)
        | Rule::Default(..)
        | Rule::Alerts(..)
        | Rule::Exclusive(_)
        | Rule::Shared(_)
        | Rule::RenamedFrom(..)
        | Rule::Team(..)
        | Rule::Owner(..)
        | Rule::Cluster(_) => None,
    }
}

/// Sets the `missing` alarm, counting from the last success or from now. An alarm that was raised and is
/// still overdue is not raised again.
fn expect(state: &mut State, subject: &Subject, every: Option<Span>) {
    let now = state.now;
    state.healths.change(subject, |health| {
        // The next tick sets the deadlines of the workers again.
        health.workers.clear();
        let alarm = Alarm::after(health.last_success.unwrap_or(now), every);
        if health.missing.raised().is_none() || alarm.due().is_none_or(|due| due > now) {
            health.missing = alarm;
        }
    });
}

/// Wakes the workers if a job of a limited action has freed a slot or left the queue.
pub(crate) fn wake_if_limit_freed(state: &State, events: &mut Events) {
    let has_quota = |action: &str| {
        state.team_of_action(action).and_then(|team| state.team(team)?.max_running).is_some()
    };
    let has_freed_slot = |event: &Event| {
        matches!(event, Event::Ended(job) | Event::WorkerLost(job) | Event::Snoozed(job) | Event::AwaitsChildren(job)
            if state.limiters.is_limited(&job.spec.action) || has_quota(&job.spec.action))
    };
    // A job that has moved may have been first for its key. A start lets the next job go on to its second key.
    let has_passed_key = |event: &Event| {
        let keys = |job: &Job| state.queue.keys.count_of(&job.spec.action);
        matches!(event, Event::Requeued(job) if keys(job) > 0 && state.level.supports(Feature::KeyTurns))
            || matches!(event, Event::Claimed(job) if keys(job) > 1)
    };
    if events.iter().any(|event| has_freed_slot(event) || has_passed_key(event)) {
        events.push(Event::LimitFreed);
    }
}
