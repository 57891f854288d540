//! Decides which work is unresolved. A job with its retries is one piece of work, and its latest job stands for it.
//!
//! A piece has at most one unresolved job, and none while a retry is unfinished. A run stands for its steps, and a parent
//! for its children, because repeating both would do their work twice. The exception is a parent whose own process has
//! succeeded: only its failed children are left to do.
//!
//! All values of a debounced key are one piece of work, for which the newest stands.
//!
//! A job that a failure has canceled is unresolved too. The leader retries it once its predecessor has a retry.
//!
//! Two simultaneous retries exclude each other by a marker among the recent ids. A later one finds the first in history,
//! and a submission that is older than the recent ids is refused.

use std::sync::Arc;

use crate::change::health;
use crate::record::{
    AttemptEnd, CauseId, CronKind, Debounce, EndKind, Event, Events, Exit, FailedJob, FailureGroup,
    FailureKey, Feature, Job, JobId, JobResult, LastError, NewJob, OldRule, Refusal, Status,
    Subject, Timestamp, limits,
};
use crate::state::State;

/// Replaces the error of a job whose run is about to end with the line that its worker reports, or else with the
/// last line of its result.
pub(crate) fn note_error_line(state: &mut State, id: JobId, exit: &Exit, line: Option<&str>) {
    if !state.level.replays(OldRule::NoUnresolvedWork) && exit.is_own_failure() {
        state.change(id, |job| {
            let of_result = || match job.extra().result.as_deref()? {
                JobResult::Inline(text) => text.trim_end().lines().next_back(),
                JobResult::Reference { .. } => None,
            };
            let error =
                line.or_else(of_result).and_then(|line| LastError::of_line(line, Some(exit.code)));
            job.extra_mut().last_error = error.map(Arc::new);
        });
    }
}

/// Gives a job its final error, just before it ends with `status`.
pub(crate) fn conclude_error(state: &mut State, id: JobId, status: Status) {
    let Some(job) = state.jobs.get(&id) else { return };
    if state.level.replays(OldRule::NoUnresolvedWork) {
        return;
    }
    let mut error = final_error(state, job, status);
    if let Some(error) = &mut error
        && !state.failures.has_space_for(&key_of(state, job, error.cause))
    {
        Arc::make_mut(error).cause = CauseId::OTHER;
    }
    if error != job.extra().last_error {
        state.change(id, |job| job.extra_mut().last_error = error);
    }
}

fn final_error(state: &State, job: &Job, status: Status) -> Option<Arc<LastError>> {
    let level = state.level;
    let known = job.extra().last_error.clone();
    let reason = job.end_reason().map(|reason| reason.kind);
    let end = job.extra().attempts.last().and_then(|run| run.end.as_ref()).map(|(_, end)| end);
    if matches!(status, Status::Done | Status::Deleted) || reason.is_some_and(EndKind::is_harmless)
    {
        return None;
    }
    let is_withdrawn = status == Status::Cancel && failed_predecessor(state, job).is_none();
    if is_withdrawn && !job.extra().is_expired {
        // Canceling a retry leaves the work as failed as it was.
        return if job.retry_from == job.id { None } else { known };
    }
    if is_withdrawn && end.is_none() && job.retry_from == job.id {
        return None;
    }
    let is_explained = match reason {
        Some(kind) => kind == EndKind::StepFailed,
        None => end.is_none() || job.exit_code().is_some_and(|code| code != 0),
    };
    if is_explained && known.is_some() {
        return known;
    }
    let phrase = health::cause(level, job);
    let code = if let Some(AttemptEnd::Exited(code) | AttemptEnd::Signaled(code)) = end {
        *code
    } else {
        0
    };
    let kind = (phrase.number().unwrap_or(0) << 32) | u64::from(code.cast_unsigned());
    let text = phrase.truncated(limits::ERROR_LINE_BYTES_MAX).store(level);
    let cause = CauseId::of(kind, text.as_stored());
    Some(Arc::new(LastError { cause, text, exit_code: job.exit_code() }))
}

/// Returns the predecessor whose failure has canceled a job, unless a user has withdrawn that predecessor.
fn failed_predecessor(state: &State, job: &Job) -> Option<JobId> {
    if !state.level.supports(Feature::LastingWork)
        || job.end_reason()?.kind != EndKind::UpstreamFailed
    {
        return None;
    }
    let mut failed = job.after()?.failures();
    failed.find(|id| !state.recent.contains(withdrawal_marker(*id)))
}

