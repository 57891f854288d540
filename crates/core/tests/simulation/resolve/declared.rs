//! Generates declarations and the workers' responses to them.

use stint_core::{
    ActionConfig, ActionConfigId, ActionName, Command, CronKey, Day, Declare, DeclaredChange,
    DeclaredOffer, Parameters,
};

use super::{actions, configuration, numbered, pick};
use crate::simulation::model::Model;
use crate::simulation::script::Op;

/// The declared actions. Workers may offer all but the first locally.
const NAMES: [&str; 4] = ["unheard", "unheard", "slow", "once"];

/// Calendar names, which are not always declared.
pub(super) const CALENDARS: [&str; 2] = ["feasts", "workdays"];

pub(super) fn declare(changes: &[u64], is_late: bool, model: &Model) -> Command {
    let revision = model.declared.revision + u64::from(is_late);
    let changes = changes.iter().filter_map(|number| change(*number, model)).collect();
    Command::Declare(Box::new(Declare { set: "jobs".into(), revision, changes }))
}

fn change(number: u64, model: &Model) -> Option<DeclaredChange> {
    let name = if number.is_multiple_of(31) { "sleep" } else { NAMES[pick(number / 16, 4)] };
    let name = ActionName::from(name);
    let calendar = CALENDARS[pick(number / 32, 2)].to_owned();
    Some(match number % 21 {
        0..8 => {
            let mut offers = actions::offered(number | 0xf);
            let offer = offers.remove("slow").unwrap_or_default();
            let definition = ["one", "two"][pick(number / 64, 2)].to_owned();
            DeclaredChange::PutAction { name, definition, offer: Box::new(offer) }
        }
        8..10 => DeclaredChange::RemoveAction { name },
        10..13 => {
            let (id, kind, need) = (number, number / 16, 1);
            let op = Op::PutCron { id, kind, need, retries: 0, ticks: number / 8 };
            DeclaredChange::PutCron(Box::new(configuration::new_cron(&op, model)?))
        }
        13 => {
            let cron = CronKey::from(name);
            let undecided = configuration::undecided(&cron, number / 64, model).map(Box::new);
            DeclaredChange::DeleteCron { cron, undecided }
        }
        14 => DeclaredChange::PutActionConfig(ActionConfig {
            id: ActionConfigId::from_bytes(numbered(number).to_bytes()),
            action: name,
            parameters: Some(Parameters::from([("c".to_owned(), "declared".to_owned())])),
        }),
        15 => DeclaredChange::DeleteActionConfig { action: name },
        16..20 => {
            // The simulation only uses three days.
            let days = (0..3).filter(|day| ((number / 64) >> day) & 1 == 1).map(Day).collect();
            DeclaredChange::PutCalendar { name: calendar, days }
        }
        _ => DeclaredChange::RemoveCalendar { name: calendar },
    })
}

/// Returns a worker's response to the declarations. Most are up to date, some refuse one action, and some
/// accept none.
pub(super) fn looked(number: u64, model: &Model) -> Option<DeclaredOffer> {
    let refused = number.is_multiple_of(7).then(|| ("unheard".to_owned(), "not here".to_owned()));
    let refused = std::sync::Arc::new(refused.into_iter().collect());
    let number = match number % 8 {
        0 => return None,
        1 => model.declared.number.saturating_sub(1),
        _ => model.declared.number,
    };
    Some(DeclaredOffer { number, refused, ..DeclaredOffer::default() })
}
