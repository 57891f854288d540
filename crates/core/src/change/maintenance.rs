//! Starts and ends maintenance, and keeps its actions and their crons up to date.

use std::sync::Arc;

use crate::change::hold;
use crate::record::bounds::{at_most, truncated};
use crate::record::{
    Answer, CronKey, Event, Events, Maintenance, MaintenanceId, NewMaintenance, Refusal, Reply,
    TeamName, Worker, limits,
};
use crate::state::State;

/// Starts maintenance. A repeated command does nothing.
pub(crate) fn start(state: &mut State, events: &mut Events, request: NewMaintenance) -> Answer {
    if request.id == NewMaintenance::RESTORE {
        hold_after_restore(state, events, request);
        return Ok(Reply::Ok);
    }
    if state.maintenance(request.id).is_some() {
        return Ok(Reply::Ok);
    }
    within_limits(state, &request)?;
    // The records of ended periods only delay alarms, so the oldest give way.
    let surplus: Vec<_> = owners(&request)
        .filter_map(|owner| {
            let own = || state.maintenances.values().filter(|it| is_owned_by(it, owner));
            let oldest = own().filter(|it| it.has_ended).min_by_key(|it| it.until)?;
            (own().count() >= limits::MAINTENANCES_MAX).then_some(oldest.request.id)
        })
        .collect();
    let new = Maintenance {
        started_at: state.now,
        until: state.now.plus(request.duration),
        has_ended: false,
        actions: state.actions_held_by(&request),
        request,
    };
    state.maintenances.update(events, |all| {
        all.retain(|id, _| !surplus.contains(id));
        all.insert(new.request.id, Arc::new(new));
    });
    apply_holds(state, events);
    Ok(Reply::Ok)
}

/// Holds the work that the lost cluster may have done. That includes what an earlier restore still holds.
fn hold_after_restore(state: &mut State, events: &mut Events, request: NewMaintenance) {
    let (started_at, actions) = (state.now, std::collections::BTreeSet::new());
    let until = started_at.plus(limits::RESTORE_HOLD);
    let new = Maintenance { request, started_at, until, has_ended: false, actions };
    state.maintenances.update(events, |all| drop(all.insert(new.request.id, Arc::new(new))));
}

/// Ends maintenance before its time.
pub(crate) fn end(state: &mut State, events: &mut Events, id: MaintenanceId) -> Reply {
    let now = state.now;
    state.maintenances.update(events, |all| {
        if let Some(one) = all.get_mut(&id).filter(|it| !it.has_ended) {
            Arc::make_mut(one).until = now;
        }
    });
    end_due(state, events);
    Reply::Ok
}

/// Ends the maintenance whose time is up, and drops the records that no longer delay any alarm.
pub(crate) fn end_due(state: &mut State, events: &mut Events) {
    let now = state.now;
    if state.maintenances.deadline.is_none_or(|at| at > now) {
        return;
    }
    let was_settled = state.settled_restore().is_some();
    state.maintenances.update(events, |all| {
        for one in all.values_mut().filter(|it| !it.has_ended && it.until <= now) {
            Arc::make_mut(one).has_ended = true;
        }
        let restore = all
            .get_mut(&NewMaintenance::RESTORE)
            .filter(|it| !it.has_ended && it.deadline() <= now);
        if let Some(restore) = restore.map(Arc::make_mut) {
            restore.request.duration = now.since(restore.started_at);
        }
        all.retain(|_, it| it.deadline() > now);
    });
    if !was_settled && state.settled_restore().is_some() {
        hold::hold_restored_work(state, events);
    }
    apply_holds(state, events);
}

