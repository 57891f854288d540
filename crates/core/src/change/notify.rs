//! People are told: each notification is a job, created by the entry in which the thing happened.
//!
//! So there is exactly one, whoever leads, and it has retries, output and a history like any job. None is ever
//! refused: what a storm or a full queue holds back is counted, and sent as one.

use std::collections::BTreeSet;

use crate::change::submit;
use crate::record::bounds::shown;
use crate::record::{
    Answer, Events, Job, JobId, JobSpec, Notification, Notifier, Occasion, Refusal, Reply, RuleKey,
    Storm, Subject, limits,
};
use crate::state::State;

/// Tells those who want to know.
pub(crate) fn tell(state: &mut State, events: &mut Events, what: &Notification) {
    let names = state.notifiers_of(&what.subject, what.occasion);
    tell_by(state, events, &names, what);
}

/// Tells of a job, unless it is a notification itself: a mail server that is down would feed itself.
pub(crate) fn tell_of(
    state: &mut State,
    events: &mut Events,
    job: &Job,
    occasion: Occasion,
    detail: String,
) {
    if state.notification_of(job).is_none() {
        let what = Notification::new(occasion, state.subject_of(job), state.now);
        tell(state, events, &Notification { job: Some(job.id), detail, ..what });
    }
}

/// Tells by these notifiers.
pub(crate) fn tell_by(
    state: &mut State,
    events: &mut Events,
    names: &BTreeSet<String>,
    what: &Notification,
) {
    for name in names {
        let notifier =
            state.notifier_in_force(name).expect("rules name notifiers that there are").clone();
        let mut last = Notification { notifier: name.clone(), ..what.clone() };
        let (until, mut sent, folded) = match state.storms.take(&last) {
            Some(storm) => (storm.until, storm.sent, storm.last.folded),
            None => (state.now.plus(notifier.storm_within), 0, 0),
        };
        if folded == 0 && sent < notifier.storm_max.get() && has_room(state, &notifier) {
            sent += 1;
            send(state, events, &notifier, &last);
        } else {
            last.folded = folded + 1;
        }
        state.storms.put(Storm { until, sent, last });
    }
}

/// Sends what was held back within a time that is over. A storm that goes on is one message for each such time.
pub(crate) fn end_storms(state: &mut State, events: &mut Events) {
    for _ in 0..limits::ALARMS_PER_ENTRY_MAX {
        let Some(Storm { mut last, .. }) = state.storms.take_ended(state.now) else { return };
        let notifier = state.notifier_in_force(&last.notifier).filter(|_| last.folded > 0);
        let Some(notifier) = notifier.cloned() else { continue };
        if has_room(state, &notifier) {
            send(state, events, &notifier, &last);
            last.folded = 0;
        }
        let until = state.now.plus(notifier.storm_within.max(limits::EVERY_MIN));
        state.storms.put(Storm { until, sent: notifier.storm_max.get(), last });
    }
}

/// Somebody tries a notifier, and waits for how that ends: it is not retried.
pub(crate) fn test(
    state: &mut State,
    events: &mut Events,
    name: &str,
    (id, drawn): (JobId, u64),
) -> Answer {
    let is_same = |job: &Job| state.notification_of(job).is_some_and(|told| told.notifier == name);
    if let Some(reply) = submit::had(state, (id, drawn), is_same)? {
        return Ok(reply);
    }
    let unknown = || Refusal::Undeclared(RuleKey::Notifier(shown(name)));
    let notifier = state.notifier(name).ok_or_else(unknown)?;
    if !has_room(state, notifier) {
        return Err(Refusal::QueueFull { limit: limits::NOTIFICATIONS_WAITING_MAX });
    }
    let what =
        Notification::new(Occasion::Test, Subject::Action(notifier.action.clone()), state.now);
    let spec = spec_of(notifier, &Notification { notifier: name.to_owned(), ..what });
    Ok(Reply::Submitted(submit::notification(state, events, id, spec, Some(0))))
}

fn has_room(state: &State, notifier: &Notifier) -> bool {
    let live = state.index.keys(Some(&notifier.action), None);
    live.iter().all(|jobs| jobs.len() < limits::NOTIFICATIONS_WAITING_MAX)
}

fn send(state: &mut State, events: &mut Events, notifier: &Notifier, what: &Notification) {
    let is_failing = state.health(&what.subject).is_some_and(|health| health.is_failing());
    let spec = spec_of(notifier, &Notification { is_failing, ..what.clone() });
    let of = what.job.unwrap_or(JobId::from_bytes([0; 16]));
    let id = submit::free_id(state, of, state.now, format!("notification {}", state.last_job));
    submit::notification(state, events, id, spec, None);
}

fn spec_of(notifier: &Notifier, what: &Notification) -> JobSpec {
    let mut parameters = what.to_parameters();
    for (name, value) in &notifier.parameters {
        if !parameters.contains_key(name) {
            parameters.insert(name.to_owned(), value.to_owned());
        }
    }
    JobSpec { parameters: Some(parameters), ..JobSpec::of(&notifier.action) }
}
