//! Ends the attempt of a running job, and decides what follows if the job has lost its worker or snoozes.

use std::sync::Arc;

use crate::change::{alarm, cancellation, consequence, ending, hold, notify, series};
use crate::record::{
    AttemptEnd, Ending, Event, Events, Job, JobId, Notification, Occasion, OnWorkerLoss, Phrase,
    Span, Status, limits,
};
use crate::state::{ListKey, State};

/// The reason why a job lost its worker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Loss {
    /// The worker's lease expired, or the worker restarted.
    Death,
    /// The worker survived and killed the run itself, because the cluster did not renew its lease in time.
    /// The job is not to blame, so this does not count toward [`limits::RECLAIMS_MAX`].
    Outage,
    /// The worker was stopped gracefully.
    Shutdown,
    /// Only its shared process has ended.
    Interruption,
}

impl Loss {
    const fn status(self) -> Status {
        match self {
            Self::Death | Self::Outage => Status::WorkerDead,
            Self::Shutdown | Self::Interruption => Status::WorkerShutdown,
        }
    }

    const fn attempt_end(self) -> AttemptEnd {
        match self {
            Self::Death | Self::Outage => AttemptEnd::WorkerDead,
            Self::Shutdown => AttemptEnd::WorkerShutdown,
            Self::Interruption => AttemptEnd::Interrupted,
        }
    }
}

/// Ends the current attempt of a job and releases its capacity. Returns `None` if the job is not running.
pub(crate) fn end_run(state: &mut State, id: JobId, end: AttemptEnd) -> Option<Arc<Job>> {
    let (now, job) = (state.now, state.jobs.get(&id)?);
    let (holder, need) = (job.running_attempt()?.worker, job.held_capacity());
    let place = job.extra().series;
    let is_lost = end.is_loss();
    state.change_worker(holder, |worker| {
        worker.runs.remove(&id);
        worker.capacity_in_use.release(&need);
    });
    let job = state.change(id, |job| {
        job.end_attempt(now, end);
        job.extra_mut().token = None;
        job.extra_mut().is_dismissed = false;
        job.extra_mut().submits.clear();
    })?;
    series::pass_slot(state, place, !is_lost);
    Some(job)
}

/// Requeues a job that its worker has not started. Only a job of a series gets its attempt back.
pub(crate) fn give_back(state: &mut State, events: &mut Events, id: JobId) {
    let Some(job) = state.jobs.get(&id) else { return };
    if job.extra().series.is_some_and(|place| Some(place.first) != job.lease())
        && !job.has_used_lease()
    {
        take_back(state, events, id, Status::Waiting);
    } else if job.extra().series.is_none() && state.counts_late_starts(&job.spec.action) {
        snooze(state, events, id, None);
    } else {
        lose(state, events, id, Loss::Shutdown);
    }
}

/// Removes the attempt of a prefetched job.
fn take_back(state: &mut State, events: &mut Events, id: JobId, status: Status) {
    let must_hold = prepare_loss(state, events, id);
    series::take_back(state, events, id, status);
    if must_hold {
        hold::hold_lost_run(state, id);
    }
}

/// Cancels a dismissed job whose run is about to end without a result. Returns whether a restore has to hold the job.
fn prepare_loss(state: &mut State, events: &mut Events, id: JobId) -> bool {
    let Some(job) = state.jobs.get(&id) else { return false };
    if !job.extra().is_dismissed {
        return state.has_run_from_before_restore(job);
    }
    state.change(id, |job| job.extra_mut().is_dismissed = false);
    cancellation::stop(state, events, id);
    false
}

