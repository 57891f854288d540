//! `expect_every` with `everywhere`: each worker has its own deadline, so one worker's successes cannot hide that
//! another is gone.
//!
//! A worker is expected from the first tick that is meant for it, until it is drained, revoked, forgotten or no longer
//! selected.

use std::collections::BTreeSet;

use crate::change::{everywhere, notify};
use crate::record::{Alarm, Job, OldRule, Phrase, Span, Subject, Timestamp, WorkerId, limits};
use crate::state::State;

/// Updates which workers are expected to succeed, for a schedule or an action.
pub(crate) fn update_workers(state: &mut State, subject: &Subject) {
    let Some(every) = every(state, subject) else { return };
    let action = subject.action().filter(|_| is_everywhere(state, subject));
    let meant = action.into_iter().flat_map(|action| everywhere::workers(state, action));
    let is_expected = |id: &WorkerId| state.workers.get(id).is_some_and(|it| it.draining.is_none());
    let expected: BTreeSet<_> = meant.map(|(id, _)| id).filter(is_expected).collect();
    let first = Alarm::Set(state.now.plus(every));
    state.healths.change(subject, |health| {
        health.workers.retain(|id, _| expected.contains(id));
        for id in expected {
            health.workers.entry(id).or_insert(first);
        }
    });
}

/// Moves the deadline of the worker on which a job has succeeded.
pub(crate) fn note_success(state: &mut State, subject: &Subject, job: &Job) {
    let Some(every) = every(state, subject) else { return };
    if state.health(subject).is_none_or(|health| health.workers.is_empty()) {
        return;
    }
    let (is_everywhere, next) = (is_everywhere(state, subject), Alarm::Set(state.now.plus(every)));
    state.healths.change(subject, |health| {
        if !is_everywhere {
            health.workers.clear();
        } else if let Some(alarm) =
            job.extra().attempts.last().and_then(|run| health.workers.get_mut(&run.worker))
        {
            *alarm = next;
        }
    });
}

/// Raises the alarms of all workers whose deadline has passed, and returns their hosts. `at` is the first deadline.
pub(crate) fn raise(state: &mut State, subject: &Subject, at: Timestamp) -> Option<Phrase> {
    update_workers(state, subject);
    let now = state.now;
    let overdue = state.healths.change(subject, |health| {
        let mut overdue = Vec::new();
        for (id, alarm) in &mut health.workers {
            if let Some(due) = alarm.due().filter(|due| *due <= now) {
                *alarm = Alarm::Raised(due);
                overdue.push(*id);
            }
        }
        if !overdue.is_empty() && health.missing.raised().is_none() {
            health.missing = Alarm::Raised(at);
        }
        overdue
    });
    let named = overdue.iter().take(limits::MISSING_HOSTS_MAX);
    let hosts = named.map(|id| notify::host_name(state, *id)).collect::<Vec<_>>().join(", ");
    match overdue.len().saturating_sub(limits::MISSING_HOSTS_MAX) {
        0 => (!overdue.is_empty()).then(|| Phrase::verbatim(&hosts)),
        more => Some(Phrase::more_hosts(&hosts, more)),
    }
}

fn every(state: &State, subject: &Subject) -> Option<Span> {
    state.alerts(subject)?.expect_every.filter(|_| !state.level.replays(OldRule::NoExpectedRuns))
}

fn is_everywhere(state: &State, subject: &Subject) -> bool {
    match subject {
        Subject::Action(name) => state.crons.of_action(name).any(|cron| cron.policy.everywhere),
        Subject::Schedule(key) => state.crons.get(key).is_some_and(|cron| cron.policy.everywhere),
        Subject::Check(_) | Subject::Condition(_) => false,
    }
}
