//! Corruptions that violate declared limits and notification rules.

use std::num::NonZeroU32;
use std::sync::Arc;

use stint_core::{
    ActionLimits, ActionName, Alerts, DeclaredRule, Event, Job, Limit, Notification, Occasion,
    PerKey, Rate, Rule, SetName, Span, Status, Subject,
};

use crate::History;

const ONE: NonZeroU32 = NonZeroU32::MIN;

/// Adds a rule for the job's action and an event for the job to the entry of the first claim.
fn add(history: &mut History, rule: impl Fn(ActionName) -> Rule, event: fn(Job) -> Event) {
    for entry in history.entries.values_mut() {
        let claim = entry.events.iter().find(|event| matches!(event, Event::Claimed(_)));
        let Some(job) = claim.and_then(Event::job).map(|job| Job::clone(job)) else { continue };
        let rule = rule(job.spec.action.clone());
        entry.rules.push(Arc::new(DeclaredRule { set: SetName::default(), rule }));
        entry.events = entry.events.iter().cloned().chain([event(job)]).collect();
        return;
    }
}

fn claim_two(history: &mut History, own: Limit, per_key: Option<PerKey>) {
    let limits = ActionLimits { own, per_key, ..ActionLimits::default() };
    add(history, |action| Rule::Limits(action, limits.clone()), |job| Event::Claimed(job.into()));
}

pub(super) fn exceed_max_running(history: &mut History) {
    claim_two(history, Limit { max_running: Some(ONE), rate: None }, None);
}

pub(super) fn exceed_per_key_limit(history: &mut History) {
    claim_two(history, Limit::default(), Some(PerKey::new(Vec::new(), ONE)));
}

pub(super) fn exceed_rate(history: &mut History) {
    let rate = Some(Rate { count: ONE, per: Span::from_ms(1_000), burst: None });
    claim_two(history, Limit { max_running: None, rate }, None);
}

fn failure_alerts(action: ActionName) -> Rule {
    let notify = [(Occasion::Failure, ["ops".to_owned()].into())].into();
    Rule::Alerts(Subject::Action(action), Alerts { notify, ..Alerts::default() })
}

pub(super) fn drop_notification(history: &mut History) {
    add(history, failure_alerts, |job| Event::Ended(Job { status: Status::Error, ..job }.into()));
}

pub(super) fn fake_notification(history: &mut History) {
    add(history, failure_alerts, |mut job| {
        let subject = Subject::Action(job.spec.action.clone());
        let notification = Notification::new(Occasion::Failure, subject, job.created_at);
        job.spec.parameters = Some(notification.to_parameters());
        Event::Submitted(job.into())
    });
}