/// Remembers for its dependants that a job was canceled or deleted, and not by its own failure or that of its parent.
fn note_withdrawal(state: &mut State, job: &Job) {
    let has_failed = |parent: &Arc<Job>| {
        let is_skipped_step = job.step().is_some() && job.end_reason().is_some();
        !parent.extra().cancel_requested && (is_skipped_step || parent.is_unwanted())
    };
    let is_withdrawn = matches!(job.status, Status::Cancel | Status::Deleted)
        && job.extra().last_error.is_none()
        && !job.extra().is_expired
        && !job.extra().parent.and_then(|id| state.jobs.get(&id)).is_some_and(has_failed);
    if is_withdrawn
        && state.level.supports(Feature::LastingWork)
        && state.flows.dependants(job.id).next().is_some()
        && !state.recent.contains(withdrawal_marker(job.id))
    {
        state.recent.push(state.sequence, withdrawal_marker(job.id));
    }
}

fn withdrawal_marker(job: JobId) -> JobId {
    job.derive(Timestamp::ZERO, "withdrawn")
}

/// Updates the unresolved work for a job that has left the state.
pub(crate) fn job_ended(state: &mut State, events: &mut Events, job: &Job) {
    if state.level.replays(OldRule::NoUnresolvedWork) {
        return;
    }
    note_withdrawal(state, job);
    let is_last =
        job.extra().retried_by.is_none() && job.step().is_none() && job.only_step().is_none();
    let leaves_children =
        is_last && !job.is_trial() && job.status == Status::Error && job.exit_code() == Some(0);
    for child in state.failures.children_of(job.id) {
        if leaves_children {
            state.failures.set_parent(child, job.extra().parent);
        } else {
            state.failures.remove(child);
        }
    }
    if !is_last || leaves_children || job.is_trial() || job.status == Status::Deleted {
        return;
    }
    if job.status == Status::Done {
        supersede(state, events, job);
        settle_schedule(state, job);
    } else if let Some(error) = &job.extra().last_error
        && state.notification_of(job).is_none()
    {
        supersede(state, events, job);
        if job.period().is_some() && !state.level.replays(OldRule::FailuresSettleNothing) {
            settle_schedule(state, job);
        }
        add(state, job, Arc::clone(error));
    }
}

fn add(state: &mut State, job: &Job, error: Arc<LastError>) {
    let now = state.now;
    let key = key_of(state, job, error.cause);
    let at = if key.is_scheduled { job.scheduled_time().at.min(now) } else { now };
    let (parent, after) = (job.extra().parent, failed_predecessor(state, job));
    let mut failed = FailedJob { at, job: job.id, first: job.first(), parent, after };
    if let Some(key) = job.debounce().and(job.policy.unique_key.as_ref()) {
        if state.index.debounced(&job.spec.action, key).is_some() {
            return;
        }
        failed.first = state.debounce_id(&job.spec.action, key);
    }
    state.failures.add(FailureGroup { key, error, since: now, latest: now, jobs: [failed].into() });
    if let Some(surplus) = state.failures.surplus() {
        state.failures.discard(surplus, now);
    }
}

/// Settles the failures in a finished job's period, for which it stands from now on. A success may also settle all
/// earlier ones, except those of backfills.
fn settle_schedule(state: &mut State, job: &Job) {
    if job.extra().cron.is_none() || !state.unresolved_counts().contains_key(&job.spec.action) {
        return;
    }
    let key = key_of(state, job, CauseId::OTHER);
    if !key.is_scheduled {
        return;
    }
    let time = job.scheduled_time();
    let start = state.settles_from(job);
    let is_exact =
        key.is_backfill || job.status != Status::Done || leaves_earlier_periods(state, job, start);
    for is_backfill in [false, true] {
        let from = if is_backfill || is_exact { start } else { Timestamp::ZERO };
        state.failures.settle(&FailureKey { is_backfill, ..key.clone() }, &(from..=time.at));
    }
}

/// Checks whether the time before `start` still needs its own jobs. A cron that needs only the latest leaves it to the
/// next tick.
fn leaves_earlier_periods(state: &State, job: &Job, start: Timestamp) -> bool {
    let Some(cron) = state.cron_of(job) else { return false };
    let has_failed = || state.unresolved_since(cron).is_some_and(|since| since < start);
    match cron.history.periods.kind {
        Some(CronKind::Periods | CronKind::Dates) => true,
        Some(CronKind::Latest) => has_failed(),
        // The leader may state the kind as late as the first tick, and no kind lets a job without a period settle one.
        None if job.period().is_none() => {
            state.level.supports(Feature::PeriodOutcomes) && has_failed()
        }
        None => !state.level.replays(OldRule::SuccessesSettleAllPeriods),
    }
}

