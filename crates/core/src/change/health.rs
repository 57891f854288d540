//! Updates the health of an action, schedule or check when a run ends.

use std::collections::BTreeSet;

use crate::change::{expected, notify};
use crate::record::{
    Alarm, AttemptEnd, BUILT_IN_ACTIONS, Event, Events, Failing, Job, JobId, LastRun, Level,
    Notification, Occasion, OldRule, Periods, Phrase, Status, Subject, limits,
};
use crate::state::State;

/// Records the outcome of a finished job that has no retry.
pub(crate) fn job_ended(state: &mut State, events: &mut Events, job: &Job) {
    if state.level.replays(OldRule::NoHealth)
        || job.status == Status::Deleted
        || job.only_step().is_some()
        || job.is_trial()
    {
        return;
    }
    let of_step = || job.workflow_run()?.failure.as_ref()?.exit_code;
    let exit_code = job.exit_code().or_else(of_step);
    let run = LastRun { job: Some(job.id), at: state.now, status: job.status, exit_code };
    if job.is_backfill() && !repairs_schedule(state, job) {
        return report_backfill_failure(state, events, job, run);
    }
    if job.step().is_some() {
        return step_ended(state, events, job, run);
    }
    let retried =
        job.extra().retry_chain.and_then(|previous| state.healths.failing_subject(previous.first));
    let repeats_failure = retried.is_some();
    let subject = retried.cloned().unwrap_or_else(|| state.subject_of(job));
    let is_reported = state.notification_of(job).is_none();
    if job.status == Status::Done
        && periods_if_failing(state, &subject)
            .is_some_and(|periods| periods.open_failure(state.now) > Some(job.scheduled_time().at))
    {
        return notify_success(state, events, subject, Vec::new(), run, Some(job));
    }
    if job.status == Status::Done && !state.has_no_rules() {
        expected::note_success(state, &subject, job);
        expected::note_success(state, &subject.whole(), job);
    }
    if job.status == Status::Done && (repeats_failure || !may_fail_elsewhere(state, &subject, job))
    {
        let recovered = succeed(state, &subject, run);
        if is_reported {
            notify_success(state, events, subject, recovered, run, Some(job));
        }
    } else if job.counts_as_failure(state.level) {
        let what = fail(state, subject, run, Some(job.first()));
        if is_reported && is_streak_reported(state, &what.subject) {
            let host = notify::host_of(state, job);
            let detail = cause(state.level, job).store(state.level);
            notify::notify(state, events, &Notification { detail, host, ..what });
        }
    } else {
        state.healths.change(&subject, |health| health.last = Some(run));
        if job.extra().is_expired {
            notify::notify_job(state, events, job, Occasion::Skipped, Phrase::job_expired());
        }
    }
}

/// Returns the periods of a failing schedule. They do not have the outcome of the job that is ending yet.
fn periods_if_failing<'a>(state: &'a State, subject: &Subject) -> Option<&'a Periods> {
    let Subject::Schedule(key) = subject else { return None };
    state.health(subject)?.failing?;
    Some(&state.crons.get(key)?.history.periods)
}

/// Checks whether the job of a backfill ends the failure of its schedule.
fn repairs_schedule(state: &State, job: &Job) -> bool {
    let Some(time) = job.period().filter(|_| job.status == Status::Done) else { return false };
    let Some(periods) = periods_if_failing(state, &state.subject_of(job)) else { return false };
    match periods.open_failure(state.now) {
        Some(failed) => failed <= time.at,
        None => periods.within(time).any(|period| period.has_failed),
    }
}

/// Reports a backfill's job if it failed. Its outcome says nothing about the present, so health stays as it is.
fn report_backfill_failure(state: &mut State, events: &mut Events, job: &Job, run: LastRun) {
    if job.has_failed_permanently() && job.step().is_none() {
        let what = notification_for(Occasion::Failure, state.subject_of(job), run);
        let detail = Phrase::of_backfill(cause(state.level, job), &job.scheduled_time().time())
            .store(state.level);
        let host = notify::host_of(state, job);
        notify::notify(state, events, &Notification { detail, host, ..what });
    }
}

/// Counts the success of a step for its action. The run reports everything else, once for all its steps.
fn step_ended(state: &mut State, events: &mut Events, job: &Job, run: LastRun) {
    if job.status != Status::Done || !job.has_process() && job.workflow_run().is_none() {
        return;
    }
    let subject = state.subject_of(job);
    if state.health(&subject).is_some() {
        for subject in succeed(state, &subject, run) {
            notify::notify(state, events, &notification_for(Occasion::Recovery, subject, run));
        }
    }
}

