//! Raises alarms for a late start, a slow run or a missing success.
//!
//! The deadlines are part of the state, so each alarm is raised once, by the first entry that reaches its
//! deadline. Maintenance moves a deadline when it is reached.

use std::sync::Arc;

use crate::change::new_job::{alarms_of, due_at, late_from};
use crate::change::{expected, notify};
use crate::record::{
    Alarm, Cron, Events, FinishedRun, Job, JobId, LongRun, Notification, Occasion, OldRule, Phrase,
    Slow, Span, Status, Subject, Timestamp, limits,
};
use crate::state::State;

/// Remembers the duration of a successful job whose subject has `slow = "auto"`. A backfill's jobs are not typical.
pub(crate) fn record_duration(state: &mut State, job: &Job) {
    if state.has_no_rules() || job.status != Status::Done || job.is_backfill() {
        return;
    }
    let subject = state.subject_of(job);
    if state.alert_setting(&subject, |alerts| alerts.slow) == Some(Slow::Auto)
        && let Some(duration) = FinishedRun::of(job).and_then(|run| run.duration)
    {
        let run = (!state.level.replays(OldRule::NoLongRuns))
            .then(|| LongRun { due_at: due_at(job), duration });
        state.healths.change(&subject, |health| {
            health.long_runs.extend(run.filter(|run| run.exceeds(&health.durations)));
            if health.long_runs.len() > LongRun::KEPT_MAX {
                health.long_runs.remove(0);
            }
            if health.durations.len() >= Slow::DURATIONS_MAX {
                health.durations.remove(0);
            }
            health.durations.push(duration);
        });
    }
}

/// Returns the `late` alarm of a job that waits again, because it has snoozed or lost its worker.
pub(crate) fn after_attempt(state: &State, job: &Job) -> Alarm {
    if state.level.replays(OldRule::NoWaitAlarms) {
        return Alarm::Off;
    }
    let late = alarms_of(state, job).map_or(Alarm::Off, |(late, _)| late);
    let claimed_at = job.extra().attempts.last().map(|attempt| attempt.started_at);
    // An alarm that was due before the claim has been raised.
    late.due().filter(|at| Some(*at) <= claimed_at).map_or(late, Alarm::Raised)
}

/// Raises the alarms that are due.
pub(crate) fn raise_due(state: &mut State, events: &mut Events) {
    let now = state.now;
    for _ in 0..state.meter.timers_max(limits::ALARMS_PER_ENTRY_MAX) {
        if let Some((at, subject)) = state.healths.first_due().filter(|(at, _)| *at <= now).cloned()
        {
            raise_of_subject(state, events, subject, at);
        } else if let Some((at, id)) = state.alarms.first_due().filter(|(at, _)| *at <= now) {
            raise_of_job(state, events, id, at);
        } else {
            return;
        }
    }
}

fn raise_of_job(state: &mut State, events: &mut Events, id: JobId, at: Timestamp) {
    if let Some(until) = state.jobs.get(&id).and_then(|job| silenced_until(state, job)) {
        state.change(id, |job| job.extra_mut().alarm = Alarm::Set(until));
        return;
    }
    let job = state.change(id, |job| job.extra_mut().alarm = Alarm::Raised(at));
    let Some(job) = job else { return };
    let (occasion, detail) = match job.running_since() {
        Some(started_at) => slow(started_at, at),
        None => (Occasion::Late, late(&job, at)),
    };
    notify::notify_job(state, events, &job, occasion, detail);
}

fn silenced_until(state: &State, job: &Job) -> Option<Timestamp> {
    let threshold = if job.running_since().is_some() {
        job.extra().slow
    } else {
        state.alert_setting(&state.subject_of(job), |alerts| alerts.late)
    };
    state.job_silenced_until(job, threshold.unwrap_or_default())
}

/// Returns when to check a subject again whose schedules have all ended, or have not started yet.
fn dormant_until(state: &State, subject: &Subject, every: Span) -> Option<Timestamp> {
    let own = |cron: &&Arc<Cron>| !matches!(subject, Subject::Schedule(key) if *key != cron.key());
    let each = state.crons_of(subject.action()?).filter(own).map(|cron| match cron.next_run {
        None => cron.policy.ends.as_ref().map(|_| state.now),
        Some(first) => {
            (cron.policy.starts.is_some() && cron.last_tick <= Some(cron.anchor)).then_some(first)
        }
    });
    Some(each.min()??.plus(every)).filter(|until| *until > state.now)
}

fn raise_of_subject(state: &mut State, events: &mut Events, subject: Subject, at: Timestamp) {
    let every = state.alerts(&subject).and_then(|alerts| alerts.expect_every).unwrap_or_default();
    let silenced = subject.action().and_then(|action| state.silenced_until(action, every));
    if let Some(until) = silenced.or_else(|| dormant_until(state, &subject, every)) {
        return state.healths.change(&subject, |health| {
            let alarms = health.workers.values_mut().chain([&mut health.missing]);
            alarms
                .filter(|alarm| alarm.due() == Some(at))
                .for_each(|alarm| *alarm = Alarm::Set(until));
        });
    }
    let has_due_worker = state
        .health(&subject)
        .is_some_and(|health| health.workers.values().any(|alarm| alarm.due() == Some(at)));
    if has_due_worker {
        let Some(host) = expected::raise(state, &subject, at) else { return };
        let detail = Phrase::missing_on(every, host.clone()).store(state.level);
        let host = host.store(state.level);
        let what = Notification::new(Occasion::Missing, subject, at);
        return notify::notify(state, events, &Notification { detail, host, ..what });
    }
    let (occasion, detail) = state.healths.change(&subject, |health| {
        if health.missing.due() == Some(at) {
            health.missing = Alarm::Raised(at);
            (Occasion::Missing, Phrase::missing(every))
        } else {
            health.slow = Alarm::Raised(at);
            slow(health.started_at.unwrap_or(at), at)
        }
    });
    notify::notify(
        state,
        events,
        &Notification {
            detail: detail.store(state.level),
            ..Notification::new(occasion, subject, at)
        },
    );
}

fn late(job: &Job, at: Timestamp) -> Phrase {
    let waited = at.since(late_from(job));
    if job.is_snoozed() {
        Phrase::late_snoozing(waited)
    } else if job.lost_at().is_some() {
        Phrase::late_after_loss(waited)
    } else {
        Phrase::late(waited)
    }
}

fn slow(started_at: Timestamp, at: Timestamp) -> (Occasion, Phrase) {
    (Occasion::Slow, Phrase::slow(at.since(started_at)))
}
