//! Invites, admits, revokes and forgets remote workers.
//!
//! A revoked worker may be partitioned and still running jobs. To prevent overlapping runs, it keeps its
//! record and its runs until it shuts down, or until its lease and each run's `disconnect_timeout` have
//! expired.

use std::sync::Arc;

use crate::change::consequence;
use crate::record::{
    Answer, ConsequenceKind, Event, Events, Feature, Labels, OldRule, Refusal, RemoteIdentity,
    RemoteWorkerRefusal, RemoteWorkersChange, RemovedWorker, Reply, Timestamp, TokenHash, Worker,
    WorkerId, WorkerInvitation, check_labels, limits,
};
use crate::state::State;

pub(crate) fn apply(state: &mut State, events: &mut Events, change: RemoteWorkersChange) -> Answer {
    match change {
        RemoteWorkersChange::Invite { hash, labels, uses, expires_at } => {
            check_labels(&labels).map_err(Refusal::BadLabels)?;
            invite(state, WorkerInvitation { hash, labels, uses, used: 0, expires_at })?;
        }
        RemoteWorkersChange::Admit { invitation, worker, token } => {
            admit(state, events, Some(invitation), worker, token, false)?;
        }
        RemoteWorkersChange::Enroll { invitation, worker, token, is_ephemeral } => {
            admit(state, events, invitation, worker, token, is_ephemeral)?;
        }
        RemoteWorkersChange::Revoke { worker } => revoke(state, events, worker)?,
        RemoteWorkersChange::Readmit { cluster } => readmit(state, cluster),
    }
    Ok(Reply::Ok)
}

fn invite(state: &mut State, new: WorkerInvitation) -> Result<(), RemoteWorkerRefusal> {
    let (now, invitations) = (state.now, &mut state.remote_workers.invitations);
    if let Some(previous) = invitations.get(&new.hash.0) {
        let is_same = *previous == WorkerInvitation { used: previous.used, ..new };
        return if is_same { Ok(()) } else { Err(RemoteWorkerRefusal::DuplicateInvitation) };
    }
    let latest = now.plus(limits::WORKER_INVITATION_MAX);
    if new.uses == 0 || new.expires_at <= now || new.expires_at > latest {
        return Err(RemoteWorkerRefusal::BadInvitation);
    }
    if invitations.len() >= limits::WORKER_INVITATIONS_MAX {
        // Used-up and expired invitations are only kept for better error messages.
        invitations.retain(|_, one| one.used < one.uses && one.expires_at > now);
    }
    if invitations.len() >= limits::WORKER_INVITATIONS_MAX {
        return Err(RemoteWorkerRefusal::TooManyInvitations);
    }
    invitations.insert(new.hash.0, new);
    Ok(())
}

fn admit(
    state: &mut State,
    events: &mut Events,
    by: Option<TokenHash>,
    id: WorkerId,
    token: TokenHash,
    is_ephemeral: bool,
) -> Result<(), Refusal> {
    state.may_admit(by, id, token, state.now)?;
    if state.workers.contains_key(&id) {
        return Ok(());
    }
    let mut labels = Labels::default();
    if let Some(invitation) = by.and_then(|by| state.remote_workers.invitations.get_mut(&by.0)) {
        invitation.used += 1;
        labels.clone_from(&invitation.labels);
    }
    let remote = RemoteIdentity {
        token,
        labels,
        joined_at: state.now,
        is_revoked: false,
        readmitted_to: None,
        is_ephemeral,
    };
    state.remote_workers.removed.retain(|previous| previous.id != id);
    state.put_worker(Worker::admitted(id, remote));
    state.announce(events, id);
    Ok(())
}

fn revoke(state: &mut State, events: &mut Events, id: WorkerId) -> Result<(), Refusal> {
    if state.remote_workers.was_revoked(id) {
        return Ok(());
    }
    let worker = state.workers.get(&id).ok_or(Refusal::NoSuchWorker(id))?;
    let remote = worker.remote.as_deref().ok_or(RemoteWorkerRefusal::NotRemote(id))?;
    if !remote.is_revoked {
        let remote = Arc::new(RemoteIdentity { is_revoked: true, ..remote.clone() });
        state.change_worker(id, |worker| worker.remote = Some(remote));
        state.announce(events, id);
        forget_if_revoked(state, events, id);
    }
    Ok(())
}

