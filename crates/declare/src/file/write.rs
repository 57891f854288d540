//! Serializes declarations to a jobs file that a person can edit.

use std::collections::BTreeSet;

use stint_core::{ActionName, CronKey, Rule, RuleKey, StepKind, Subject};

use super::backup::BACKUP_ACTION;
use super::read::ActionConfig;
use super::{File, rules};
use crate::action::{StepTable, literal};
use crate::schema::Table as _;
use crate::toml_text::{Keys, key, line};
use crate::{APPLICATION_LIMIT_PREFIX, Sender};

/// Serializes a file. [`read`](super::read) parses the result back to an equal value.
pub fn write(file: &File) -> String {
    let mut text = format!("set = {}\n{}", line(&file.set), set_keys(file));
    write_tables(&mut text, file, "");
    for set in &file.sets {
        text.extend(["\n", &header("sets", &set.set), "\n", &set_keys(set)]);
        write_tables(&mut text, set, &format!("sets.{}.", key(&set.set)));
    }
    text
}

/// Appends the tables of one set, with `prefix` at the start of each table's name.
fn write_tables(text: &mut String, file: &File, prefix: &str) {
    let mut table = |header: &str, keys: &str| push_table(text, prefix, header, keys);
    let keys_of = |key: RuleKey| file.rules.get(&key).map(rules::keys);
    if let Some(keys) = keys_of(RuleKey::Default(file.set.clone())) {
        table("[defaults]", &keys);
    }
    let backup = file.backup_keys();
    let of_schedules = file.schedules.iter().map(|schedule| &schedule.action);
    let mut actions: BTreeSet<_> = file.actions.keys().chain(of_schedules).collect();
    for rule in file.rules.values() {
        let keys = || rules::keys(rule);
        match rule {
            Rule::Notifier(name, _) => {
                let sender = file.senders.get(name).map_or_default(Sender::definition);
                table(&header("notifiers", name), &(sender + &keys()));
            }
            Rule::Pool(name, ..) => match name.strip_prefix(APPLICATION_LIMIT_PREFIX) {
                Some(application) => table(&header("applications", application), &keys()),
                None => table(&header("limits", name), &keys()),
            },
            Rule::Alerts(Subject::Check(name), _) => table(&header("checks", name), &keys()),
            Rule::Limits(action, _)
            | Rule::Alerts(Subject::Action(action), _)
            | Rule::RenamedFrom(Subject::Action(action), _) => {
                actions.insert(action);
            }
            Rule::Alerts(Subject::Schedule(cron), _) => {
                if file.schedule(&cron.action, cron.name.as_deref()).is_none() {
                    table(&orphaned_rule_comment(cron, rule), "");
                }
            }
            // Without a key, the table would be read as only the parent of `[cluster.backup]`.
            Rule::Cluster(_) if backup.is_some() && keys().is_empty() => {
                table("[cluster]", "notify = []\n");
            }
            Rule::Cluster(_) => table("[cluster]", &keys()),
            Rule::Team(name, _) => table(&header("teams", name), &keys()),
            Rule::Default(..)
            | Rule::Exclusive(_)
            | Rule::Shared(_)
            | Rule::RenamedFrom(..)
            | Rule::Owner(..)
            | Rule::Alerts(Subject::Condition(_), _) => {}
        }
    }
    if let Some(keys) = &backup {
        table("[cluster.backup]", keys);
    }
    for name in file.calendars.keys() {
        table(&header("calendars", name), &file.calendar(name).unwrap_or_default());
    }
    for action in file.action_configs.keys() {
        let keys = file.action_config(action).unwrap_or_default();
        table(&header("action_configs", action), &keys);
    }
    write_actions(file, actions, backup.is_some(), &mut table);
    for schedule in &file.manual {
        table(&format!("[[actions.{}.schedules]]", key(&schedule.action)), &schedule.text());
    }
}

/// Writes a definition for a file. Unlike a stored definition, a file accepts only declared parameters by default.
fn definition_keys(
    file: &File,
    name: &ActionName,
    action: &crate::Action,
    has_item: bool,
) -> String {
    let mut action = literal::escaped(action, has_item);
    let notifies = |rule: &Rule| matches!(rule, Rule::Notifier(_, it) if it.action == *name);
    if action.declarations.parameters.is_empty()
        || action.application.describes
        || file.rules.values().any(notifies)
    {
        return action.keys();
    }
    let is_closed = std::mem::take(&mut action.declarations.is_closed);
    action.keys() + if is_closed { "" } else { "only_declared = false\n" }
}

