//! Parses and merges jobs files.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::ops::Range;

use stint_core::limits::CALENDAR_DAYS_MAX;
use stint_core::{
    ActionName, Alerts, Mismatch, Notify, Parameters, Rule, RuleKey, SET_DEFAULT, ScheduleName,
    SetName, Subject, TeamName, check_environment, check_large_environment,
};
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::rules::ACTION_RULE_KEYS;
use super::schedule;
use super::tables::{Read, for_each, parse, split_off, table};
use super::{File, Schedule, calendar};
use crate::action::Defaults;
use crate::action::parameters::Rules;
use crate::error::KeyError;
use crate::foreign::foreign;
use crate::limits::PROBLEMS_MAX;
use crate::memory::memory_to_read;
use crate::names::{check_label, is_name};
use crate::problem::Problem;
use crate::schema::{ParameterValues, Value as _};
use crate::source::SourceFile;
use crate::{Action, Sender};

mod applications;
pub(super) mod defaults;
mod definition;
mod mistakes;
mod rule_tables;
mod sets;
mod workflow;

/// Parses and merges several sources. An action and its schedules may be in different ones.
///
/// # Errors
/// Returns all problems, in source order.
pub fn read(sources: &[SourceFile]) -> Result<File, Vec<Problem>> {
    let mut reader = Reader::default();
    for (number, source) in sources.iter().enumerate() {
        reader.number = number;
        reader.source(source);
    }
    reader.finish(sources)
}

/// The index of a source and a byte range in it.
type Location = (usize, Range<usize>);

/// The declarations and errors collected so far.
#[derive(Default)]
struct Reader {
    /// The index of the current source.
    number: usize,
    /// The `[defaults]` of the current source.
    defaults: Defaults,
    /// The default `late` and `slow` of each source that has either.
    default_alarms: BTreeMap<usize, Alerts>,
    /// The memory of all copies of the defaults of workflows and applications.
    inherited_bytes: u64,
    /// Whether any source has at least one key.
    has_content: bool,
    set: Option<SetName>,
    exclusive: Option<bool>,
    team: Option<TeamName>,
    /// A reader for each `[sets.NAME]` table.
    sets: BTreeMap<SetName, Reader>,
    actions: BTreeMap<ActionName, (Action, Location)>,
    /// The names of all `[actions.NAME]` tables, including those with only rules or schedules.
    tables: BTreeMap<String, Location>,
    /// The actions that declare parameters, and lack `only_declared`.
    closed_by_default: std::collections::BTreeSet<ActionName>,
    schedules: BTreeMap<(ActionName, Option<ScheduleName>), (Schedule, Location)>,
    known: schedule::ScheduleCache,
    action_configs: BTreeMap<ActionName, (Parameters, Location)>,
    calendars: BTreeMap<String, (super::Calendar, Location)>,
    /// The default notifiers. They become a rule once the set's name is known.
    notify: Option<Notify>,
    rules: BTreeMap<RuleKey, Rule>,
    senders: BTreeMap<String, Sender>,
    /// The number of notifiers so far.
    notifiers: usize,
    errors: Vec<(usize, KeyError)>,
    problems: Vec<Problem>,
}

crate::schema::table! {
    /// An `[action_configs.NAME]` table.
    pub(super) struct ActionConfig for all: Parameters;
    parameters: Option<ParameterValues> = ParameterValues::write(all),
}

/// The top-level keys of a jobs file.
const KEYS: &[&str] = &[
    "set",
    "exclusive",
    "defaults",
    "actions",
    "action_configs",
    "calendars",
    "notifiers",
    "limits",
    "checks",
    "cluster",
    "team",
    "teams",
    "sets",
    "applications",
];

/// The top-level keys of a replica's configuration, which may also contain actions.
const REPLICA_KEYS: &[&str] =
    &["replica", "machine", "tls", "raft", "worker", "outbound", "webhook", "log", "traces"];

impl Reader {
    fn source(&mut self, source: &SourceFile) {
        let mut errors = Vec::new();
        if let Err(why) = memory_to_read(&source.text) {
            return self.problems.push(Problem::of_file(&source.name, why));
        }
        let (root, syntax_errors) = parse(&source.text);
        let is_known = |key: &str| KEYS.contains(&key);
        let is_all_known =
            syntax_errors.is_empty() && root.keys().all(|key| is_known(key.get_ref()));
        if !is_all_known && let Some(found) = foreign(&source.text) {
            let what = format!("this is {}", found.words);
            return self.problems.push(Problem::of_file(&source.name, what));
        }
        self.has_content |= !root.is_empty();
        if syntax_errors.is_empty() {
            self.root(source, root, &mut errors);
        } else {
            errors.extend(syntax_errors.into_iter().map(KeyError::from));
        }
        self.errors.extend(errors.into_iter().map(|err| (self.number, err)));
    }

