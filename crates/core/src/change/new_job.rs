//! Builds the record of a new job, whatever creates it: a submission, a retry, a workflow or a notification.

use std::sync::Arc;

use crate::change::offer;
use crate::record::{
    Alarm, Job, JobExtra, JobId, JobSpec, OldRule, Policy, Refusal, Reply, ScheduledTime, Span,
    Status, Timestamp,
};
use crate::state::State;

/// Builds a job that is due now and has no alarm yet. Its `sequence` is assigned on insertion.
pub(crate) fn waiting_job(
    state: &State,
    id: JobId,
    spec: JobSpec,
    policy: Policy,
    retries: u32,
    given: offer::AppliedDefaults,
) -> Job {
    Job {
        id,
        retry_from: id,
        spec,
        policy,
        status: Status::Waiting,
        sequence: 0,
        created_at: state.now,
        scheduled_at: state.now,
        is_delayed: false,
        last_updated: state.now,
        retries_left: retries,
        retries_total: retries,
        from_config: given.parameters.into_iter().collect(),
        defaulted: given.defaulted,
        submitter: None,
        extra: JobExtra::default().into(),
    }
}

/// Detects a repeated submission, and returns `None` if the job is new. `id_sequence` is the state's sequence
/// number when the id was generated. `is_same` checks whether a live job with this id matches the request.
pub(crate) fn find_duplicate(
    state: &State,
    id: JobId,
    id_sequence: u64,
    is_same: impl FnOnce(&Job) -> bool,
) -> Result<Option<Reply>, Refusal> {
    match state.jobs.get(&id) {
        Some(job) if is_same(job) => Ok(Some(Reply::Submitted(Arc::clone(job)))),
        Some(_) => Err(Refusal::IdTaken(id)),
        None if state.recent.contains(id) => Ok(Some(Reply::SubmittedBefore(id))),
        None if state.recent.remembers_since(id_sequence) => Ok(None),
        None => Err(Refusal::SubmitTooLate(id)),
    }
}

/// Derives an unused job id from another id, a timestamp and a label.
///
/// The first candidate is taken only if a client guessed it, or if the same job already failed at the same
/// instant. Neither case may stop the cluster.
pub(crate) fn free_id(state: &State, of: JobId, at: Timestamp, mut why: String) -> JobId {
    loop {
        let id = of.derive(at, &why);
        if !state.jobs.contains_key(&id) && !state.recent.contains(id) {
            return id;
        }
        why.push('+');
    }
}

/// Returns the scheduled time that a job passes on to its retry or child.
pub(crate) fn inherited_time(state: &State, job: &Job) -> Option<ScheduledTime> {
    (!state.level.replays(OldRule::NoScheduledTimes)).then(|| job.scheduled_time())
}

/// Sets the `late` and `slow` alarms of a new job from its schedule or action. A blocked job gets them at its release.
pub(crate) fn set_alarms(state: &State, job: &mut Job) {
    if let Some(alarms) = alarms_of(state, job) {
        (job.extra_mut().alarm, job.extra_mut().slow) = alarms;
    }
}

/// Returns the `late` alarm and the `slow` duration, if the job needs either.
pub(crate) fn alarms_of(state: &State, job: &Job) -> Option<(Alarm, Option<Span>)> {
    // A tick that waits for the previous one is already due.
    let is_due_tick = !state.level.replays(OldRule::NoWaitAlarms)
        && job.extra().cron.is_some()
        && job.after().is_some();
    if state.has_no_rules() || job.is_trial() || job.is_blocked() && !is_due_tick {
        return None;
    }
    let subject = state.subject_of(job);
    // A backfill is meant to wait for other jobs.
    let late = state.alert_setting(&subject, |alerts| alerts.late).filter(|_| !job.is_backfill());
    let slow = state.slow_if_due_at(&subject, due_at(job));
    (late.is_some() || slow.is_some()).then(|| (Alarm::after(late_from(job), late), slow))
}

/// Returns the time from which `late` counts. A snooze does not restart it, or a job could poll for days unnoticed.
pub(crate) fn late_from(job: &Job) -> Timestamp {
    job.lost_at().unwrap_or_else(|| due_at(job))
}

/// Returns the time at which a job is first due: the tick for a cron job, even when catching up. A job
/// that a client backdates is only due from its creation.
pub(crate) fn due_at(job: &Job) -> Timestamp {
    if job.extra().cron.is_some() && !job.is_for_past_tick() {
        job.scheduled_at
    } else {
        job.first_due_at()
    }
}
