//! Handles claims: a worker asks for jobs, and the state machine chooses them.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use crate::change::{consequence, defaults, disconnect, ending, hold, tick_expiry, workflow};
use crate::record::{
    Alarm, Answer, Attempt, ClaimScope, Epoch, Event, Events, Job, JobId, LeaseId, OldRule,
    Refusal, Reply, SeriesPlace, Status, WorkerId, limits,
};
use crate::state::{Picked, SortBy, State};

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
    let host = worker.host().filter(|_| !state.level.replays(OldRule::NoHostNames));
    let (host, before) = (host.unwrap_or_default().to_owned(), worker.runs.len());
    let mut claim = Claim {
        worker: id,
        epoch,
        host,
        scope,
        selected: 0,
        has_timeout: false,
        firsts: Vec::new(),
    };
    state.index_ready(events);
    claim.start_preferred(state, events);
    claim.start_queued(state, events);
    claim.fill_shared(state, events);
    disconnect::count_claim(state, id, claim.has_timeout);
    prefetch(state, events, id, &claim.firsts, scope.lengths());
    let held = state.worker(id).map_or(0, |worker| worker.runs.len());
    Ok(Reply::Claimed { count: u32::try_from(held.saturating_sub(before)).unwrap_or(u32::MAX) })
}

/// A claim in progress.
struct Claim<'a> {
    worker: WorkerId,
    epoch: Epoch,
    host: String,
    scope: &'a ClaimScope,
    /// The number of jobs that it has selected, including those that could not start.
    selected: usize,
    /// Whether one of them has a `disconnect_timeout`.
    has_timeout: bool,
    /// The started jobs that may get a series.
    firsts: Vec<Arc<Job>>,
}

impl Claim<'_> {
    /// Starts the jobs that go ahead of the queue. They get no series, which would run other jobs on their loan.
    fn start_preferred(&mut self, state: &mut State, events: &mut Events) {
        for id in state.preferred_jobs() {
            let has_room = self.scope.max() == 0 || self.selected < self.scope.max();
            let worker = state.workers.get(&self.worker).filter(|_| has_room);
            if let Some(lenders) =
                worker.and_then(|it| state.lenders_for(id, Some((it, self.scope))))
                && !self.start(state, events, &[id]).is_empty()
            {
                state.borrow(id, &lenders);
            }
        }
    }

    /// Starts jobs in the order of the queue, and makes the reservations of those in between that do not fit.
    fn start_queued(&mut self, state: &mut State, events: &mut Events) {
        for round in 0..=limits::RESERVING_ROUNDS_MAX {
            let left = self.scope.max().saturating_sub(self.selected);
            if left == 0 && self.scope.max() > 0 {
                return;
            }
            let may_reserve = round < limits::RESERVING_ROUNDS_MAX;
            let mut picked = self.pick(state, left, SortBy::Priority, may_reserve);
            if may_reserve && left > 0 && !picked.jobs.is_empty() && state.has_priorities() {
                let oldest = self.pick(state, picked.jobs.len(), SortBy::Age, true);
                let mut overtaken = state.overtaken(&picked.jobs, &oldest.jobs);
                let turns =
                    state.count_overtakes(if overtaken.is_empty() { 0 } else { picked.jobs.len() });
                overtaken.truncate(turns);
                if oldest.reservation.is_some() {
                    picked.reservation = oldest.reservation;
                }
                if !overtaken.is_empty() {
                    // The other starts have been counted, so they do not compete with the oldest jobs again.
                    let started = self.start(state, events, &overtaken);
                    self.firsts.extend(started);
                    let rest = picked.jobs.len().saturating_sub(overtaken.len());
                    let jobs =
                        (rest > 0).then(|| self.pick(state, rest, SortBy::Priority, true).jobs);
                    (picked.jobs, picked.is_partial) = (jobs.unwrap_or_default(), true);
                }
            }
            let started = self.start(state, events, &picked.jobs);
            self.firsts.extend(started);
            if let Some(reservation) = picked.reservation {
                state.put_reservation(events, reservation);
            }
            if !picked.is_partial {
                return;
            }
        }
    }

    /// Fills the worker's shared processes. Only their first jobs count against the claim's `max`.
    fn fill_shared(&mut self, state: &mut State, events: &mut Events) {
        let left = ClaimScope::up_to(limits::CLAIM_MAX).max().saturating_sub(self.selected);
        if let Some(worker) = state.workers.get(&self.worker).filter(|_| self.scope.max() > 0) {
            let jobs = state.pick_shared(worker, left);
            self.start(state, events, &jobs);
        }
    }

    fn pick(&self, state: &State, max: usize, by: SortBy, may_reserve: bool) -> Picked {
        let scope = self.scope.rest(max, self.selected);
        state.workers.get(&self.worker).map_or_default(|it| state.pick(it, &scope, by, may_reserve))
    }

    /// Leases those of the selected jobs that can still start, and returns them.
    fn start(&mut self, state: &mut State, events: &mut Events, ids: &[JobId]) -> Vec<Arc<Job>> {
        let Some(worker) = state.workers.get(&self.worker) else { return Vec::new() };
        let with_traits = |job: &Arc<Job>| {
            let mut traits = state.traits_for(worker, job);
            traits.disconnect_timeout = disconnect::timeout_for(state, worker, job);
            (job.id, traits)
        };
        let jobs: Vec<_> =
            ids.iter().filter_map(|id| state.jobs.get(id)).map(with_traits).collect();
        let mut started = Vec::new();
        for (job, traits) in jobs {
            self.selected += 1;
            self.has_timeout |= traits.disconnect_timeout.is_some();
            if !may_start(state, events, job, self.worker) {
                continue;
            }
            state.end_reservation(events, job);
            let attempt = Attempt {
                number: 0,
                worker: self.worker,
                host: self.host.clone(),
                epoch: self.epoch,
                lease: LeaseId::default(),
                traits,
                started_at: state.now,
                end: None,
                usage: None,
            };
            started.extend(grant(state, events, job, attempt, None));
        }
        started
    }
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
    state.end_reservation(events, job);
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
    state.count_start(&job);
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
