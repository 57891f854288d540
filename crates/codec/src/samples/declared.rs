//! Samples for feature level 3: declarations, and workers' reports on them.

use std::sync::Arc;

use stint_core::{
    ActionConfig, Calendar, Command, Day, Declare, DeclaredAction, DeclaredChange, DeclaredOffer,
    Epoch, Offer,
};

use super::configuration::settings;
use super::{actions, capacity, full_offer, worker_id};

/// Returns a declaration with one change of each kind.
pub(crate) fn declarations() -> Command {
    let mut changes = vec![
        DeclaredChange::PutAction {
            name: "mix".into(),
            definition: "command = [\"mix\"]\n".to_owned(),
            offer: Box::new(full_offer()),
        },
        DeclaredChange::RemoveAction { name: "scan".into() },
    ];
    changes.extend(settings().into_iter().filter_map(declared));
    let Calendar { name, days, .. } = calendar();
    changes.push(DeclaredChange::PutCalendar { name, days });
    changes.push(DeclaredChange::RemoveCalendar { name: "workdays".to_owned() });
    Command::Declare(Box::new(Declare { set: "studio".into(), revision: 7, changes }))
}

/// Converts a command to the equivalent declared change, if there is one.
fn declared(command: Command) -> Option<DeclaredChange> {
    if let Command::PutCron(new) = command {
        Some(DeclaredChange::PutCron(new))
    } else if let Command::DeleteCron { cron, undecided } = command {
        Some(DeclaredChange::DeleteCron { cron, undecided })
    } else if let Command::PutActionConfig(config) = command {
        let config = ActionConfig { action: "mix".into(), ..config };
        Some(DeclaredChange::PutActionConfig(config))
    } else if let Command::DeleteActionConfig { action } = command {
        Some(DeclaredChange::DeleteActionConfig { action })
    } else {
        None
    }
}

/// Returns a calendar that includes a day before the Unix epoch.
pub(crate) fn calendar() -> Calendar {
    let days = [-25_567, 20_812, 20_813, 47_481].map(Day);
    Calendar { name: "feasts".to_owned(), set: "studio".into(), days: days.into() }
}

pub(crate) fn declared_offer() -> DeclaredOffer {
    let refused = [("mix".into(), "it runs as root".to_owned())];
    DeclaredOffer { number: 8, refused: Arc::new(refused.into()), ..DeclaredOffer::default() }
}

/// Returns the offer of a worker that has evaluated the declared actions.
pub(crate) fn offer_with_declared() -> Command {
    Command::Offer(Box::new(Offer {
        worker: worker_id(),
        epoch: Epoch(3),
        number: 4,
        capacity: capacity(),
        actions: actions(),
        declared: Some(declared_offer()),
        profile: None,
    }))
}

/// Returns the offer of a worker whose code has described itself.
pub(crate) fn offer_with_signatures() -> Command {
    let signature = stint_core::Signature {
        required: ["a".to_owned()].into(),
        optional: ["b".to_owned()].into(),
        deployed: "shop@2".to_owned(),
    };
    let signatures = Arc::new([("mix".to_owned(), signature)].into());
    Command::Offer(Box::new(Offer {
        worker: worker_id(),
        epoch: Epoch(3),
        number: 4,
        capacity: capacity(),
        actions: [].into(),
        declared: Some(DeclaredOffer { signatures, ..DeclaredOffer::default() }),
        profile: None,
    }))
}

pub(crate) fn declared_action(name: &str) -> Arc<DeclaredAction> {
    Arc::new(DeclaredAction {
        name: name.into(),
        set: "studio".into(),
        team: None,
        number: 8,
        definition: "command = [\"mix\"]\n".to_owned(),
        offer: full_offer(),
    })
}
