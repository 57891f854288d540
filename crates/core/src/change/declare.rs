//! Applies a set of declarations atomically.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::change::ownership::Owners;
use crate::change::quota::DeclaredUse;
use crate::change::{action_config, calendar, cron, rule, team, workflow};
use crate::record::bounds::{at_most, declared_within_limits, truncated};
use crate::record::{
    Answer, BUILT_IN_ACTIONS, Calendar, Declare, DeclaredAction, DeclaredChange, DeclaredRule,
    Event, Events, OldRule, Refusal, Reply, SetName, limits,
};
use crate::state::State;

mod dry_run;
mod rename;
pub(super) mod retain;
mod revision;
mod undo;

use retain::Candidates;
use undo::Undo;

/// Applies all changes, or none. A refusal identifies the change that failed.
///
/// The proposer computed the changes against a revision. If the declarations have changed since, the command
/// is refused and the proposer recomputes it. This also makes a duplicate proposal harmless.
pub(crate) fn declare(state: &mut State, events: &mut Events, new: Declare) -> Answer {
    if new.renames().next().is_some() {
        // A rename touches most parts of the state and is rare, so a dry run takes the place of an undo log.
        state.without_jobs().dry_run(new.clone())?;
        rename::apply(state, events, &new)?;
    }
    apply_changes(state, events, new)
}

/// Applies all changes other than renames, or none.
fn apply_changes(state: &mut State, events: &mut Events, new: Declare) -> Answer {
    let number = state.revision + 1;
    let set = new.set.clone();
    let revisions = new.revisions().count();
    let owners = Owners::of(state);
    let Changed { candidates, undo_log, has_actions, has_rules } = apply_all(state, events, new)?;
    revision::count_up(state, set, revisions);
    for (key, _) in undo_log.iter().filter_map(Undo::rule) {
        rename::adopt_former_name(state, key);
    }
    let has_retained_changed = candidates.keep(state);
    if has_rules || has_retained_changed {
        rule::take_effect(state, events, undo_log.iter().filter_map(Undo::rule));
    }
    let has_moved = (has_rules || has_actions) && team::take_effect(state, number);
    if has_actions && !has_rules && state.has_teams() && !state.level.replays(OldRule::NoQuotas) {
        // A team may have stopped using a capacity that the others had to share with it.
        events.push(Event::LimitFreed);
    }
    owners.withdraw_rights(state);
    let has_new_workers = owners.resend_actions(state, number);
    if has_actions || has_moved || has_new_workers {
        state.declared_number = number;
        events.push(Event::ActionsDeclared { number });
    }
    Ok(Reply::Ok)
}

/// Changes that are stored, and have not taken effect on jobs yet.
struct Changed {
    candidates: Candidates,
    undo_log: Vec<Undo>,
    has_actions: bool,
    has_rules: bool,
}

/// Stores all changes or none. Every refusal after the renames comes from here, so a dry run needs nothing else.
fn apply_all(state: &mut State, events: &mut Events, new: Declare) -> Result<Changed, Refusal> {
    if new.revision != state.revision {
        return Err(Refusal::DeclarationsChanged { revision: state.revision });
    }
    at_most("length of the set name", new.set.len(), limits::NAME_BYTES_MAX)?;
    revision::within_limits(&new)?;
    let has_renames = new.renames().next().is_some();
    let candidates = Candidates::of(state, &new.changes)?;
    let removed = removed_actions(&new.changes);
    let used = DeclaredUse::before(state, &new);
    let mut undo_log = Vec::with_capacity(new.changes.len());
    let (last_generation, event_count) = (state.last_generation, events.len());
    let (mut has_actions, number) = (has_renames, state.revision + 1);
    let mut made = new.changes.into_iter().try_for_each(|change| {
        let is_for_action = matches!(
            change,
            DeclaredChange::PutAction { .. } | DeclaredChange::RemoveAction { .. }
        );
        let subject = change.subject();
        undo_log.extend(Undo::of(state, &change));
        let is_change = apply_change(state, events, change, &new.set, number, &candidates)
            .map_err(|refusal| {
                let of = subject.chars().take(limits::REFUSED_SUBJECT_CHARS_MAX).collect();
                Refusal::Change { of, refusal: Box::new(refusal) }
            })?;
        has_actions |= is_change && is_for_action;
        Ok(())
    });
    let has_rules = has_renames || undo_log.iter().any(|previous| previous.rule().is_some());
    if has_rules {
        made = made.and_then(|()| rule::check_consistent(state));
        let changed = undo_log.iter().filter_map(Undo::rule).map(|(key, _)| key);
        made = made.and_then(|()| super::secret::check_owners(state, changed));
    }
    if has_rules || has_actions {
        made = made.and_then(|()| workflow::check::declarations(state, number, &removed));
    }
    made = made.and_then(|()| team::check_references(state));
    made = made.and_then(|()| used.map_or(Ok(()), |used| used.check_growth(state)));
    if let Err(refusal) = made {
        // Undo in reverse order, because two changes may affect the same item.
        undo_log.into_iter().rev().for_each(|previous| previous.restore(state));
        state.last_generation = last_generation;
        events.truncate(event_count);
        return Err(refusal);
    }
    Ok(Changed { candidates, undo_log, has_actions, has_rules })
}

