//! Rules that a history does not keep.

use std::num::NonZeroU32;
use std::sync::Arc;

use stint_core::{
    ActionLimits, Alerts, DeclaredRule, Event, Job, Limit, Notification, Occasion, PerKey, Rate,
    Rule, Span, Status, Subject,
};

use crate::History;

const ONE: NonZeroU32 = NonZeroU32::MIN;

/// The entry of the first claim has this rule about the job's action, and this event about the job as well.
fn add(seen: &mut History, rule: impl Fn(String) -> Rule, event: fn(Job) -> Event) {
    for entry in seen.entries.values_mut() {
        let claim = entry.events.iter().find(|event| matches!(event, Event::Claimed(_)));
        let Some(job) = claim.and_then(Event::job).map(|job| Job::clone(job)) else { continue };
        let rule = rule(job.spec.action.clone());
        entry.rules.push(Arc::new(DeclaredRule { set: String::new(), rule }));
        entry.events = entry.events.iter().cloned().chain([event(job)]).collect();
        return;
    }
}

fn claim_two(seen: &mut History, own: Limit, per_key: Option<PerKey>) {
    let limits = ActionLimits { own, per_key, ..ActionLimits::default() };
    add(seen, |action| Rule::Limits(action, limits.clone()), |job| Event::Claimed(job.into()));
}

pub(super) fn too_many(seen: &mut History) {
    claim_two(seen, Limit { max_running: Some(ONE), rate: None }, None);
}

pub(super) fn too_many_of_a_key(seen: &mut History) {
    claim_two(seen, Limit::default(), Some(PerKey { key: Vec::new(), max_running: ONE }));
}

pub(super) fn too_soon(seen: &mut History) {
    let rate = Some(Rate { count: ONE, per: Span::from_ms(1_000), burst: None });
    claim_two(seen, Limit { max_running: None, rate }, None);
}

fn telling(action: String) -> Rule {
    let notify = [(Occasion::Failure, ["ops".to_owned()].into())].into();
    Rule::Alerts(Subject::Action(action), Alerts { notify, ..Alerts::default() })
}

pub(super) fn untold(seen: &mut History) {
    add(seen, telling, |job| Event::Ended(Job { status: Status::Error, ..job }.into()));
}

pub(super) fn made_up(seen: &mut History) {
    add(seen, telling, |mut job| {
        let subject = Subject::Action(job.spec.action.clone());
        let told = Notification::new(Occasion::Failure, subject, job.created_at);
        job.spec.parameters = Some(told.to_parameters());
        Event::Submitted(job.into())
    });
}
