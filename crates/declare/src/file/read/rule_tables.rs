//! Collects the rules from all sources.

use stint_core::{ActionLimits, Alerts, Rule, Subject, TeamName, limits};
use toml::Spanned;
use toml::de::DeValue;

use super::{Reader, definition};
use crate::error::KeyError;
use crate::file::backup::{self, BACKUP_ACTION};
use crate::file::rules;
use crate::names::check_label;
use crate::notify::NotifyTable;

impl Reader {
    /// Records `defaults.notify`, which applies to the whole set regardless of the file that it is in.
    pub(super) fn notify(&mut self, notify: Spanned<NotifyTable>, errors: &mut Vec<KeyError>) {
        let (place, NotifyTable(notify)) = (notify.span(), notify.into_inner());
        if *self.notify.get_or_insert_with(|| notify.clone()) != notify {
            let what = "defaults.notify: this applies to the whole set, and another file has a different value: keep only one";
            errors.push(KeyError::new(&place, what));
        }
    }

    pub(super) fn cluster(
        &mut self,
        mut value: Spanned<DeValue<'_>>,
        zone: Option<&str>,
        errors: &mut Vec<KeyError>,
    ) {
        if let DeValue::Table(table) = value.get_mut()
            && let Some(backup) = table.remove("backup")
        {
            self.backup(backup, zone, errors);
            // Another file or set may declare the alerts.
            if table.is_empty() {
                return;
            }
        }
        let name = Spanned::new(value.span(), String::new());
        if let Some(alerts) = rules::cluster::read(value, errors) {
            self.rule(Rule::Cluster(alerts), "cluster", &name, errors);
        }
    }

    fn backup(
        &mut self,
        value: Spanned<DeValue<'_>>,
        zone: Option<&str>,
        errors: &mut Vec<KeyError>,
    ) {
        let name = Spanned::new(value.span(), BACKUP_ACTION.to_owned());
        let Some((action, schedule)) = backup::read(value, zone, errors) else { return };
        definition::check(&name, BACKUP_ACTION, &action, errors);
        let location = (self.number, name.span());
        self.tables.insert(BACKUP_ACTION.to_owned(), location.clone());
        let action = self.actions.insert(BACKUP_ACTION.into(), (action, location.clone()));
        let schedule = self.schedules.insert((BACKUP_ACTION.into(), None), (schedule, location));
        if action.is_some() || schedule.is_some() {
            let what = "cluster.backup: another table also declares this action or its unnamed schedule; keep only one";
            errors.push(KeyError::new(&name.span(), what));
        }
    }

    /// Records the team that owns the set. An empty name gives the set to the cluster.
    pub(super) fn owner(&mut self, value: &Spanned<DeValue<'_>>, errors: &mut Vec<KeyError>) {
        let name = value.get_ref().as_str().ok_or_else(|| "expected a name in quotes".to_owned());
        let checked = name.and_then(|name| match &self.team {
            Some(other) if other != name => {
                Err(format!("another file of this set names the team \"{other}\""))
            }
            Some(_) | None if name.is_empty() => Ok(name),
            Some(_) | None => check_label(name).map(|()| name),
        });
        match checked {
            Ok(name) => self.team = Some(TeamName::from(name)),
            Err(why) => errors.push(KeyError::new(&value.span(), &format!("team: {why}"))),
        }
    }

    pub(super) fn team(
        &mut self,
        name: &Spanned<String>,
        value: Spanned<DeValue<'_>>,
        errors: &mut Vec<KeyError>,
    ) {
        let path = path("teams", name, errors);
        let Some(team) = rules::team::read(&path, value, errors) else { return };
        self.rule(Rule::Team(name.get_ref().into(), team), &path, name, errors);
    }