    /// Reads the keys of one set.
    fn root(&mut self, source: &SourceFile, mut root: DeTable<'_>, errors: &mut Vec<KeyError>) {
        let zone = self.read_defaults(root.remove("defaults"), errors);
        self.read_applications(&mut root, errors);
        for (key, value) in root {
            match &**key.get_ref() {
                "set" => self.set(&value, errors),
                "exclusive" => self.exclusive(&value, errors),
                "team" => self.owner(&value, errors),
                "cluster" => self.cluster(value, zone.as_deref(), errors),
                kind if KEYS.contains(&kind) => {
                    for_each(value, kind, errors, |name, value, errors| match kind {
                        "actions" => self.action(name, value, zone.as_deref(), errors),
                        "action_configs" => self.action_config(name, value, errors),
                        "calendars" => self.calendar(source, name, value, errors),
                        "notifiers" => self.notifier(name, value, errors),
                        "limits" => self.limit(name, value, errors),
                        "checks" => self.check(name, value, errors),
                        "sets" => self.further_set(source, name, value, errors),
                        "teams" => self.team(name, value, errors),
                        _ => unreachable!("the key {kind} has no reader"),
                    });
                }
                other => errors.push(KeyError::new(&key.span(), &unknown_key_error(other))),
            }
        }
    }

    fn set(&mut self, value: &Spanned<DeValue<'_>>, errors: &mut Vec<KeyError>) {
        let place = value.span();
        let name = value.get_ref().as_str().unwrap_or_default();
        if let Err(why) = check_label(name) {
            return errors.push(KeyError::new(&place, &format!("set: {why}")));
        }
        match &self.set {
            Some(other) if other != name => {
                let what = format!(
                    "set: another file names the set \"{other}\": apply the two sets separately"
                );
                errors.push(KeyError::new(&place, &what));
            }
            Some(_) | None => self.set = Some(name.into()),
        }
    }

    fn exclusive(&mut self, value: &Spanned<DeValue<'_>>, errors: &mut Vec<KeyError>) {
        let what = match (value.get_ref().as_bool(), self.exclusive) {
            (None, _) => "exclusive: expected true or false, without quotes",
            (Some(new), Some(old)) if new != old => {
                "exclusive: another file of this set has the opposite value"
            }
            (Some(new), _) => return self.exclusive = Some(new),
        };
        errors.push(KeyError::new(&value.span(), what));
    }

    /// Reads an action with its rules and schedules. A built-in action, or one that is declared elsewhere,
    /// has only rules and schedules here.
    fn action(
        &mut self,
        name: &Spanned<String>,
        mut value: Spanned<DeValue<'_>>,
        zone: Option<&str>,
        errors: &mut Vec<KeyError>,
    ) {
        let path = format!("actions.{}", name.get_ref());
        if let Err(err) = is_name("action", name.get_ref(), &name.span()) {
            return errors.push(err);
        }
        let schedules = if let DeValue::Table(table) = value.get_mut() {
            table.remove("schedules")
        } else {
            None
        };
        let rules = split_off(&mut value, ACTION_RULE_KEYS);
        let has_keys = value.get_ref().as_table().is_none_or(|table| !table.is_empty());
        let declared = value.get_ref().get("parameters").and_then(|it| it.get_ref().as_table());
        if declared.is_some_and(|it| !it.is_empty())
            && value.get_ref().get("only_declared").is_none()
        {
            self.closed_by_default.insert(name.get_ref().into());
        }
        let action = if value.get_ref().get("steps").is_some() {
            self.workflow(name, value, errors)
        } else if has_keys || schedules.is_none() && rules.is_none() {
            definition::action(name, name.get_ref(), value, &self.defaults, false, errors)
        } else {
            None
        };
        self.tables.insert(name.get_ref().clone(), (self.number, name.span()));
        if let Some(action) = action {
            self.insert_action(name, &path, action, errors);
        }
        if let Some(rules) = rules {
            self.action_rules(name, &path, rules, errors);
        }
        let Some(schedules) = schedules else { return };
        let place = schedules.span();
        let DeValue::Array(schedules) = schedules.into_inner() else {
            let what = format!(
                "{path}.schedules: expected an array of tables: write one [[{path}.schedules]] per schedule"
            );
            return errors.push(KeyError::new(&place, &what));
        };
        for value in schedules {
            self.schedule(name.get_ref(), value, zone, errors);
        }
    }

