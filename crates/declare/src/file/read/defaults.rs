//! Reads `[defaults]`. Except for `notify`, its keys are copied into the tables of the same file.

use serde::Deserialize;
use stint_core::{Alerts, Prefer, Rule, RuleKey, Selector, Subject};
use toml::Spanned;
use toml::de::DeValue;

use super::{Reader, zone};
use crate::action::{Choice, Defaults};
use crate::error::KeyError;
use crate::file::backup::BACKUP_ACTION;
use crate::file::rules::{Period, SlowValue};
use crate::file::tables::table;
use crate::notify::NotifyTable;
use crate::schema::Value as _;
use crate::text::Time;

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(in crate::file) struct DefaultsTable {
    time_zone: Option<Spanned<String>>,
    notify: Option<Spanned<NotifyTable>>,
    r#where: Option<Choice<Selector>>,
    prefer: Option<Choice<Prefer>>,
    late: Option<Period>,
    slow: Option<SlowValue>,
    deadline: Option<Time>,
    retries: Option<Spanned<u32>>,
}

impl Reader {
    /// Records the defaults of the current source, and returns its time zone.
    pub(super) fn read_defaults(
        &mut self,
        value: Option<Spanned<DeValue<'_>>>,
        errors: &mut Vec<KeyError>,
    ) -> Option<String> {
        let read = value.and_then(|value| table::<DefaultsTable>("defaults", value, errors));
        let DefaultsTable { time_zone, notify, r#where, prefer, late, slow, deadline, retries } =
            read.map_or_default(|read| read.value);
        self.defaults = Defaults { r#where, prefer, deadline, retries };
        if late.is_some() || slow.is_some() {
            let alarms = Alerts { late: late.read(), slow: slow.read(), ..Alerts::default() };
            self.default_alarms.insert(self.number, alarms);
        }
        if let Some(notify) = notify {
            self.notify(notify, errors);
        }
        zone(time_zone?, errors)
    }

    /// Gives the default alarms to the actions of their source, and to its schedules of other actions. The steps of a
    /// workflow get none, because their run would report the same delay.
    pub(super) fn inherit_alarms(&mut self) {
        let is_step = |name: &str| {
            let workflow = name.rsplit_once('.').and_then(|(it, _)| self.actions.get(it));
            workflow.is_some_and(|(workflow, _)| workflow.owns(name))
        };
        let actions = self.actions.iter().filter(|(name, _)| !is_step(name));
        let actions =
            actions.map(|(name, (_, (source, _)))| (name, Subject::Action(name.clone()), source));
        let schedules = self
            .schedules
            .values()
            .filter(|(it, _)| !it.is_manual)
            .map(|(it, (source, _))| (&it.action, Subject::Schedule(it.key()), source));
        for (action, subject, source) in
            actions.chain(schedules).filter(|it| *it.0 != BACKUP_ACTION)
        {
            let Some(mut missing) = self.default_alarms.get(source).cloned() else { continue };
            let of_action = RuleKey::Alerts(Subject::Action(action.clone()));
            if let Some(Rule::Alerts(_, own)) = self.rules.get(&of_action) {
                missing.late.take_if(|_| own.late.is_some());
                missing.slow.take_if(|_| own.slow.is_some());
            }
            let empty = Rule::Alerts(subject, Alerts::default());
            if missing != Alerts::default()
                && let Rule::Alerts(_, own) = self.rules.entry(empty.key()).or_insert(empty)
            {
                own.late = own.late.or(missing.late);
                own.slow = own.slow.or(missing.slow);
            }
        }
    }
}
