//! Handles claims: a worker asks for jobs, and the state machine chooses them.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use crate::change::{consequence, defaults, disconnect, ending, hold, tick_expiry, workflow};
use crate::record::{
    Alarm, Answer, Attempt, ClaimScope, Epoch, Event, Events, Job, JobId, LeaseId, OldRule,
    Refusal, Reply, SeriesPlace, Status, WorkerId, limits,
};
use crate::state::State;

/// Leases the first jobs in the queue that the worker offers, that fit its free capacity and that the
/// cluster's limits allow. A selected job that has expired is canceled instead.
pub(crate) fn claim(
    state: &mut State,
    events: &mut Events,
    id: WorkerId,
    epoch: Epoch,
    scope: &ClaimScope,
) -> Answer {
    state.check_not_removed(id)?;
    let worker = state.live_worker(id, epoch)?;
    if !worker.is_confirmed {
        return Err(Refusal::NotConfirmed(id));
    }
    let picked: Vec<_> = state
        .pick(worker, scope)
        .into_iter()
        .filter_map(|job| state.jobs.get(&job))
        .map(|record| {
            let offer = state.offer_by(worker, &record.spec.action);
            let mut traits = offer.map_or_default(|offer| offer.traits);
            traits.disconnect_timeout = disconnect::timeout_for(state, worker, record);
            (record.id, traits)
        })
        .collect();
    let host = worker
        .host()
        .filter(|_| !state.level.replays(OldRule::NoHostNames))
        .unwrap_or_default()
        .to_owned();
    let has_timeout = picked.iter().any(|(_, traits)| traits.disconnect_timeout.is_some());
    disconnect::count_claim(state, id, has_timeout);
    let held = |state: &State| state.worker(id).map_or(0, |worker| worker.runs.len());
    let (before, mut firsts) = (held(state), Vec::new());
    for (job, traits) in &picked {
        if !may_start(state, events, *job, id) {
            continue;
        }
        let attempt = Attempt {
            number: 0,
            worker: id,
            host: host.clone(),
            epoch,
            lease: LeaseId::default(),
            traits: *traits,
            started_at: state.now,
            end: None,
            usage: None,
        };
        firsts.extend(grant(state, events, *job, attempt, None));
    }
    prefetch(state, events, id, &firsts, scope.lengths());
    Ok(Reply::Claimed {
        count: u32::try_from(held(state).saturating_sub(before)).unwrap_or(u32::MAX),
    })
}

/// Gives a job the next lease, with the other values of `attempt`.
fn grant(
    state: &mut State,
    events: &mut Events,
    job: JobId,
    attempt: Attempt,
    series: Option<SeriesPlace>,
) -> Option<Arc<Job>> {
    state.last_lease = LeaseId(state.last_lease.0 + 1);
    let (id, lease, now) = (attempt.worker, state.last_lease, state.now);
    let revision = state.revision_of_action(&state.jobs.get(&job)?.spec.action);
    let job = state.change(job, |job| {
        job.set_status(Status::Running, now);
        job.extra_mut().revision = revision;
        job.begin_attempt(Attempt { number: job.extra().attempt_count + 1, lease, ..attempt });
        if series.is_some() {
            (job.extra_mut().series, job.extra_mut().alarm) = (series, Alarm::Off);
        }
    })?;
    let job = tick_expiry::work_started(state, job)?;
    state.change_worker(id, |worker| {
        worker.runs.insert(job.id, lease);
        worker.capacity_in_use.take(&job.held_capacity());
    });
    state.limiters.count_start(&job.spec.action, now);
    state.teams.record_turn(&job.spec.action, lease);
    state.record_last_worker(&job.spec.action, id);
    events.push(Event::Claimed(Arc::clone(&job)));
    Some(job)
}

/// Adds a series to each claimed job that may have one. The series take turns, so jobs start about in queue order.
fn prefetch(
    state: &mut State,
    events: &mut Events,
    worker: WorkerId,
    firsts: &[Arc<Job>],
    lengths: &BTreeMap<String, u32>,
) {
    let counts = firsts.iter().filter_map(|job| {
        let asked = lengths.get(job.spec.action.as_str()).copied();
        Some((job, state.prefetch_count(job, firsts.len(), asked)?))
    });
    let mut open: VecDeque<_> = counts.filter(|(_, count)| *count > 0).collect();
    let leases = state.workers.get(&worker).map_or(0, |worker| worker.runs.len());
    let in_claim =
        usize::try_from(limits::CLAIM_MAX).unwrap_or(usize::MAX).saturating_sub(firsts.len());
    for _ in 0..in_claim.min(SeriesPlace::WORKER_LEASES_MAX.saturating_sub(leases)) {
        let Some((first, count)) = open.pop_front() else { return };
        let Some((next, attempt)) = state.next_to_prefetch(first).zip(first.running_attempt())
        else {
            continue;
        };
        if !may_start(state, events, next, worker) {
            continue;
        }
        let place = SeriesPlace { first: attempt.lease, has_slot: true, is_prefetched: false };
        if state.series.next_in(place.first).is_none() {
            state.change(first.id, |job| job.extra_mut().series = Some(place));
        }
        let behind = SeriesPlace { has_slot: false, is_prefetched: true, ..place };
        grant(state, events, next, attempt.clone(), Some(behind));
        open.extend((count > 1).then_some((first, count - 1)));
    }
}

/// Checks whether a selected job can start, and cancels it if it has expired. The expiry of an earlier job of the same
/// claim may have canceled it.
fn may_start(state: &mut State, events: &mut Events, id: JobId, worker: WorkerId) -> bool {
    if defaults::refresh(state, events, id) {
        return false;
    }
    let Some(job) = state.jobs.get(&id) else { return false };
    if job.has_expired(state.now)
        && (job.is_claimable() || state.level.replays(OldRule::ClaimExpiresAnyJob))
    {
        ending::expire(state, events, id);
        consequence::follow(state, events);
        return false;
    }
    if !job.is_claimable() || state.may_be_canceled(id) {
        return false;
    }
    if job.step().is_none() && state.restore_of(job).is_none() {
        return true;
    }
    if state.set_held_step_aside(id) {
        // The worker has a free slot for the jobs behind this one.
        hold::wake_workers(events);
        return false;
    }
    if workflow::version::fail_if_changed(state, events, id) {
        consequence::follow(state, events);
        return false;
    }
    workflow::workspace::enter(state, events, id, worker)
}