    fn insert_action(
        &mut self,
        name: &Spanned<String>,
        path: &str,
        action: Action,
        errors: &mut Vec<KeyError>,
    ) {
        let entry = (action, (self.number, name.span()));
        let workflow = name.get_ref().rsplit_once('.').and_then(|(it, _)| self.actions.get(it));
        // A clash with a step has its own error.
        let is_step = workflow.is_some_and(|(workflow, _)| workflow.owns(name.get_ref()));
        if self.actions.insert(name.get_ref().into(), entry).is_some() && !is_step {
            let what = format!("{path}: this action is also declared in another file");
            errors.push(KeyError::new(&name.span(), &what));
        }
    }

    fn schedule(
        &mut self,
        action: &str,
        value: Spanned<DeValue<'_>>,
        zone: Option<&str>,
        errors: &mut Vec<KeyError>,
    ) {
        let place = value.span();
        let path = format!("actions.{action}.schedules");
        let former = rule_tables::renamed_from(&value);
        let Some(Read { value, .. }) = table(&path, value, errors) else { return };
        let schedule = schedule::schedule(action, zone, value, &mut self.known);
        let Ok((schedule, alerts)) = schedule.map_err(|more| errors.extend(more)) else { return };
        if alerts != Alerts::default() {
            let rule = Rule::Alerts(Subject::Schedule(schedule.key()), alerts);
            self.rules.insert(rule.key(), rule);
        }
        let former = former.map(|name| Rule::RenamedFrom(Subject::Schedule(schedule.key()), name));
        self.rules.extend(former.map(|rule| (rule.key(), rule)));
        match self.schedules.entry((action.into(), schedule.name.clone())) {
            Entry::Vacant(entry) => {
                entry.insert((schedule, (self.number, place)));
            }
            Entry::Occupied(_) => {
                let what = match &schedule.name {
                    Some(name) => format!("{path}: another schedule is already named \"{name}\""),
                    None => {
                        format!("{path}: only one schedule can be unnamed: add `name = \"...\"`")
                    }
                };
                errors.push(KeyError::new(&place, &what));
            }
        }
    }

    fn action_config(
        &mut self,
        action: &Spanned<String>,
        value: Spanned<DeValue<'_>>,
        errors: &mut Vec<KeyError>,
    ) {
        let path = format!("action_configs.{}", action.get_ref());
        if let Err(err) = is_name("action", action.get_ref(), &action.span()) {
            return errors.push(err);
        }
        let Some(read) = table::<ActionConfig>(&path, value, errors) else { return };
        let parameters = read.value.parameters.read().unwrap_or_default();
        let entry = (parameters, (self.number, action.span()));
        if self.action_configs.insert(action.get_ref().into(), entry).is_some() {
            let what = format!("{path}: also declared in another file");
            errors.push(KeyError::new(&action.span(), &what));
        }
    }

    fn calendar(
        &mut self,
        source: &SourceFile,
        name: &Spanned<String>,
        value: Spanned<DeValue<'_>>,
        errors: &mut Vec<KeyError>,
    ) {
        let path = format!("calendars.{}", name.get_ref());
        if let Err(err) = is_name("calendar", name.get_ref(), &name.span()) {
            return errors.push(err);
        }
        let Some(read) = table(&path, value, errors) else { return };
        let calendar = calendar::calendar(&path, source, &read.value, errors);
        let days = calendar.dates.len();
        if days > CALENDAR_DAYS_MAX {
            let what = format!("{path}: too many days ({days}); the limit is {CALENDAR_DAYS_MAX}");
            errors.push(KeyError::new(&name.span(), &what));
        }
        let entry = (calendar, (self.number, name.span()));
        if self.calendars.insert(name.get_ref().clone(), entry).is_some() {
            let what = format!("{path}: also declared in another file");
            errors.push(KeyError::new(&name.span(), &what));
        }
    }

