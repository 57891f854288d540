//! Handles the worker lifecycle: registration, lease renewal, expiry, return and shutdown.
//!
//! Both sides time a lease with a monotonic clock, so wall-clock jumps neither shorten nor extend it. The
//! worker counts from before it sent the renewal, and stops its runs a margin early. The leader counts from
//! when it saw the renewal, and proposes the expiry a margin late. The expiry identifies that renewal, and is
//! refused if the log has a later one.
//!
//! Runs with a `disconnect_timeout` outlive the lease: see `disconnect`.

use std::sync::Arc;

use crate::change::attempt::{self, Loss};
use crate::change::{consequence, disconnect, ending, remote_workers};
use crate::record::bounds::{at_most, capacity_within_limits, truncate_profile};
use crate::record::{
    Answer, Attempt, CapacityMap, Claims, Draining, Epoch, Event, Events, Feature, JobId, LeaseId,
    MemberRole, MembersRefusal, OldRule, Refusal, Registration, Reply, Span, Status, Worker,
    WorkerId, WorkerStatus, limits, offers_within_limits,
};
use crate::state::State;

/// Starts a new epoch of a worker. The runs of its previous epoch are lost, and those that no other worker
/// has claimed yet wait for [`confirm`].
pub(crate) fn register(state: &mut State, events: &mut Events, new: Registration) -> Answer {
    state.check_not_removed(new.worker)?;
    if state.member_role(new.worker) == Some(MemberRole::Standby) {
        return Err(MembersRefusal::Standby(new.worker).into());
    }
    state.check_not_revoked_or_forgotten(new.worker)?;
    let previous = state.workers.get(&new.worker).map(Arc::clone);
    if let Some(worker) = &previous
        && worker.incarnation == new.incarnation
        && worker.status == WorkerStatus::Running
    {
        return Ok(Reply::Registered { epoch: worker.epoch });
    }
    let is_remote = new.profile.as_ref().is_some_and(|profile| profile.place != 0);
    if is_remote && previous.as_ref().is_none_or(|worker| worker.remote.is_none()) {
        return Err(Refusal::NoSuchWorker(new.worker));
    }
    let is_in_use = |previous: &Arc<Worker>| {
        runs_elsewhere(previous, &new) || disconnect::must_wait(state.level, previous, &new)
    };
    if previous.as_ref().is_some_and(is_in_use) {
        return Err(Refusal::WorkerInUse(new.worker));
    }
    within_limits(state, &new, previous.is_none())?;
    let profile = new.profile.clone().map(truncate_profile).transpose()?;
    if let Some(previous) = &previous {
        let loss = if new.previous.epoch == previous.epoch { Loss::Outage } else { Loss::Death };
        lose_runs(state, events, new.worker, loss, |run| {
            disconnect::has_ended(previous, &new, run)
        });
    }
    let inherited = state.workers.get(&new.worker).map(|it| (&it.runs, &it.capacity_in_use));
    let (runs, capacity_in_use) =
        inherited.map_or_default(|(runs, in_use)| (runs.clone(), in_use.clone()));
    let epoch = Epoch(previous.as_ref().map_or(0, |worker| worker.epoch.0) + 1);
    let mut worker = Worker {
        id: new.worker,
        epoch,
        incarnation: new.incarnation,
        status: WorkerStatus::Running,
        is_confirmed: false,
        actions: new.actions.into(),
        declared: None,
        offer_number: 0,
        capacity_declared: new.capacity,
        capacity_set: previous.as_ref().and_then(|worker| worker.capacity_set.clone()),
        capacity_in_use,
        inherited_up_to: runs.values().copied().max().unwrap_or(LeaseId(0)),
        claims: Claims::default(),
        runs,
        ttl: new.ttl,
        renewal: previous.as_ref().map_or(0, |worker| worker.renewal),
        heartbeat_expiration: state.now,
        draining: previous.as_ref().and_then(|worker| worker.draining),
        saturated: None,
        profile,
        remote: previous.as_ref().and_then(|worker| worker.remote.clone()),
    };
    worker.renew(state.now);
    state.put_worker(worker);
    for job in jobs_of(state, new.worker, Status::WorkerDead) {
        let now = state.now;
        let job = state.change(job, |job| job.set_status(Status::WorkerResurrection, now));
        events.extend(job.map(Event::WorkerReturned));
    }
    state.announce(events, new.worker);
    if let Some(previous) = previous {
        state.wake_dedicated(events, &previous.actions);
    }
    Ok(Reply::Registered { epoch })
}

