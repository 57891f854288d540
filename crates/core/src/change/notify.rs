//! Creates notifications. Each is a job, created by the same entry as the event that it reports.
//!
//! A notification therefore exists exactly once across leader changes, and has retries, output and history
//! like any job. It is never refused: those held back by a storm limit or a full queue are counted and sent
//! as one summary.
//!
//! From the sixth level on, changes of state are counted for each subject, so the storm of one schedule cannot swallow
//! the failure or recovery of another. Only a flapping subject has its changes folded, and the last message about a
//! subject always gives its current state.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::change::{new_job, offer};
use crate::record::bounds::truncated;
use crate::record::{
    Answer, Detail, Events, Job, JobId, JobSpec, Notification, Notifier, Occasion, OldRule,
    Parameters, Phrase, Policy, Priority, Quota, Refusal, Reply, RuleKey, Span, Storm, Subject,
    WorkerId, limits,
};
use crate::state::State;

/// Sends a notification to the notifiers that are configured for its subject and occasion.
pub(crate) fn notify(state: &mut State, events: &mut Events, what: &Notification) {
    let names = state.notifiers_of(&what.subject, what.occasion);
    notify_via(state, events, &names, what);
}

/// Sends a notification about a job, unless the job is itself a notification. That would loop when a mail
/// server is down.
pub(crate) fn notify_job(
    state: &mut State,
    events: &mut Events,
    job: &Job,
    occasion: Occasion,
    detail: Phrase,
) {
    if state.notification_of(job).is_none() {
        let what = Notification::new(occasion, state.subject_of(job), state.now);
        let (detail, host) = (detail.store(state.level), host_of(state, job));
        notify(state, events, &Notification { job: Some(job.id), detail, host, ..what });
    }
}

/// Returns the host of a job that is tied to one by `everywhere` or by `where`, or else an empty string.
pub(crate) fn host_of(state: &State, job: &Job) -> Detail {
    if state.level.replays(OldRule::NoHostNames) || state.has_no_rules() {
        return Detail::default();
    }
    let of_action = state.offer(&job.spec.action).and_then(|offer| offer.placement.as_ref());
    let mut placements = job.policy.placement.iter().chain(of_action);
    let worker = placements.find(|one| one.is_for_one_host()).and_then(|placement| {
        let mut allowed = state.workers().filter(|it| state.team_allows(it, &job.spec.action));
        let selected = || allowed.find(|worker| placement.allows(worker)).map(|it| it.id);
        placement.worker.or(job.extra().attempts.last().map(|run| run.worker)).or_else(selected)
    });
    worker.map_or_default(|id| Detail::verbatim(&host_name(state, id)))
}

/// Returns the `host` label of a worker, or else its id.
pub(crate) fn host_name(state: &State, id: WorkerId) -> String {
    let host = state.workers.get(&id).and_then(|worker| worker.host());
    host.map_or_else(|| id.to_string(), str::to_owned)
}

/// Returns the name of a worker for the detail of a notification. Earlier levels used the id alone.
pub(crate) fn worker_name(state: &State, id: WorkerId) -> String {
    let worker = state.workers.get(&id).filter(|_| !state.level.replays(OldRule::NoHostNames));
    worker.map_or_else(|| id.to_string(), |worker| worker.name())
}

/// Sends a notification to the named notifiers.
pub(crate) fn notify_via(
    state: &mut State,
    events: &mut Events,
    names: &BTreeSet<String>,
    what: &Notification,
) {
    let failing = || state.health(&what.subject).and_then(|health| health.failing);
    let is_change = matches!(what.occasion, Occasion::Missing | Occasion::Recovery)
        || what.occasion == Occasion::Failure
            && failing().is_some_and(|all| all.count == state.reported_streak_min(&what.subject));
    send_or_fold(state, events, names, what, is_change);
}

