//! Reads the `[applications.NAME]` tables. Each has a shared limit, and defaults for its actions in the same file.

use std::num::NonZeroU32;

use stint_core::{ActionLimits, Limit, Rule, RuleKey};
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::{Reader, rule_tables, workflow};
use crate::APPLICATION_LIMIT_PREFIX;
use crate::error::KeyError;
use crate::file::rules;
use crate::file::tables::{for_each, split_off};
use crate::limits::{APPLICATION_RUNNING_DEFAULT, INHERITED_BYTES_MAX};
use crate::memory::memory_to_keep;

const WITHOUT_DEFAULT: [&str; 5] = ["application", "renamed_from", "schedules", "steps", "trigger"];

const RUNNING_DEFAULT: Option<NonZeroU32> = NonZeroU32::new(APPLICATION_RUNNING_DEFAULT);

impl Reader {
    /// Takes the applications out of `root`, and copies their defaults into the tables of their actions.
    pub(super) fn read_applications(&mut self, root: &mut DeTable<'_>, errors: &mut Vec<KeyError>) {
        let Some(all) = root.remove("applications") else { return };
        let mut members = Vec::new();
        for action in tables_in(root.get_mut("actions")) {
            if action.get("steps").is_none() {
                members.push(action);
            } else if let DeValue::Table(keys) = action {
                members.extend(tables_in(keys.get_mut("steps")));
            }
        }
        members.sort_by(|one, other| application_of(one).cmp(&application_of(other)));
        for_each(all, "applications", errors, |name, mut value, errors| {
            let path = rule_tables::path("applications", name, errors);
            let limit = split_off(&mut value, &["max_running", "rate", "burst"]);
            let (limit, _) =
                limit.and_then(|it| rules::limit(&path, it, errors)).unwrap_or_default();
            let wanted = Some(name.get_ref().as_str());
            let start = members.partition_point(|it| application_of(it) < wanted);
            let end = members.partition_point(|it| application_of(it) <= wanted);
            let own = members.get_mut(start..end).unwrap_or_default();
            if let Err(problem) = self.copy_defaults(value.get_ref(), own) {
                errors.push(KeyError::new(&name.span(), &format!("{path}: {problem}")));
            }
            let default = RUNNING_DEFAULT.filter(|_| !own.iter().any(|it| has_concurrency(it)));
            let max_running = limit.max_running.or(default);
            let rule = Rule::Pool(limit_name(name.get_ref()), Limit { max_running, ..limit }, None);
            self.rule(rule, &path, name, errors);
        });
    }

    /// Copies the defaults, whose values are then validated with each action.
    fn copy_defaults<'a>(
        &mut self,
        value: &DeValue<'a>,
        members: &mut [&mut DeValue<'a>],
    ) -> Result<(), String> {
        let defaults = value.as_table().ok_or("expected a table")?;
        if let Some(key) = WITHOUT_DEFAULT.into_iter().find(|key| defaults.contains_key(*key)) {
            return Err(format!("`{key}` cannot have a default; set it on each action"));
        }
        if let Some(key) = defaults.keys().next()
            && members.is_empty()
        {
            let key = key.get_ref();
            return Err(format!(
                "{key:?} has no effect: no action in this file has this `application`"
            ));
        }
        for member in members {
            self.inherited_bytes += memory_to_keep(value);
            if self.inherited_bytes > INHERITED_BYTES_MAX {
                return Err("its keys are too large to copy to every action".to_owned());
            }
            workflow::copy_missing(member, defaults);
        }
        Ok(())
    }

    /// Puts each action under the limit of its application. A parent is exempt, because parents that wait for their
    /// children could otherwise hold every slot.
    pub(super) fn limit_applications(&mut self) {
        for (name, (action, _)) in &self.actions {
            let Some(application) = &action.application.name else { continue };
            let pool = self.rules.get(&RuleKey::Pool(limit_name(application)));
            let is_lifted = matches!(pool, Some(Rule::Pool(_, it, _)) if it.max_running.is_none());
            let empty = Rule::Limits(name.clone(), ActionLimits::default());
            if !action.traits.has_children
                && let Rule::Limits(_, limits) = self.rules.entry(empty.key()).or_insert(empty)
            {
                limits.uses.insert(limit_name(application));
                // The default still protects against one process for each job.
                if is_lifted && !action.traits.is_shared() {
                    limits.own.max_running = limits.own.max_running.or(RUNNING_DEFAULT);
                }
            }
        }
    }
}

fn limit_name(application: &str) -> String {
    format!("{APPLICATION_LIMIT_PREFIX}{application}")
}

fn has_concurrency(table: &DeValue<'_>) -> bool {
    let jobs = table.get("concurrency").and_then(|it| it.get_ref().as_integer());
    jobs.is_some_and(|it| u32::from_str_radix(it.as_str(), it.radix()).is_ok_and(|it| it > 1))
}

fn application_of<'a>(table: &'a DeValue<'_>) -> Option<&'a str> {
    table.get("application")?.get_ref().as_str()
}

fn tables_in<'a, 'b>(value: Option<&'a mut Spanned<DeValue<'b>>>) -> Vec<&'a mut DeValue<'b>> {
    let Some(DeValue::Table(all)) = value.map(Spanned::get_mut) else { return Vec::new() };
    all.iter_mut().map(|(_, table)| table.get_mut()).collect()
}