    /// Validates the schedules' parameters against their actions and action configs, across all sources.
    fn check_references(&mut self) {
        let mut errors = Vec::new();
        let mut rules: Option<(&ActionName, Rules)> = None;
        for ((action, _), (schedule, (source, place))) in &self.schedules {
            let path = format!("actions.{action}.schedules");
            let mut err = |what: &str| {
                errors.push((*source, KeyError::new(place, &format!("{path}.{what}"))));
            };
            let known = self.actions.get(action).map(|(known, _)| known);
            if known.is_some_and(|known| known.workflow.is_some())
                && let Some(key) = workflow::unsupported_key(schedule)
            {
                err(&format!("{key}: this does not apply to a workflow; set it on a step"));
            }
            // A manual schedule can be older than its action. The cluster checks it if the file changes it.
            if schedule.is_manual {
                continue;
            }
            // Only the cluster knows the limits of an action that is declared elsewhere.
            let may_be_large = known.is_none_or(|known| known.application.values.is_large);
            let check = if may_be_large { check_large_environment } else { check_environment };
            if let Err(Mismatch { parameter, problem }) = check(&schedule.parameters) {
                err(&format!("parameters: the parameter {parameter:?} {problem}"));
            }
            // The schedules are sorted by action, so its rules are compiled only once.
            if rules.as_ref().is_none_or(|(of, _)| *of != action) {
                rules = known.map(|known| (action, known.all_declarations().into()));
            }
            let Some((_, rules)) = &mut rules else { continue };
            let mut merged = schedule.parameters.clone();
            let config = self.action_configs.get(action).map(|(parameters, _)| parameters);
            for (name, value) in config.into_iter().flatten() {
                if !merged.contains_key(name) {
                    merged.insert(name.to_owned(), value.to_owned());
                }
            }
            let example = |(name, value): (&str, &str)| {
                (name.to_owned(), stint_core::ScheduledTime::EXAMPLE.expand(value).into_owned())
            };
            if let Err(why) = rules.check(&merged.iter().map(example).collect()) {
                err(&format!("parameters: {why}"));
            }
        }
        self.errors.extend(errors);
    }

    fn finish(mut self, sources: &[SourceFile]) -> Result<File, Vec<Problem>> {
        // A failed export leaves an empty file, and pruning with it would delete everything.
        let is_empty = self.set.is_none() && self.errors.is_empty() && self.problems.is_empty();
        if is_empty && !self.has_content {
            let name = sources.first().map_or("", |source| source.name.as_str());
            let what =
                "nothing is declared here; to declare an empty set, write just `set = \"NAME\"`";
            self.problems.push(Problem::of_file(name, what));
        }
        let sets = self.finish_sets(sources);
        self.check_step_names();
        self.inherit_alarms();
        self.limit_applications();
        self.close_parameters();
        // Schedules cannot be validated against an action that failed to parse.
        if self.errors.is_empty() && self.problems.is_empty() {
            self.check_references();
            self.check_mistakes();
        }
        // Truncate first, because computing each line number scans the source.
        self.errors.sort_by_key(|(source, err)| (*source, err.place.start));
        self.errors.truncate(PROBLEMS_MAX);
        let located = self
            .errors
            .into_iter()
            .filter_map(|(source, err)| sources.get(source).map(|source| source.problem(err)));
        self.problems.extend(located);
        if !self.problems.is_empty() {
            self.problems.dedup();
            return Err(self.problems);
        }
        let set = self.set.unwrap_or_else(|| SET_DEFAULT.into());
        let default = self.notify.map(|notify| Rule::Default(set.clone(), notify));
        self.rules.extend(default.map(|rule| (rule.key(), rule)));
        let (manual, schedules) =
            self.schedules.into_values().map(|(it, _)| it).partition(|it| it.is_manual);
        Ok(File {
            set,
            exclusive: self.exclusive,
            team: self.team,
            sets,
            actions: strip_locations(self.actions),
            schedules,
            manual,
            action_configs: strip_locations(self.action_configs),
            calendars: strip_locations(self.calendars),
            rules: self.rules,
            senders: self.senders,
        })
    }
}

fn strip_locations<K: Ord, T>(all: BTreeMap<K, (T, Location)>) -> BTreeMap<K, T> {
    all.into_iter().map(|(name, (value, _))| (name, value)).collect()
}

/// Returns the error message for an unknown top-level key.
fn unknown_key_error(key: &str) -> String {
    if REPLICA_KEYS.contains(&key) {
        return format!(
            "{key}: this key belongs in a replica's own configuration, not in a jobs file"
        );
    }
    let known = KEYS.join(", ");
    let version = env!("CARGO_PKG_VERSION");
    format!("unknown key \"{key}\"; expected one of {known} (in version {version})")
}

/// Validates the default time zone.
fn zone(zone: Spanned<String>, errors: &mut Vec<KeyError>) -> Option<String> {
    if stint_schedule::Zone::named(zone.get_ref()).is_some() {
        return Some(zone.into_inner());
    }
    let what = format!(
        "defaults.time_zone: unknown time zone {:?}: write it like \"Europe/Berlin\"",
        zone.get_ref()
    );
    errors.push(KeyError::new(&zone.span(), &what));
    None
}

#[cfg(test)]
mod tests;