fn key_of(state: &State, job: &Job, cause: CauseId) -> FailureKey {
    let plain = FailureKey { action: job.spec.action.clone(), cause, ..FailureKey::default() };
    let Subject::Schedule(cron) = state.subject_of(job) else { return plain };
    FailureKey {
        is_scheduled: true,
        schedule: cron.name,
        worker: job.policy.pinned_to(),
        is_backfill: job.is_backfill(),
        ..plain
    }
}

/// Lets a job replace the unresolved job of its work. There is one only if some job was retried twice by id.
fn supersede(state: &mut State, events: &mut Events, by: &Job) {
    if by.extra().retry_chain.is_some()
        && let Some(job) = state.failures.job_of_work(by.first())
    {
        state.failures.remove(job);
        remember(state, job);
        events.push(Event::Superseded { job, by: by.id });
    }
}

/// Refuses a retry that must be the only one, if another retry or a dismissal came first.
pub(crate) fn check_only_retry(state: &State, new: &NewJob) -> Result<(), Refusal> {
    match new.retry_from {
        Some(job) if new.is_only_retry() => check_unhandled(state, job),
        Some(_) | None => Ok(()),
    }
}

/// Passes failed work on to its manual retry, which is about to be inserted.
pub(crate) fn retried(state: &mut State, events: &mut Events, retry: &mut Job) {
    if state.level.replays(OldRule::NoUnresolvedWork) {
        return;
    }
    let unresolved = state.failures.job_of_work(retry.first()).unwrap_or(retry.retry_from);
    if let Some(error) = state.failures.error_of(unresolved) {
        retry.extra_mut().last_error = Some(error);
    }
    if let Some(key) = &retry.policy.unique_key
        && state.failures.job_of_work(state.debounce_id(&retry.spec.action, key))
            == Some(retry.retry_from)
        && state.index.debounced(&retry.spec.action, key).is_none()
    {
        let debounce = Debounce { since: state.now, is_merged: false, replaced_by: None };
        retry.extra_mut().debounce = Some(Box::new(debounce));
    }
    state.failures.remove(retry.retry_from);
    remember(state, retry.retry_from);
    supersede(state, events, retry);
}

/// Gives up on a finished job. The proposer has found in history that it failed.
///
/// A run from before a restore continues instead, and its job is canceled if the run ends without a result.
pub(crate) fn dismiss(state: &mut State, events: &mut Events, id: JobId) -> Result<JobId, Refusal> {
    if let Some(job) = state.jobs.get(&id) {
        if !state.has_run_from_before_restore(job) {
            return Err(Refusal::NotFinished(id));
        }
        state.change(id, |job| job.extra_mut().is_dismissed = true);
        return Ok(id);
    }
    check_unhandled(state, id)?;
    let first = state.failures.remove(id).map_or(id, |failed| failed.first);
    if let Some(subject) = state.healths.failing_subject(first).cloned() {
        state.healths.change(&subject, |health| {
            if let Some(failing) = &mut health.failing {
                failing.line = None;
            }
        });
    }
    remember(state, id);
    events.push(Event::Dismissed(id));
    Ok(id)
}

/// Forgets a finished job that is deleted, and refuses a retry that was built from its record.
pub(crate) fn deleted(state: &mut State, id: JobId) {
    state.failures.remove(id);
    if state.level.supports(Feature::LastingWork) {
        remember(state, id);
    }
}

fn check_unhandled(state: &State, job: JobId) -> Result<(), Refusal> {
    // An idempotency key gives a new job the id of a removed one, whose marker may still exist.
    let is_handled = state.unresolved_cause(job).is_none() && state.recent.contains(marker(job));
    if is_handled { Err(Refusal::AlreadyHandled(job)) } else { Ok(()) }
}

fn remember(state: &mut State, job: JobId) {
    let marker = marker(job);
    if !state.recent.contains(marker) {
        state.recent.push(state.sequence, marker);
    }
}

fn marker(job: JobId) -> JobId {
    job.derive(Timestamp::ZERO, "handled")
}
