//! Encodes declared actions and calendars, and workers' reports on declared actions.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stint_core::{Calendar, Day, Declare, DeclaredAction, DeclaredChange, DeclaredOffer, Worker};
use stint_proto::log::v1 as pb;
use stint_proto::log::v1::declared_change::Change as Wire;

use super::configuration::{action_config, action_config_of};
use super::cron::{delete_cron, delete_cron_of, new_cron, new_cron_of};
use super::{DecodeError, Decoded, missing, offer, rule};

pub(super) fn declare(new: &Declare) -> pb::Declare {
    let changes = new.changes.iter().map(|one| pb::DeclaredChange { change: Some(change(one)) });
    pb::Declare { set: new.set.to_string(), revision: new.revision, changes: changes.collect() }
}

pub(super) fn declare_of(new: pb::Declare) -> Decoded<Declare> {
    let change = |one: pb::DeclaredChange| change_of(one.change.ok_or_else(|| missing("change"))?);
    let changes = new.changes.into_iter().map(change).collect::<Decoded<_>>()?;
    Ok(Declare { set: new.set.into(), revision: new.revision, changes })
}

fn change(change: &DeclaredChange) -> Wire {
    match change {
        DeclaredChange::PutAction { name, definition, offer } => {
            let (traits, offer) = offer::full(offer);
            let (name, definition) = (name.into(), definition.clone());
            let rest = pb::DeclaredAction::default();
            Wire::PutAction(pb::DeclaredAction { name, definition, traits, offer, ..rest })
        }
        DeclaredChange::RemoveAction { name } => Wire::RemoveAction(name.into()),
        DeclaredChange::PutCron(new) => Wire::PutCron(new_cron(new)),
        DeclaredChange::DeleteCron { cron, undecided } => {
            Wire::DeleteCron(delete_cron(cron, undecided.as_deref()))
        }
        DeclaredChange::PutActionConfig(config) => Wire::PutActionConfig(action_config(config)),
        DeclaredChange::DeleteActionConfig { action } => Wire::DeleteActionConfig(action.into()),
        DeclaredChange::PutCalendar { name, days } => {
            Wire::PutCalendar(calendar_of_days(name, days))
        }
        DeclaredChange::RemoveCalendar { name } => Wire::RemoveCalendar(name.clone()),
        DeclaredChange::PutRule(new) => Wire::PutRule(rule::rule("", new)),
        DeclaredChange::RemoveRule(key) => Wire::RemoveRule(rule::key(key)),
    }
}

fn change_of(change: Wire) -> Decoded<DeclaredChange> {
    Ok(match change {
        Wire::PutAction(action) => DeclaredChange::PutAction {
            name: action.name.into(),
            definition: action.definition,
            offer: Box::new(offer::full_of(action.traits, action.offer)?),
        },
        Wire::RemoveAction(name) => DeclaredChange::RemoveAction { name: name.into() },
        Wire::PutCron(new) => DeclaredChange::PutCron(Box::new(new_cron_of(new)?)),
        Wire::DeleteCron(delete) => {
            let (cron, undecided) = delete_cron_of(delete);
            DeclaredChange::DeleteCron { cron, undecided }
        }
        Wire::PutActionConfig(config) => DeclaredChange::PutActionConfig(action_config_of(config)?),
        Wire::DeleteActionConfig(action) => {
            DeclaredChange::DeleteActionConfig { action: action.into() }
        }
        Wire::PutCalendar(calendar) => {
            DeclaredChange::PutCalendar { days: days_of(&calendar.days)?, name: calendar.name }
        }
        Wire::RemoveCalendar(name) => DeclaredChange::RemoveCalendar { name },
        Wire::PutRule(new) => DeclaredChange::PutRule(Box::new(rule::rule_of(new)?.rule)),
        Wire::RemoveRule(key) => DeclaredChange::RemoveRule(rule::key_of(Some(key))?),
    })
}

/// Delta-encodes the days, which would otherwise take three bytes each.
fn calendar_of_days(name: &str, days: &BTreeSet<Day>) -> pb::Calendar {
    let before = std::iter::once(0).chain(days.iter().map(|day| day.0));
    let days = days.iter().zip(before).map(|(day, before)| day.0.wrapping_sub(before)).collect();
    pb::Calendar { name: name.to_owned(), days, set: String::new() }
}

fn days_of(steps: &[i32]) -> Decoded<BTreeSet<Day>> {
    let mut last = 0_i32;
    let days: Vec<_> = steps
        .iter()
        .map(|step| {
            last = last.wrapping_add(*step);
            Day(last)
        })
        .collect();
    if days.is_sorted_by(|one, next| one < next) {
        return Ok(days.into_iter().collect());
    }
    Err(DecodeError::new("calendar", "the days are not sorted"))
}

/// Encodes a calendar for a checkpoint.
pub(super) fn calendar(calendar: &Calendar) -> pb::Calendar {
    let Calendar { name, set, days } = calendar;
    pb::Calendar { set: set.into(), ..calendar_of_days(name, days) }
}

pub(super) fn calendar_of(calendar: pb::Calendar) -> Decoded<Calendar> {
    let days = days_of(&calendar.days)?;
    Ok(Calendar { name: calendar.name, set: calendar.set.into(), days })
}

/// Encodes a declared action for a checkpoint.
pub(super) fn action(action: &DeclaredAction, is_leaving: bool) -> pb::DeclaredAction {
    let DeclaredAction { name, set, number, definition, offer } = action;
    let (traits, offer) = offer::full(offer);
    pb::DeclaredAction {
        name: name.into(),
        definition: definition.clone(),
        traits,
        offer,
        set: set.into(),
        number: *number,
        is_leaving,
    }
}

/// Decodes a declared action, and whether it is being removed.
pub(super) fn action_of(action: pb::DeclaredAction) -> Decoded<(Arc<DeclaredAction>, bool)> {
    let offer = offer::full_of(action.traits, action.offer)?;
    let pb::DeclaredAction { name, definition, set, number, is_leaving, .. } = action;
    Ok((
        Arc::new(DeclaredAction { name: name.into(), set: set.into(), number, definition, offer }),
        is_leaving,
    ))
}

pub(super) fn declared_offer(declared: &DeclaredOffer) -> pb::DeclaredOffer {
    let refused = BTreeMap::clone(&declared.refused);
    pb::DeclaredOffer { number: declared.number, refused, worker: 0 }
}

pub(super) fn declared_offer_of(declared: pb::DeclaredOffer) -> DeclaredOffer {
    DeclaredOffer { number: declared.number, refused: Arc::new(declared.refused) }
}

/// Encodes a worker's report for a checkpoint. It can be large, so it is stored apart from the worker.
pub(super) fn declared_offer_by(worker: &Worker) -> Option<pb::DeclaredOffer> {
    let declared = worker.declared.as_ref()?;
    Some(pb::DeclaredOffer { worker: worker.id.get(), ..declared_offer(declared) })
}

#[cfg(test)]
mod tests;