/// Detects a registration from a copy of a remote worker's identity. The copy cannot have stopped the
/// original's runs, so it has to wait for the original's lease to expire.
fn runs_elsewhere(previous: &Worker, new: &Registration) -> bool {
    let [was, is] = [&previous.profile, &new.profile].map(|one| one.as_ref().map(|one| one.place));
    previous.remote.is_some() && previous.status == WorkerStatus::Running && was != is
}

fn within_limits(state: &State, new: &Registration, is_new: bool) -> Result<(), Refusal> {
    let limit = if state.level.replays(OldRule::FewerWorkers) {
        OldRule::WORKERS_MAX
    } else {
        limits::WORKERS_MAX
    };
    if is_new && state.workers.len() >= limit {
        return Err(Refusal::TooManyWorkers { limit });
    }
    offers_within_limits(state.level, &new.actions, &new.capacity)?;
    at_most("lease in milliseconds", new.ttl.as_ms(), limits::TTL_MAX.as_ms())?;
    if new.ttl < limits::TTL_MIN {
        let (got, limit) = (new.ttl.as_ms(), limits::TTL_MIN.as_ms());
        return Err(Refusal::LeaseTooShort { got, limit });
    }
    Ok(())
}

/// Records that no process from the worker's earlier epochs is running, and requeues those jobs.
///
/// A disconnected worker confirms that it is ready for a cluster that has lost entries, and may then reconnect.
pub(crate) fn confirm(
    state: &mut State,
    events: &mut Events,
    id: WorkerId,
    epoch: Epoch,
) -> Answer {
    if state.level.supports(Feature::Takeovers)
        && state.run_holder(id, epoch)?.status == WorkerStatus::Dead
    {
        state.change_worker(id, |worker| worker.is_confirmed = true);
        return Ok(Reply::Ok);
    }
    if state.live_worker(id, epoch)?.is_confirmed {
        return Ok(Reply::Ok);
    }
    settle_resurrected(state, events, id);
    state.change_worker(id, |worker| worker.is_confirmed = true);
    state.announce(events, id);
    Ok(Reply::Ok)
}

/// Renews a worker's lease.
pub(crate) fn heartbeat(state: &mut State, id: WorkerId, epoch: Epoch) -> Answer {
    state.check_not_removed(id)?;
    state.live_worker(id, epoch)?;
    let now = state.now;
    state.change_worker(id, |worker| worker.renew(now));
    Ok(Reply::Ok)
}

/// Renews the leases of several workers.
pub(crate) fn renew(state: &mut State, workers: Vec<(WorkerId, Epoch)>) -> Answer {
    at_most("number of renewals", workers.len(), limits::WORKERS_MAX)?;
    let answers = workers.into_iter().map(|(id, epoch)| heartbeat(state, id, epoch).map(drop));
    Ok(Reply::Renewed(answers.collect()))
}

/// Declares a worker dead. The leader has waited for the full lease plus the margin. Refused if the log has a
/// later renewal than the one that the leader saw.
pub(crate) fn expire(
    state: &mut State,
    events: &mut Events,
    id: WorkerId,
    epoch: Epoch,
    renewal: u64,
) -> Answer {
    if state.worker_in(id, epoch)?.renewal != renewal {
        return Err(Refusal::Renewed { worker: id, renewal });
    }
    end_epoch(state, events, id, WorkerStatus::Dead);
    Ok(Reply::Ok)
}

/// Handles a worker's graceful shutdown.
pub(crate) fn leave(state: &mut State, events: &mut Events, id: WorkerId, epoch: Epoch) -> Answer {
    state.run_holder(id, epoch)?;
    end_epoch(state, events, id, WorkerStatus::Shutdown);
    Ok(Reply::Ok)
}

/// Overrides a worker's capacity. Running jobs keep their share, even if that exceeds the new capacity.
pub(crate) fn set_capacity(
    state: &mut State,
    events: &mut Events,
    id: WorkerId,
    capacity: CapacityMap,
) -> Answer {
    if !state.workers.contains_key(&id) {
        return Err(Refusal::NoSuchWorker(id));
    }
    capacity_within_limits(state.level, &capacity)?;
    state.change_worker(id, |worker| worker.capacity_set = Some(capacity));
    state.announce(events, id);
    Ok(Reply::Ok)
}