/// Ends the attempt of a job that has asked to run again after `delay`. It keeps its retries and its children.
/// Without a delay, it also keeps its place in the queue.
pub(crate) fn snooze(state: &mut State, events: &mut Events, id: JobId, delay: Option<Span>) {
    let (delay, now) = (delay.map(|it| it.min(limits::BACKOFF_MAX)), state.now);
    let Some(job) = end_run(state, id, AttemptEnd::Snoozed(delay.unwrap_or_default())) else {
        return;
    };
    let (status, attempts) = (job.status, job.extra().attempt_count);
    let late = alarm::after_attempt(state, &job);
    drop(job);
    if status == Status::CancelRequest {
        ending::end(state, events, id, Status::Cancel);
    } else if attempts >= limits::ATTEMPTS_MAX {
        ending::conclude(state, events, id, Ending::Failure);
    } else {
        let job = state.change(id, |job| {
            job.set_status(Status::Waiting, now);
            job.extra_mut().snoozed_until =
                delay.map(|it| now.plus(it)).or(job.extra().snoozed_until);
            job.extra_mut().alarm = late;
        });
        let Some(job) = job else { return };
        events.push(Event::Snoozed(Arc::clone(&job)));
        if !state.later.contains(&ListKey::due(&job)) {
            events.push(Event::Due(job));
        }
    }
    consequence::follow(state, events);
}

/// Removes one run from its worker. The job either ends or becomes claimable again.
pub(crate) fn lose(state: &mut State, events: &mut Events, id: JobId, loss: Loss) {
    if state.jobs.get(&id).is_some_and(|job| job.is_prefetched()) {
        return take_back(state, events, id, loss.status());
    }
    let must_hold = prepare_loss(state, events, id);
    let Some(job) = end_run(state, id, loss.attempt_end()) else { return };
    let worker = job.extra().worker.filter(|_| matches!(loss, Loss::Death | Loss::Outage));
    let what = if loss == Loss::Outage { Phrase::lease_lost } else { Phrase::worker_lost };
    let worker = worker.map(|id| notify::worker_name(state, id));
    let detail = worker.map(|worker| what(&worker));
    if let Some(detail) = &detail {
        notify::notify_job(state, events, &job, Occasion::WorkerLost, detail.clone());
    }
    let on_loss = job.extra().attempts.last().map_or_default(|run| run.traits.on_worker_loss);
    let (status, now) = (loss.status(), state.now);
    if job.status == Status::CancelRequest {
        state.change(id, |job| job.set_status(status, now));
        ending::end(state, events, id, Status::Cancel);
    } else if on_loss == OnWorkerLoss::Abandon {
        ending::end(state, events, id, status);
    } else if job.extra().attempt_count >= limits::ATTEMPTS_MAX
        || loss == Loss::Death && job.extra().reclaims >= limits::RECLAIMS_MAX
    {
        ending::conclude(state, events, id, Ending::Failure);
    } else {
        let late = alarm::after_attempt(state, &job);
        let job = state.change(id, |job| {
            job.set_status(status, now);
            job.extra_mut().alarm = late;
            job.extra_mut().reclaims += u32::from(loss == Loss::Death);
        });
        let Some(job) = job else { return };
        events.push(Event::WorkerLost(Arc::clone(&job)));
        events.push(Event::Due(Arc::clone(&job)));
        // In the other cases the job was canceled, or its failure is reported anyway.
        if let Some(detail) = detail {
            notify_lost(state, events, &job, detail);
        }
        if must_hold {
            hold::hold_lost_run(state, id);
        }
    }
    consequence::follow(state, events);
}

/// Notifies the `failure` notifiers that a run was lost in spite of its timeout, unless `worker_lost` is set.
fn notify_lost(state: &mut State, events: &mut Events, job: &Job, detail: Phrase) {
    let had_timeout =
        job.extra().attempts.last().is_some_and(|run| run.traits.disconnect_timeout.is_some());
    if !had_timeout || state.notification_of(job).is_some() {
        return;
    }
    let subject = state.subject_of(job);
    if !state.alerts_in_effect(&subject).notify.contains_key(&Occasion::WorkerLost) {
        let names = state.notifiers_of(&subject, Occasion::Failure);
        let what = Notification::new(Occasion::WorkerLost, subject, state.now);
        let (detail, host) = (detail.store(state.level), notify::host_of(state, job));
        let what = Notification { job: Some(job.id), detail, host, ..what };
        notify::notify_via(state, events, &names, &what);
    }
}