/// Writes the tables of actions with their steps and schedules, except for what `[cluster.backup]` has declared.
fn write_actions(
    file: &File,
    actions: BTreeSet<&ActionName>,
    has_backup_table: bool,
    mut table: impl FnMut(&str, &str),
) {
    let is_written = |action: &str| has_backup_table && action == BACKUP_ACTION;
    let keys_of = |key: RuleKey| file.rules.get(&key).map(rules::keys);
    let schedules = file.schedules.iter().filter(|it| it.name.is_some() || !is_written(&it.action));
    let mut schedules = schedules.peekable();
    let action_keys = |name: &ActionName, has_item: bool| {
        let action = file.actions.get(name).filter(|_| !is_written(name));
        let mut keys = action.map_or_default(|it| definition_keys(file, name, it, has_item));
        keys.extend(keys_of(RuleKey::RenamedFrom(Subject::Action(name.clone()))));
        keys.extend(keys_of(RuleKey::Limits(name.clone())));
        keys.extend(keys_of(RuleKey::Alerts(Subject::Action(name.clone()))));
        keys
    };
    for name in actions {
        let keys = action_keys(name, false);
        if !keys.is_empty() && file.workflow_of_step(name).is_none() {
            table(&header("actions", name), &keys);
        }
        for step in file.actions.get(name).map_or(&[][..], crate::Action::steps) {
            let mut keys = StepTable::write(step).into_text();
            keys.extend(
                (step.kind == StepKind::Command)
                    .then(|| action_keys(&step.action, step.for_each.is_some())),
            );
            table(&format!("[actions.{}.steps.{}]", key(name), step.name), &keys);
        }
        while let Some(schedule) = schedules.next_if(|schedule| schedule.action == *name) {
            let mut keys = schedule.text();
            keys.extend(keys_of(RuleKey::RenamedFrom(Subject::Schedule(schedule.key()))));
            keys.extend(keys_of(RuleKey::Alerts(Subject::Schedule(schedule.key()))));
            table(&format!("[[actions.{}.schedules]]", key(name)), &keys);
        }
    }
}

fn push_table(text: &mut String, prefix: &str, header: &str, keys: &str) {
    let (brackets, name) = header.split_at(header.len() - header.trim_start_matches('[').len());
    // A comment has no brackets.
    let prefix = if brackets.is_empty() { "" } else { prefix };
    text.extend(["\n", brackets, prefix, name, "\n", keys]);
}

fn header(table: &str, name: &str) -> String {
    format!("[{table}.{}]", key(name))
}

/// Returns the keys that follow `set`.
fn set_keys(file: &File) -> String {
    let mut keys = Keys::default();
    keys.add("team", file.team.as_deref().map(line));
    keys.add("exclusive", file.exclusive.map(|is_exclusive| is_exclusive.to_string()));
    keys.into_text()
}

/// Formats the rule of a deleted schedule as a comment, because it has no table to go in.
fn orphaned_rule_comment(cron: &CronKey, rule: &Rule) -> String {
    let (action, keys) = (line(&cron.action), rules::keys(rule));
    let text = format!(
        "# The {cron} of {action} was deleted or replaced manually. These rules apply until they are pruned:\n{keys}"
    );
    text.trim_end().replace('\n', "\n#   ")
}

impl File {
    /// Returns the TOML keys of a calendar.
    pub(super) fn calendar(&self, name: &str) -> Option<String> {
        let dates = &self.calendars.get(name)?.dates;
        let dates: Vec<_> = dates.iter().map(|date| date.strftime("%F").to_string()).collect();
        // Seven dates are roughly a year of holidays.
        let lines: Vec<_> =
            dates.chunks(7).map(|some| format!("    \"{}\",\n", some.join("\", \""))).collect();
        Some(format!("dates = [\n{}]\n", lines.concat()))
    }

    /// Returns the TOML keys of an action config.
    pub(super) fn action_config(&self, action: &str) -> Option<String> {
        Some(ActionConfig::write(self.action_configs.get(action)?).into_text())
    }
}
