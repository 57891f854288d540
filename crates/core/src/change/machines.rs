//! Invites, admits, revokes and forgets remote workers.
//!
//! A revoked worker may be partitioned and still running jobs. To prevent overlapping runs, it keeps its
//! record and its runs until it shuts down, or until its lease and each run's `disconnect_timeout` have
//! expired.

use std::sync::Arc;

use crate::change::{cancel, lease};
use crate::record::{
    Answer, Event, Events, FormerMachine, Machine, MachineInvitation, MachinesChange,
    MachinesRefusal, Refusal, Reply, Timestamp, TokenHash, Worker, WorkerId, WorkerStatus,
    check_labels, limits,
};
use crate::state::State;

pub(crate) fn apply(state: &mut State, events: &mut Events, change: MachinesChange) -> Answer {
    match change {
        MachinesChange::Invite { hash, labels, uses, expires_at } => {
            check_labels(&labels).map_err(Refusal::BadLabels)?;
            invite(state, MachineInvitation { hash, labels, uses, used: 0, expires_at })?;
        }
        MachinesChange::Admit { invitation, worker, token } => {
            state.may_admit(invitation, worker, token, state.now)?;
            if !state.workers.contains_key(&worker) {
                admit(state, events, invitation, worker, token);
            }
        }
        MachinesChange::Revoke { worker } => revoke(state, events, worker)?,
    }
    Ok(Reply::Ok)
}

fn invite(state: &mut State, new: MachineInvitation) -> Result<(), MachinesRefusal> {
    let (now, invitations) = (state.now, &mut state.machines.invitations);
    if let Some(former) = invitations.get(&new.hash.0) {
        let is_same = *former == MachineInvitation { used: former.used, ..new };
        return if is_same { Ok(()) } else { Err(MachinesRefusal::DuplicateInvitation) };
    }
    let latest = now.plus(limits::MACHINE_INVITATION_MAX);
    if new.uses == 0 || new.expires_at <= now || new.expires_at > latest {
        return Err(MachinesRefusal::BadInvitation);
    }
    if invitations.len() >= limits::MACHINE_INVITATIONS_MAX {
        // Used-up and expired invitations are only kept for better error messages.
        invitations.retain(|_, one| one.used < one.uses && one.expires_at > now);
    }
    if invitations.len() >= limits::MACHINE_INVITATIONS_MAX {
        return Err(MachinesRefusal::TooManyInvitations);
    }
    invitations.insert(new.hash.0, new);
    Ok(())
}

fn admit(state: &mut State, events: &mut Events, by: TokenHash, id: WorkerId, token: TokenHash) {
    let invitation = state
        .machines
        .invitations
        .get_mut(&by.0)
        .expect("may_admit checked that the invitation exists");
    invitation.used += 1;
    let labels = invitation.labels.clone();
    let machine = Machine { token, labels, joined_at: state.now, is_revoked: false };
    state.machines.former.retain(|former| former.id != id);
    state.put_worker(Worker::admitted(id, machine));
    lease::announce(state, events, id);
}

fn revoke(state: &mut State, events: &mut Events, id: WorkerId) -> Result<(), Refusal> {
    if state.machines.was_revoked(id) {
        return Ok(());
    }
    let worker = state.workers.get(&id).ok_or(Refusal::NoSuchWorker(id))?;
    let machine = worker.machine.as_deref().ok_or(MachinesRefusal::NotAMachine(id))?;
    if !machine.is_revoked {
        let machine = Arc::new(Machine { is_revoked: true, ..machine.clone() });
        state.change_worker(id, |worker| worker.machine = Some(machine));
        lease::announce(state, events, id);
        forget_if_revoked(state, events, id);
    }
    Ok(())
}

/// Forgets a revoked remote worker, or the worker of a removed replica, once it has stopped and has no runs.
pub(crate) fn forget_if_revoked(state: &mut State, events: &mut Events, id: WorkerId) {
    let over = state.workers.get(&id).filter(|worker| worker.status != WorkerStatus::Running);
    let over = over.filter(|worker| worker.runs.is_empty());
    if over.is_some_and(|worker| worker.is_revoked() || state.is_removed(id)) {
        forget(state, events, id);
    }
}

/// Resets remote workers after a restore or repair. They keep their identities. Their absence counts from the
/// next entry, because this one may carry the time of an old backup. Invitations are dropped, because they
/// may have been used since.
pub(crate) fn refound(state: &mut State) {
    state.machines.invitations.clear();
    let machines = state.workers().filter(|worker| worker.machine.is_some());
    for id in machines.map(|worker| worker.id).collect::<Vec<_>>() {
        state.relist_worker(id, |worker| worker.heartbeat_expiration = Timestamp::ZERO);
    }
}

/// Forgets remote workers that have been absent for too long.
pub(crate) fn forget_absent(state: &mut State, events: &mut Events) {
    let now = state.now;
    // Restart the absence timers that `refound` cleared.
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

/// Removes a stopped or dead worker, and cancels the queued jobs that are pinned to it.
fn forget(state: &mut State, events: &mut Events, id: WorkerId) {
    let worker = state.take_worker(id).expect("the caller checked that the worker exists");
    for job in state.index.pinned_to(id).collect::<Vec<_>>() {
        if state.jobs.get(&job).is_some_and(|job| job.is_claimable()) {
            cancel::cancel_one(state, events, job);
        }
    }
    if worker.machine.is_some() {
        let former = &mut state.machines.former;
        if former.len() >= limits::FORMER_MACHINES_MAX {
            former.pop_front();
        }
        former.push_back(FormerMachine { id, is_revoked: worker.is_revoked() });
        events.push(Event::WorkerRemoved(worker));
    }
}