/// Checks whether a success on one worker is not yet a recovery. A failing `everywhere` schedule recovers
/// with the last job of a tick that failed on no worker. Jobs that wait for an unavailable worker are
/// ignored.
fn may_fail_elsewhere(state: &State, subject: &Subject, job: &Job) -> bool {
    let Some(link) = job.policy.pinned_to().and(job.extra().cron) else { return false };
    let Some(failing) = state.health(subject).and_then(|health| health.failing) else {
        return false;
    };
    let others = state.index.of_cron(&job.spec.action, link.id).into_iter().flatten();
    let is_open = |other: &JobId| {
        let Some(other) = state.jobs.get(other) else { return false };
        let worker = other.policy.pinned_to().and_then(|id| state.workers.get(&id));
        other.extra().cron == job.extra().cron && worker.is_some_and(|worker| worker.is_ready())
    };
    failing.last.at >= link.tick.unwrap_or(job.created_at)
        || others.take(limits::WORKERS_MAX).any(is_open)
}

/// Records a failure and returns its notification.
pub(crate) fn fail(
    state: &mut State,
    subject: Subject,
    run: LastRun,
    line: Option<JobId>,
) -> Notification {
    state.healths.change(&subject, |health| {
        let (since, before) = health.failing.map_or((run.at, 0), |all| (all.since, all.count));
        health.failing = Some(Failing { since, count: before + 1, last: run, line });
        health.last = Some(run);
    });
    notification_for(Occasion::Failure, subject, run)
}

/// Checks whether the subject has failed often enough in a row for its `notify.after`.
pub(crate) fn is_streak_reported(state: &State, subject: &Subject) -> bool {
    let failing = state.health(subject).and_then(|health| health.failing);
    failing.is_some_and(|failing| failing.count >= state.reported_streak_min(subject))
}

/// Records a success for the subject and, for a schedule, also for its action. Returns the subjects that
/// recovered from a reported problem.
pub(crate) fn succeed(state: &mut State, subject: &Subject, run: LastRun) -> Vec<Subject> {
    let action = matches!(subject, Subject::Schedule(_)).then(|| subject.whole());
    let has_recovered = |subject: &&Subject| {
        let every = state.alerts(subject).and_then(|alerts| alerts.expect_every);
        let has_failed = is_streak_reported(state, subject);
        state.healths.change(subject, |health| {
            let was_failing = has_failed || health.missing.raised().is_some();
            (health.last, health.last_success, health.failing) = (Some(run), Some(run.at), None);
            // It stays missing for as long as one of its workers is.
            if !health.workers.values().any(|alarm| alarm.raised().is_some()) {
                health.missing = Alarm::after(run.at, every);
            }
            was_failing && !health.is_failing()
        })
    };
    std::iter::once(subject).chain(&action).filter(has_recovered).cloned().collect()
}

/// Sends recovery and success notifications. A notifier that reports the recovery does not also report the
/// success.
pub(crate) fn notify_success(
    state: &mut State,
    events: &mut Events,
    subject: Subject,
    recovered: Vec<Subject>,
    run: LastRun,
    job: Option<&Job>,
) {
    let mut others = state.notifiers_of(&subject, Occasion::Success);
    let is_change = recovered.contains(&subject);
    let shared = shared_recovery_notifiers(state, &recovered);
    for subject in recovered {
        let names = state.notifiers_of(&subject, Occasion::Recovery);
        others.retain(|name| !names.contains(name));
        let what = notification_for(Occasion::Recovery, subject, run);
        notify::notify_via(state, events, &(&names - &shared), &what);
        if matches!(what.subject, Subject::Schedule(_)) {
            let of_both = Notification { includes_action: true, ..what };
            notify::notify_via(state, events, &shared, &of_both);
        }
    }
    if !others.is_empty() {
        let host = job.map_or_default(|job| notify::host_of(state, job));
        let what = Notification { host, ..notification_for(Occasion::Success, subject, run) };
        notify::send_or_fold(state, events, &others, &what, is_change);
    }
}