fn removed_actions(changes: &[DeclaredChange]) -> BTreeSet<String> {
    let name_of = |change: &DeclaredChange| {
        if let DeclaredChange::RemoveAction { name } = change {
            Some(name.to_string())
        } else {
            None
        }
    };
    changes.iter().filter_map(name_of).collect()
}

/// Applies one change. Returns false if there was nothing to change.
fn apply_change(
    state: &mut State,
    events: &mut Events,
    change: DeclaredChange,
    set: &SetName,
    number: u64,
    candidates: &Candidates,
) -> Result<bool, Refusal> {
    match change {
        DeclaredChange::PutAction { name, definition, offer } => {
            // `team::take_effect` sets the team, because a later change may give the set to one.
            let (set, team) = (set.clone(), None);
            return put(
                state,
                DeclaredAction { name, set, team, number, definition, offer: *offer },
            );
        }
        DeclaredChange::RemoveAction { name } => {
            let may_be_in_use = state.index.has_jobs_of(&name) || candidates.is_sender(&name);
            return Ok(state.declared.remove(&name, may_be_in_use));
        }
        DeclaredChange::PutCron(mut new) => {
            new.set = Some(set.clone());
            cron::put(state, events, *new)
        }
        DeclaredChange::DeleteCron { cron, undecided } => {
            cron::delete(state, events, &cron, undecided.as_deref())
        }
        DeclaredChange::PutActionConfig(config) => action_config::put(state, events, config),
        DeclaredChange::DeleteActionConfig { action } => {
            action_config::delete(state, events, &action)
        }
        DeclaredChange::PutCalendar { name, days } => {
            let set = set.clone();
            calendar::put(state, events, Calendar { name, set, days }).map(|()| Reply::Ok)
        }
        DeclaredChange::RemoveCalendar { name } => {
            calendar::remove(state, events, &name).map(|()| Reply::Ok)
        }
        DeclaredChange::PutRule(new) => {
            rule::put(state, DeclaredRule { set: set.clone(), rule: *new }).map(|()| Reply::Ok)
        }
        DeclaredChange::RemoveRule(key) => return Ok(state.rules.remove(&key)),
        DeclaredChange::Rename { .. } | DeclaredChange::AddRevision(_) => return Ok(false),
    }?;
    Ok(true)
}

/// Stores an action. An unchanged action keeps its number, so workers do not have to load it again.
fn put(state: &mut State, new: DeclaredAction) -> Result<bool, Refusal> {
    let previous = state.declared.get(&new.name);
    let stays = |previous: &&Arc<DeclaredAction>| {
        (&previous.set, &previous.definition, &previous.offer)
            == (&new.set, &new.definition, &new.offer)
    };
    if previous.is_some_and(|previous| stays(&previous)) {
        return Ok(false);
    }
    if BUILT_IN_ACTIONS.contains(&new.name.as_str()) {
        return Err(Refusal::BuiltInAction(truncated(&new.name)));
    }
    declared_within_limits(state.level, &new)?;
    workflow::check::replacement(state, &new)?;
    let new = Arc::new(new);
    state.declared.put(new);
    at_most("number of declared actions", state.declared.len(), limits::DECLARED_ACTIONS_MAX)?;
    at_most("bytes of declared actions", state.declared.bytes(), limits::DECLARED_BYTES_MAX)?;
    Ok(true)
}
