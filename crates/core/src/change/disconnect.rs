//! Runs with a `disconnect_timeout` outlive their worker's lease.
//!
//! When the lease expires the worker is dead, but it keeps these runs, and they keep their capacity and limits.
//! Such a run is *disconnected*. That ends in one of four ways:
//!
//! - The worker reconnects in the same epoch, and the run continues.
//! - The worker registers again with evidence that the run has ended ([`has_ended`]). Without evidence the new
//!   epoch inherits the run, which stays disconnected: the original of a cloned worker may still run it.
//! - The leader has seen it disconnected for longer than its timeout, so its guardian has killed it.
//! - An administrator states that the host is off.

use crate::change::attempt::{self, Loss};
use crate::change::remote_workers;
use crate::record::{
    Answer, Attempt, Disconnect, Epoch, Events, Job, JobId, Level, OldRule, Refusal, Registration,
    Reply, Span, Worker, WorkerId, WorkerStatus,
};
use crate::state::State;

pub(crate) fn apply(state: &mut State, events: &mut Events, command: Disconnect) -> Answer {
    match command {
        Disconnect::Reconnect { worker, epoch } => reconnect(state, events, worker, epoch),
        Disconnect::Expire(seen) => {
            let is_current = state.disconnected_run(seen.job).is_some_and(|(run, _)| run == seen);
            let worker =
                state.jobs.get(&seen.job).filter(|_| is_current).and_then(|job| job.extra().worker);
            let worker = worker.ok_or(Refusal::StaleLease { job: seen.job, lease: seen.lease })?;
            release(state, events, worker, [seen.job]);
            Ok(Reply::Ok)
        }
        Disconnect::ConfirmOff { worker: id } => {
            let worker = state.workers.get(&id).ok_or(Refusal::NoSuchWorker(id))?;
            let jobs: Vec<_> = state.disconnected_runs(worker).map(|(run, _)| run.job).collect();
            if jobs.is_empty() && worker.status == WorkerStatus::Running {
                return Err(Refusal::WorkerAlive(id));
            }
            release(state, events, id, jobs);
            Ok(Reply::Ok)
        }
    }
}

fn reconnect(state: &mut State, events: &mut Events, id: WorkerId, epoch: Epoch) -> Answer {
    state.check_not_removed(id)?;
    state.check_not_revoked_or_forgotten(id)?;
    let worker = state.run_holder(id, epoch)?;
    // A restore or repair resets the confirmation: the cluster may have lost entries that the worker acted on.
    if !worker.is_confirmed {
        return Err(Refusal::StaleEpoch { worker: id, epoch });
    }
    let (was_dead, now) = (worker.status == WorkerStatus::Dead, state.now);
    state.relist_worker(id, |worker| {
        worker.status = WorkerStatus::Running;
        worker.renew(now);
    });
    if was_dead {
        state.announce(events, id);
    }
    Ok(Reply::Reconnected { last_lease: state.last_lease })
}

/// Removes disconnected runs that are known to have ended from their worker.
fn release(
    state: &mut State,
    events: &mut Events,
    id: WorkerId,
    jobs: impl IntoIterator<Item = JobId>,
) {
    for job in jobs {
        attempt::lose(state, events, job, Loss::Death);
    }
    // The roster lists a worker as gone once it has no runs.
    state.relist_worker(id, |_| {});
    state.announce(events, id);
    remote_workers::forget_if_revoked(state, events, id);
}

/// Returns the timeout of a run of `job` that `worker` claims now, or `None` if it ends with the lease.
pub(crate) fn timeout_for(state: &State, worker: &Worker, job: &Job) -> Option<Span> {
    // An older worker kills all its runs when its lease ends, so waiting for them would gain nothing.
    worker.profile.as_ref().filter(|profile| profile.keeps_runs)?;
    let offer = state.offer_by(worker, &job.spec.action)?;
    offer.disconnect_timeout(job.policy.placement.as_deref())
}

/// Counts a claim of a remote worker that records its own claims.
pub(crate) fn count_claim(state: &mut State, id: WorkerId, has_timeout: bool) {
    let counts = |worker: &Worker| {
        worker.remote.is_some() && worker.profile.as_ref().is_some_and(|it| it.keeps_runs)
    };
    if state.workers.get(&id).is_some_and(|worker| counts(worker)) {
        state.change_worker(id, |worker| {
            worker.claims.applied += 1;
            if has_timeout {
                worker.claims.at_last_timeout = worker.claims.applied;
            }
        });
    }
}

/// Checks whether a registration has to wait because the remote worker's current epoch may still be alive.
///
/// A worker that was restarted and a clone that was restarted look the same, down to the boot id. Only the
/// missing renewals tell them apart. A new process may replace an idle epoch at once, but the process that it
/// replaced cannot replace it in turn.
pub(crate) fn must_wait(level: Level, previous: &Worker, new: &Registration) -> bool {
    let is_new_process =
        new.previous.epoch.0 == 0 && new.profile.as_ref().is_some_and(|it| it.keeps_runs);
    let is_idle = previous.runs.values().all(|lease| *lease <= previous.inherited_up_to);
    let may_replace = new.previous.epoch == previous.epoch || is_new_process && is_idle;
    !level.replays(OldRule::RegistrationsReplace)
        && previous.remote.is_some()
        && previous.status == WorkerStatus::Running
        && !may_replace
}

/// Checks whether an accepted registration proves that a run of the previous record has ended.
pub(crate) fn has_ended(previous: &Worker, new: &Registration, run: &Attempt) -> bool {
    let is_recorded = [previous.epoch, new.previous.recorded_epoch] == [run.epoch; 2]
        && new.previous.recorded_claims >= previous.claims.at_last_timeout;
    // Raft already relies on there being only one process for each replica.
    previous.remote.is_none()
        || run.traits.disconnect_timeout.is_none()
        || run.epoch == new.previous.epoch
        || is_recorded
}