/// Extends maintenance to the actions and crons that a command has added, before any of their work can start.
pub(crate) fn follow_changes(state: &mut State, events: &mut Events) {
    if state.maintenances().next().is_none() {
        return;
    }
    let changes_selection = |event: &Event| {
        matches!(event, Event::ActionsDeclared { .. } | Event::RulesDeclared)
            || matches!(event, Event::WorkerChanged(worker) if offers_unheld_action(state, worker))
    };
    if events.iter().any(changes_selection) {
        select_again(state, events);
        hold::follow_owners(state, events);
        return apply_holds(state, events);
    }
    for event in &*events {
        if let Event::CronChanged(cron) = event {
            update_cron(state, &cron.key());
        }
    }
}

fn within_limits(state: &State, request: &NewMaintenance) -> Result<(), Refusal> {
    let NewMaintenance { selector, teams, by, reason, duration, .. } = request;
    let longest = selector.names().map(str::len).max().unwrap_or(0);
    at_most("length of a selected name", longest, limits::NAME_BYTES_MAX)?;
    at_most("number of selected names", selector.names().count(), limits::SELECTOR_NAMES_MAX)?;
    at_most("length of the user name", by.len(), limits::NAME_BYTES_MAX)?;
    at_most("length of the reason", reason.len(), limits::PAUSE_REASON_BYTES_MAX)?;
    at_most(
        "duration in milliseconds",
        duration.as_ms(),
        limits::MAINTENANCE_DURATION_MAX.as_ms(),
    )?;
    if let Some(team) = teams.iter().find(|team| state.team(team).is_none()) {
        return Err(Refusal::NoSuchTeam(truncated(team)));
    }
    owners(request).try_for_each(|owner| {
        let count = state.maintenances().filter(|it| is_owned_by(it, owner)).count();
        at_most("number of maintenance periods in progress", count + 1, limits::MAINTENANCES_MAX)
    })
}

/// Returns the teams against whose limit a request counts, or `None` for the cluster.
fn owners(request: &NewMaintenance) -> impl Iterator<Item = Option<&TeamName>> {
    request.teams.iter().map(Some).chain(request.teams.is_empty().then_some(None))
}

fn is_owned_by(maintenance: &Maintenance, owner: Option<&TeamName>) -> bool {
    owners(&maintenance.request).any(|other| other == owner)
}

/// Checks whether the worker's own configuration has an action that maintenance selects but does not hold yet.
fn offers_unheld_action(state: &State, worker: &Worker) -> bool {
    state.maintenances().filter(|it| it.request.teams.is_empty()).any(|it| {
        worker
            .actions
            .keys()
            .any(|action| !it.actions.contains(action) && state.would_hold(&it.request, action))
    })
}

/// Evaluates the selectors again. Maintenance is dropped with its last team, whose name another team may get.
fn select_again(state: &mut State, events: &mut Events) {
    let updated: Vec<_> = state
        .maintenances()
        .filter_map(|old| {
            let mut request = old.request.clone();
            request.teams.retain(|team| state.team(team).is_some());
            if request.teams.is_empty() && !old.request.teams.is_empty() {
                return None;
            }
            let new = Maintenance { actions: state.actions_held_by(&request), request, ..**old };
            Some((old.request.id, Arc::new(new)))
        })
        .collect();
    state.maintenances.update(events, |all| {
        all.retain(|_, it| it.has_ended);
        all.extend(updated);
    });
}

/// Holds or releases the crons, and wakes the queues, after the held actions have changed.
fn apply_holds(state: &mut State, events: &mut Events) {
    let outdated = state.crons().filter(|cron| state.has_outdated_hold(cron));
    for key in outdated.map(|cron| cron.key()).collect::<Vec<_>>() {
        update_cron(state, &key);
    }
    state.queue.reconsider_all_runs();
    events.push(Event::LimitFreed);
}

/// Holds or releases one cron. This emits no event, because its declaration stays the same.
fn update_cron(state: &mut State, key: &CronKey) {
    if state.crons.get(key).is_some_and(|cron| state.has_outdated_hold(cron)) {
        let now = state.now;
        state.crons.change(key, |cron| cron.set_held(!cron.is_held(), now));
    }
}
