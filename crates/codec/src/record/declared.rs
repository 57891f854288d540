//! Encodes declared actions and calendars, and workers' reports on declared actions.

use std::collections::BTreeSet;
use std::sync::Arc;

use stint_core::{
    Calendar, Day, Declare, DeclaredAction, DeclaredChange, DeclaredOffer, Signature, WorkerId,
};
use stint_proto::log::v1 as pb;

use crate::DecodeError;
use crate::convert::{Format, from_wire};

record! {
    Declare => Declare { set, revision, changes }
    DeclaredAction => DeclaredAction { name, set, team, number, definition, offer: (traits, offer) }
    DeclaredOffer => DeclaredOffer { number, refused, missing_secrets, also_refused, signatures }
    Signature => Signature { required, optional, deployed }
    Calendar => Calendar { name, set, days with DELTAS }
}

oneof! {
    DeclaredChange => DeclaredChange.change: declared_change::Change, "change" {
        PutAction { name, definition, offer: (traits, offer) } => PutAction(DeclaredAction),
        RemoveAction { name } => RemoveAction,
        PutCron(new) => PutCron,
        DeleteCron { cron: (action, name), undecided } => DeleteCron(DeleteCron),
        PutActionConfig(config) => PutActionConfig,
        DeleteActionConfig { action } => DeleteActionConfig,
        PutCalendar { name, days with DELTAS } => PutCalendar(Calendar),
        RemoveCalendar { name } => RemoveCalendar,
        PutRule(rule) => PutRule,
        RemoveRule(key) => RemoveRule,
        Rename { from, to } => Rename(Rename),
        AddRevision(new) => AddRevision,
    }
}

/// Delta-encodes days, which would otherwise take three bytes each.
const DELTAS: Format<BTreeSet<Day>, Vec<i32>> = Format {
    encode: |days| {
        let before = std::iter::once(0).chain(days.iter().map(|day| day.0));
        days.iter().zip(before).map(|(day, before)| day.0.wrapping_sub(before)).collect()
    },
    decode: |mut days| {
        let mut last = 0_i32;
        for day in &mut days {
            last = last.wrapping_add(*day);
            *day = last;
        }
        if days.is_sorted_by(|one, next| one < next) {
            return from_wire(days);
        }
        Err(DecodeError::new("calendar", "the days are not sorted"))
    },
};

convert! {
    /// A checkpoint also stores whether the action is being removed.
    (bool, Arc<DeclaredAction>) => pb::DeclaredAction {
        |(is_leaving, action)| pb::DeclaredAction { is_leaving: *is_leaving, ..action.to_wire() },
        |wire| Ok((wire.is_leaving, from_wire(wire)?)),
    }
    /// A report can be large, so a checkpoint stores it apart from its worker.
    (WorkerId, DeclaredOffer) => pb::DeclaredOffer {
        |(worker, offer)| pb::DeclaredOffer { worker: worker.get(), ..offer.to_wire() },
        |wire| Ok((from_wire(wire.worker)?, from_wire(wire)?)),
    }
}

#[cfg(test)]
mod tests;