/// Stops a worker from claiming jobs. Its running jobs continue, for at most `limit`.
pub(crate) fn drain(
    state: &mut State,
    events: &mut Events,
    id: WorkerId,
    limit: Option<Span>,
) -> Answer {
    let previous = state.workers.get(&id).ok_or(Refusal::NoSuchWorker(id))?.draining;
    if let Some(limit) = limit {
        at_most("drain timeout in milliseconds", limit.as_ms(), limits::DRAIN_LIMIT_MAX.as_ms())?;
    }
    let since = previous.map_or(state.now, |draining| draining.since);
    let stops_at = limit.map(|limit| state.now.plus(limit));
    state.change_worker(id, |worker| worker.draining = Some(Draining { since, stops_at }));
    state.announce(events, id);
    Ok(Reply::Ok)
}

/// Lets a draining worker claim jobs again.
pub(crate) fn resume(state: &mut State, events: &mut Events, id: WorkerId) -> Answer {
    let previous = state.workers.get(&id).ok_or(Refusal::NoSuchWorker(id))?.draining;
    if previous.is_some() {
        state.change_worker(id, |worker| worker.draining = None);
        state.announce(events, id);
    }
    Ok(Reply::Ok)
}

/// Declares all workers dead, because a restored cluster has no control over their runs.
pub(crate) fn end_all(state: &mut State, events: &mut Events) {
    let live = state.workers.values().filter(|worker| worker.status == WorkerStatus::Running);
    for id in live.map(|worker| worker.id).collect::<Vec<_>>() {
        end_epoch(state, events, id, WorkerStatus::Dead);
    }
    // Disconnected runs may still be running, so they stay. But their workers have to confirm again.
    let holders = state.workers.values().filter(|worker| !worker.runs.is_empty());
    for id in holders.map(|worker| worker.id).collect::<Vec<_>>() {
        state.change_worker(id, |worker| worker.is_confirmed = false);
    }
}

fn end_epoch(state: &mut State, events: &mut Events, id: WorkerId, status: WorkerStatus) {
    let loss = match status {
        WorkerStatus::Shutdown => Loss::Shutdown,
        WorkerStatus::Dead | WorkerStatus::Running => Loss::Death,
    };
    let epoch = state.workers.get(&id).map(|worker| worker.epoch);
    lose_runs(state, events, id, loss, |run| {
        let was_stopped = loss == Loss::Shutdown && Some(run.epoch) == epoch;
        was_stopped || run.traits.disconnect_timeout.is_none()
    });
    settle_resurrected(state, events, id);
    let now = state.now;
    state.relist_worker(id, |worker| {
        worker.status = status;
        // Count a remote worker's absence from now, so that cluster downtime is not held against it.
        if worker.remote.is_some() {
            worker.heartbeat_expiration = now;
        }
    });
    state.announce(events, id);
    remote_workers::forget_if_revoked(state, events, id);
}

/// Applies [`attempt::lose`] to each run of the worker for which `has_ended` is true.
fn lose_runs(
    state: &mut State,
    events: &mut Events,
    id: WorkerId,
    loss: Loss,
    has_ended: impl Fn(&Attempt) -> bool,
) {
    let runs = state.workers.get(&id).map_or_default(|worker| worker.runs.clone());
    for job in runs.into_keys() {
        if state.jobs.get(&job).and_then(|job| job.running_attempt()).is_some_and(&has_ended) {
            attempt::lose(state, events, job, loss);
        }
    }
}

/// Requeues the jobs that were waiting for a returned worker to confirm, or cancels them if that was
/// requested.
fn settle_resurrected(state: &mut State, events: &mut Events, id: WorkerId) {
    for job in jobs_of(state, id, Status::WorkerResurrection) {
        let now = state.now;
        let Some(record) = state.jobs.get(&job) else { continue };
        if record.extra().cancel_requested {
            ending::end(state, events, job, Status::Cancel);
            consequence::follow(state, events);
            continue;
        }
        let job = state.change(job, |job| {
            job.set_status(Status::Waiting, now);
            job.extra_mut().worker = None;
        });
        let Some(job) = job else { continue };
        events.push(Event::Resurrected(Arc::clone(&job)));
        events.push(Event::Due(job));
    }
}

/// Returns the jobs with this status that the worker ran last, except those that only wait for their
/// children.
fn jobs_of(state: &State, worker: WorkerId, status: Status) -> Vec<JobId> {
    let keys = state.index.keys(None, Some(worker)).iter();
    keys.filter_map(|key| state.jobs.get(&key.id))
        .filter(|job| job.status == status && job.extra().ending.is_none())
        .map(|job| job.id)
        .collect()
}