    pub(super) fn notifier(
        &mut self,
        name: &Spanned<String>,
        value: Spanned<DeValue<'_>>,
        errors: &mut Vec<KeyError>,
    ) {
        let path = path("notifiers", name, errors);
        self.notifiers += 1;
        if self.notifiers == limits::NOTIFIERS_MAX + 1 {
            let what =
                format!("{path}: a cluster can have at most {} notifiers", limits::NOTIFIERS_MAX);
            errors.push(KeyError::new(&name.span(), &what));
        }
        let Some((notifier, sender)) = rules::notifier(name.get_ref(), value, errors) else {
            return;
        };
        self.senders.extend(sender.map(|sender| (name.get_ref().clone(), sender)));
        self.rule(Rule::Notifier(name.get_ref().clone(), notifier), &path, name, errors);
    }

    pub(super) fn limit(
        &mut self,
        name: &Spanned<String>,
        value: Spanned<DeValue<'_>>,
        errors: &mut Vec<KeyError>,
    ) {
        let path = path("limits", name, errors);
        let Some((limit, per_key)) = rules::limit(&path, value, errors) else { return };
        self.rule(Rule::Pool(name.get_ref().clone(), limit, per_key), &path, name, errors);
    }

    pub(super) fn check(
        &mut self,
        name: &Spanned<String>,
        value: Spanned<DeValue<'_>>,
        errors: &mut Vec<KeyError>,
    ) {
        let path = path("checks", name, errors);
        let Some(alerts) = rules::check(&path, value, errors) else { return };
        self.rule(
            Rule::Alerts(Subject::Check(name.get_ref().clone()), alerts),
            &path,
            name,
            errors,
        );
    }

    pub(super) fn action_rules(
        &mut self,
        name: &Spanned<String>,
        path: &str,
        value: Spanned<DeValue<'_>>,
        errors: &mut Vec<KeyError>,
    ) {
        let action = name.get_ref();
        if let Some(former) = renamed_from(&value) {
            self.rule(
                Rule::RenamedFrom(Subject::Action(action.into()), former),
                path,
                name,
                errors,
            );
        }
        let definition = self.actions.get(action.as_str()).map(|(definition, _)| definition);
        let Some((limits, alerts)) = rules::of_action(path, definition, value, errors) else {
            return;
        };
        if limits != ActionLimits::default() {
            self.rule(Rule::Limits(action.into(), limits), path, name, errors);
        }
        if alerts != Alerts::default() {
            self.rule(Rule::Alerts(Subject::Action(action.into()), alerts), path, name, errors);
        }
    }

    pub(super) fn rule(
        &mut self,
        rule: Rule,
        path: &str,
        name: &Spanned<String>,
        errors: &mut Vec<KeyError>,
    ) {
        let what = match rule {
            Rule::Limits(..) => "limits for this action",
            Rule::Alerts(Subject::Action(_), _) => "alarms or `notify` for this action",
            Rule::Notifier(..)
            | Rule::Pool(..)
            | Rule::Default(..)
            | Rule::Alerts(..)
            | Rule::Exclusive(_)
            | Rule::Shared(_)
            | Rule::RenamedFrom(..)
            | Rule::Team(..)
            | Rule::Owner(..)
            | Rule::Cluster(_) => "it",
        };
        if self.rules.insert(rule.key(), rule).is_some() {
            errors.push(KeyError::new(
                &name.span(),
                &format!("{path}: another file also declares {what}"),
            ));
        }
    }
}

/// Returns the `renamed_from` of an action's or schedule's table. The table's own reader validates it.
pub(super) fn renamed_from(table: &Spanned<DeValue<'_>>) -> Option<String> {
    table.get_ref().get("renamed_from")?.get_ref().as_str().map(str::to_owned)
}

/// Validates a table's name and returns its dotted path. The name is used unescaped in URLs and commands.
pub(super) fn path(table: &str, name: &Spanned<String>, errors: &mut Vec<KeyError>) -> String {
    let path = format!("{table}.{}", name.get_ref().escape_debug());
    if let Err(why) = check_label(name.get_ref()) {
        errors.push(KeyError::new(&name.span(), &format!("{path}: {why}")));
    }
    path
}