/// Returns the notifiers that get one message for a schedule and its action, because both have recovered.
fn shared_recovery_notifiers(state: &State, recovered: &[Subject]) -> BTreeSet<String> {
    match recovered {
        [schedule, action] if !state.level.replays(OldRule::SeparateRecoveries) => {
            let mut names = &state.notifiers_of(schedule, Occasion::Recovery)
                & &state.notifiers_of(action, Occasion::Recovery);
            names.retain(|name| !has_older_sender(state, name));
            names
        }
        _ => BTreeSet::new(),
    }
}

/// Checks whether a notifier's message may go to an older worker, which would resolve only the schedule's incident.
fn has_older_sender(state: &State, name: &str) -> bool {
    let Some(notifier) = state.notifier_in_force(name) else { return false };
    state.workers_of_action(&notifier.action).any(|worker| {
        !worker.is_revoked()
            && worker
                .level()
                .is_some_and(|level| level.replays(OldRule::WorkerLacksJointRecoveries))
    })
}

fn notification_for(occasion: Occasion, subject: Subject, run: LastRun) -> Notification {
    let LastRun { job, at, exit_code, .. } = run;
    Notification { job, exit_code, ..Notification::new(occasion, subject, at) }
}

/// Describes why a job failed.
pub(crate) fn cause(level: Level, job: &Job) -> Phrase {
    if let Some(reason) = job.end_reason() {
        return reason.detail.phrase();
    }
    let end = job.extra().attempts.last().and_then(|run| run.end.as_ref()).map(|(_, end)| end);
    if job.has_expired_after_attempt(level) {
        return if job.is_snoozed() {
            Phrase::expired_snoozing(job.extra().attempt_count)
        } else {
            Phrase::expired_after_loss()
        };
    }
    match end.filter(|_| !job.extra().is_expired) {
        None => Phrase::retry_expired(job.retry_from),
        Some(AttemptEnd::Exited(0)) => Phrase::children_failed(job.extra().children.failed),
        Some(AttemptEnd::Exited(code)) => Phrase::exit_code(*code),
        Some(AttemptEnd::Signaled(signal)) => Phrase::signaled(*signal),
        Some(AttemptEnd::DeadlineExceeded) => Phrase::deadline(),
        Some(AttemptEnd::Canceled) => Phrase::stopped_by_worker(),
        Some(AttemptEnd::CouldNotStart(why)) => Phrase::could_not_start(&why.replace('\0', "")),
        Some(AttemptEnd::Snoozed(_)) => Phrase::still_snoozing(job.extra().attempt_count),
        Some(AttemptEnd::BadResult(why)) => why.phrase(),
        Some(AttemptEnd::WorkerDead) => Phrase::worker_died(),
        Some(AttemptEnd::WorkerShutdown | AttemptEnd::Interrupted) => Phrase::worker_shut_down(),
    }
}

/// Drops the health records of subjects that these events removed, unless `expect_every` still applies to
/// them.
pub(crate) fn forget_gone(state: &mut State, events: &[Event]) {
    let mut gone = BTreeSet::new();
    let all = || state.healths().map(|health| &health.subject);
    let (mut has_rules, mut has_actions) = (false, false);
    for event in events {
        if let Event::CronDeleted(cron) = event {
            gone.extend(Some(Subject::Schedule(cron.key())).filter(|one| is_gone(state, one)));
        }
        has_rules |= matches!(event, Event::RulesDeclared);
        has_actions |= matches!(
            event,
            Event::ActionsDeclared { .. } | Event::WorkerChanged(_) | Event::WorkerRemoved(_)
        );
    }
    let is_affected =
        |one: &&Subject| has_rules || has_actions && matches!(one, Subject::Action(_));
    gone.extend(all().take_while(is_affected).filter(|one| is_gone(state, one)).cloned());
    for subject in gone {
        state.healths.remove(&subject);
    }
}

/// Forgets the health of a removed action or schedule whose retained alerts were released.
pub(crate) fn forget_if_gone(state: &mut State, subject: &Subject) {
    if is_gone(state, subject) {
        state.healths.remove(subject);
    }
}

fn is_gone(state: &State, subject: &Subject) -> bool {
    let exists = match subject {
        Subject::Action(name) => state.offers(name) || BUILT_IN_ACTIONS.contains(&name.as_str()),
        Subject::Schedule(cron) => state.crons.get(cron).is_some(),
        Subject::Check(_) => state.alerts(subject).is_some(),
        Subject::Condition(_) => state.cluster_alerts().is_some(),
    };
    // An unfinished job can still report a recovery.
    !exists
        && state.retained_alerts(subject).is_none()
        && state.alerts(subject).is_none_or(|alerts| alerts.expect_every.is_none())
}