/// Sends a notification with each of these notifiers, or counts it in a storm. `is_change` says whether it reports
/// that its subject has begun to fail or has recovered.
pub(crate) fn send_or_fold(
    state: &mut State,
    events: &mut Events,
    names: &BTreeSet<String>,
    what: &Notification,
    is_change: bool,
) {
    let is_of_changes = is_change && !state.level.replays(OldRule::UnorderedNotifications);
    for name in names {
        let Some(&Notifier { storm_max, storm_within, .. }) = state.notifier_in_force(name) else {
            continue;
        };
        let mut last = Notification { notifier: name.clone(), ..what.clone() };
        let Storm { until, mut sent, last: Notification { folded, includes_action, .. }, .. } =
            take_or_begin(state, storm_within, &last, is_of_changes);
        last.includes_action |= folded > 0 && includes_action;
        if folded == 0
            && sent < storm_max.get()
            && let Some(notifier) = state.notifier_in_force(name)
            && has_free_space(state, notifier)
            && state.team_may_notify(notifier, &what.subject)
        {
            let notifier = notifier.clone();
            sent += 1;
            if is_of_changes {
                // It counts for the storm of its action too, which folds the repetitions.
                let mut whole = take_or_begin(state, storm_within, &last, false);
                whole.sent = whole.sent.saturating_add(1);
                state.storms.put(whole);
            }
            send_in_order(state, events, &notifier, &last);
        } else {
            last.folded = folded + 1;
        }
        state.storms.put(Storm { until, sent, last, is_of_changes });
    }
}

/// Removes the storm that a notification belongs to from the state, or returns a new one.
fn take_or_begin(
    state: &mut State,
    window: Span,
    what: &Notification,
    is_of_changes: bool,
) -> Storm {
    let until = state.now.plus(window);
    let new = || Storm { until, sent: 0, last: what.clone(), is_of_changes };
    state.storms.take(what, is_of_changes).unwrap_or_else(new)
}

/// Sends a notification together with those that are held back about the health of the same subject. The ones that
/// agree with its current state go last.
fn send_in_order(state: &mut State, events: &mut Events, notifier: &Notifier, what: &Notification) {
    const OF_HEALTH: [Occasion; 4] =
        [Occasion::Failure, Occasion::Missing, Occasion::Recovery, Occasion::Success];
    if state.level.replays(OldRule::UnorderedNotifications) || !OF_HEALTH.contains(&what.occasion) {
        return send(state, events, notifier, what);
    }
    let is_bad = |occasion| matches!(occasion, Occasion::Failure | Occasion::Missing);
    let is_failing = state.health(&what.subject).is_some_and(|health| health.is_failing());
    let mut all = Vec::new();
    for (occasion, is_change) in OF_HEALTH.into_iter().flat_map(|it| [(it, true), (it, false)]) {
        let like = Notification::new(occasion, what.subject.clone(), what.at);
        let like = Notification { notifier: what.notifier.clone(), ..like };
        let Some(mut storm) = state.storms.take(&like, is_change) else { continue };
        if storm.last.folded > 0 && storm.last.subject == what.subject {
            all.push(storm.last.clone());
            storm.last.folded = 0;
        }
        // The receiver is about to learn that the subject is well, so its next failure must not wait.
        if is_change && is_bad(occasion) && !is_failing {
            storm.sent = storm.sent.min(notifier.storm_max.get() - 1);
        }
        state.storms.put(storm);
    }
    all.push(what.clone());
    all.sort_by_key(|one| (is_bad(one.occasion) == is_failing, one.at));
    for one in &all {
        send(state, events, notifier, one);
    }
}

/// Sends a summary for each storm window that has ended. An ongoing storm produces one message per window.
pub(crate) fn end_storms(state: &mut State, events: &mut Events) {
    for _ in 0..state.meter.timers_max(limits::ALARMS_PER_ENTRY_MAX) {
        let Some(Storm { mut last, is_of_changes, .. }) = state.storms.take_ended(state.now) else {
            return;
        };
        let notifier = state.notifier_in_force(&last.notifier).filter(|_| last.folded > 0);
        let Some(notifier) = notifier.cloned() else { continue };
        if has_free_space(state, &notifier) && state.team_may_notify(&notifier, &last.subject) {
            send_in_order(state, events, &notifier, &last);
            last.folded = 0;
        }
        let until = state.now.plus(notifier.storm_within.max(limits::EVERY_MIN));
        let is_well = state.health(&last.subject).is_none_or(|health| !health.is_failing());
        let is_bad = matches!(last.occasion, Occasion::Failure | Occasion::Missing);
        // As in `send_in_order`, the next failure of a subject that is well must not wait.
        let sent = notifier.storm_max.get() - u32::from(is_of_changes && is_bad && is_well);
        state.storms.put(Storm { until, sent, last, is_of_changes });
    }
}