/// Readmits the remote workers. They are still dead, and each has to register and confirm that its earlier runs
/// have ended, as after a repair.
fn readmit(state: &mut State, cluster: [u8; 16]) {
    let remote = state.workers().filter(|worker| worker.remote.is_some() && !worker.is_revoked());
    for id in remote.map(|worker| worker.id).collect::<Vec<_>>() {
        state.change_worker(id, |worker| {
            if let Some(remote) = &mut worker.remote {
                Arc::make_mut(remote).readmitted_to = Some(cluster);
            }
        });
    }
}

/// Forgets a revoked remote worker, or the worker of a removed replica, once it has stopped and has no runs.
pub(crate) fn forget_if_revoked(state: &mut State, events: &mut Events, id: WorkerId) {
    let gone = state.workers.get(&id).filter(|worker| worker.is_gone());
    if gone.is_some_and(|worker| worker.is_revoked() || state.is_removed(id)) {
        forget(state, events, id);
    }
}

/// Resets remote workers after a restore or repair. They keep their identities. Their absence counts from the
/// next entry, because this one may carry the time of an old backup. Invitations are dropped, because they
/// may have been used since.
pub(crate) fn reset_after_recovery(state: &mut State) {
    state.remote_workers.invitations.clear();
    let remote_workers = state.workers().filter(|worker| worker.remote.is_some());
    for id in remote_workers.map(|worker| worker.id).collect::<Vec<_>>() {
        state.relist_worker(id, |worker| worker.heartbeat_expiration = Timestamp::ZERO);
    }
}

/// Forgets remote workers that have been absent for too long.
pub(crate) fn forget_absent(state: &mut State, events: &mut Events) {
    let now = state.now;
    // Restart the absence timers that `reset_after_recovery` cleared.
    while let Some((Timestamp::ZERO, id)) = state.roster.first_gone()
        && now > Timestamp::ZERO
    {
        state.relist_worker(id, |worker| worker.heartbeat_expiration = now);
    }
    for _ in 0..limits::FORGOTTEN_PER_ENTRY_MAX {
        let Some((_, id)) = state.next_forgotten().filter(|(at, _)| *at <= now) else { return };
        forget(state, events, id);
    }
}

/// Removes a stopped or dead worker, and cancels the queued jobs that are pinned to it. Blocked ones are canceled
/// at their release.
pub(crate) fn forget(state: &mut State, events: &mut Events, id: WorkerId) {
    let Some(worker) = state.take_worker(id) else { return };
    // A pool's turnover must not displace the names of lasting hosts.
    if let Some(host) = worker.host()
        && worker.remote.as_ref().is_none_or(|it| !it.is_ephemeral)
        && state.level.supports(Feature::Takeovers)
    {
        state.remote_workers.keep_host(id, host);
    }
    for job in state.index.pinned_to(id).collect::<Vec<_>>() {
        if state.jobs.get(&job).is_some_and(|job| job.is_claimable())
            && !state.unpin_failure_step(events, job)
        {
            state.consequences.push(ConsequenceKind::Cancel.of(job));
        }
    }
    consequence::follow(state, events);
    state.wake_dedicated(events, &worker.actions);
    if worker.remote.is_some() {
        let keeps_revoked = !state.level.replays(OldRule::ForgottenRevocations);
        let previous = &mut state.remote_workers.removed;
        if previous.len() >= limits::REMOVED_WORKERS_MAX {
            // A pool's turnover must not displace a revocation, because the worker's ticket is still valid.
            let oldest = previous.iter().position(|one| !(keeps_revoked && one.is_revoked));
            previous.remove(oldest.unwrap_or(0));
        }
        previous.push_back(RemovedWorker { id, is_revoked: worker.is_revoked() });
        events.push(Event::WorkerRemoved(worker));
    }
}