/// Creates a test notification. It is not retried, because the caller waits for the outcome.
pub(crate) fn test(
    state: &mut State,
    events: &mut Events,
    name: &str,
    id: JobId,
    id_sequence: u64,
) -> Answer {
    let is_same =
        |job: &Job| state.notification_of(job).is_some_and(|queued| queued.notifier == name);
    if let Some(reply) = new_job::find_duplicate(state, id, id_sequence, is_same)? {
        return Ok(reply);
    }
    let unknown = || Refusal::Undeclared(RuleKey::Notifier(truncated(name)));
    let notifier = state.notifier(name).ok_or_else(unknown)?;
    if !has_free_space(state, notifier) {
        state.check_quota(&notifier.action, Quota::Jobs, 1)?;
        return Err(Refusal::QueueFull { limit: limits::NOTIFICATIONS_WAITING_MAX });
    }
    let what =
        Notification::new(Occasion::Test, Subject::Action(notifier.action.clone()), state.now);
    let spec = spec_of(notifier, &Notification { notifier: name.to_owned(), ..what });
    Ok(Reply::Submitted(create_job(state, events, id, spec, Some(0))))
}

fn has_free_space(state: &State, notifier: &Notifier) -> bool {
    let live = state.index.keys(Some(&notifier.action), None);
    let is_within_quota = state.check_quota(&notifier.action, Quota::Jobs, 1).is_ok();
    let max = if is_within_quota {
        limits::NOTIFICATIONS_WAITING_MAX
    } else {
        limits::NOTIFICATIONS_OVER_QUOTA_MAX
    };
    state.meter.may_notify() && live.len() < max
}

fn send(state: &mut State, events: &mut Events, notifier: &Notifier, what: &Notification) {
    let is_failing = state.health(&what.subject).is_some_and(|health| health.is_failing());
    let detail = unresolved_note(state, what).unwrap_or_else(|| what.detail.clone());
    let includes_action = what.includes_action
        && state.health(&what.subject.whole()).is_none_or(|health| !health.is_failing());
    let spec =
        spec_of(notifier, &Notification { detail, is_failing, includes_action, ..what.clone() });
    let of = what.job.unwrap_or(JobId::from_bytes([0; 16]));
    let id = new_job::free_id(state, of, state.now, format!("notification {}", state.last_job));
    state.count_message(&what.subject);
    create_job(state, events, id, spec, None);
}

/// Returns the detail of a recovery that leaves failed work of its action undone.
fn unresolved_note(state: &State, what: &Notification) -> Option<Detail> {
    if what.occasion != Occasion::Recovery {
        return None;
    }
    let phrase = match *state.unresolved_counts().get(what.subject.action()?)? {
        1 => Phrase::one_unresolved(),
        jobs => Phrase::unresolved(jobs),
    };
    Some(phrase.store(state.level))
}

fn spec_of(notifier: &Notifier, what: &Notification) -> JobSpec {
    let mut parameters = what.to_parameters();
    let own = notifier.parameters.iter().filter(|(name, _)| !parameters.contains_key(name));
    parameters.add_new(&own.collect::<Vec<_>>());
    JobSpec { parameters: Some(parameters), ..JobSpec::of(&notifier.action) }
}

/// Creates a notification job with the highest priority. It is not validated, so any problem shows when it
/// runs.
fn create_job(
    state: &mut State,
    events: &mut Events,
    id: JobId,
    mut spec: JobSpec,
    retries: Option<u32>,
) -> Arc<Job> {
    let (retries, given) = offer::complete(state, &mut spec, retries);
    state.meter.notification_bytes += spec.parameters.as_ref().map_or(0, Parameters::memory_bytes);
    let policy = Policy { priority: Priority::MAX, ..Policy::default() };
    let mut job = new_job::waiting_job(state, id, spec, policy, retries, given);
    new_job::set_alarms(state, &mut job);
    state.insert(events, job)
}
