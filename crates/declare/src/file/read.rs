//! Parses and merges jobs files.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::ops::Range;

use serde::Deserialize;
use stint_core::limits::CALENDAR_DAYS_MAX;
use stint_core::{
    Alerts, BUILT_IN_ACTIONS, CapacityMap, Mismatch, Notify, Parameters, Prefer, Rule, RuleKey,
    SET_DEFAULT, Selector, Subject, can_be_told, offers_within_limits,
};
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::rules::{KEYS_OF_AN_ACTION, Told};
use super::schedule::{self, Value};
use super::tables::{Read, split_off, table};
use super::{File, Schedule, calendar};
use crate::action::{Choice, Placed, Written};
use crate::foreign::foreign;
use crate::limits::{ALL_ERRORS_BYTES_MAX, PROBLEMS_MAX};
use crate::memory::memory_to_read;
use crate::names::{is_label, is_name};
use crate::parameters::Rules;
use crate::problem::Problem;
use crate::source::Source;
use crate::wrong::Wrong;
use crate::{Action, Sender};

mod ruled;

/// Parses and merges several sources. An action and its schedules may be in different ones.
///
/// # Errors
/// Returns all problems, in source order.
pub fn read(sources: &[Source]) -> Result<File, Vec<Problem>> {
    let mut reading = Reading::default();
    for (number, source) in sources.iter().enumerate() {
        reading.number = number;
        reading.source(source);
    }
    reading.finish(sources)
}

/// The index of a source and a byte range in it.
type Location = (usize, Range<usize>);

/// The declarations and errors collected so far.
#[derive(Default)]
struct Reading {
    /// The index of the current source.
    number: usize,
    /// The placement defaults of the current source.
    placed: Placed,
    /// Whether any source has at least one key.
    has_something: bool,
    set: Option<String>,
    exclusive: Option<bool>,
    actions: BTreeMap<String, (Action, Location)>,
    schedules: BTreeMap<(String, Option<String>), (Schedule, Location)>,
    known: schedule::Known,
    action_configs: BTreeMap<String, (Parameters, Location)>,
    calendars: BTreeMap<String, (super::Calendar, Location)>,
    /// The default notifiers. They become a rule once the set's name is known.
    notify: Option<Notify>,
    rules: BTreeMap<RuleKey, Rule>,
    senders: BTreeMap<String, Sender>,
    /// The number of notifiers so far.
    notifiers: usize,
    wrongs: Vec<(usize, Wrong)>,
    problems: Vec<Problem>,
}

/// The `[defaults]` table.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct Defaults {
    time_zone: Option<Spanned<String>>,
    notify: Option<Spanned<Told>>,
    #[serde(rename = "where")]
    selector: Option<Choice<Selector>>,
    prefer: Option<Choice<Prefer>>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct ActionConfig {
    #[serde(default)]
    parameters: BTreeMap<String, Value>,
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
];

/// The top-level keys of a replica's configuration, which may also contain actions.
const KEYS_OF_A_REPLICA: &[&str] =
    &["replica", "machine", "tls", "raft", "worker", "webhook", "log", "traces"];

impl Reading {
    fn source(&mut self, source: &Source) {
        let mut wrongs = Vec::new();
        if let Err(why) = memory_to_read(&source.text) {
            return self.problems.push(Problem::of_file(&source.name, why));
        }
        let (mut root, errors) = parse(&source.text);
        let is_known = |key: &str| KEYS.contains(&key);
        let is_all_known = errors.is_empty() && root.keys().all(|key| is_known(key.get_ref()));
        if !is_all_known && let Some(found) = foreign(&source.text) {
            let what = format!("this is {}", found.words);
            return self.problems.push(Problem::of_file(&source.name, what));
        }
        self.has_something |= !root.is_empty();
        if errors.is_empty() {
            let defaults =
                root.remove("defaults").and_then(|value| table("defaults", value, &mut wrongs));
            let Defaults { time_zone, notify, selector, prefer } =
                defaults.map(|read| read.value).unwrap_or_default();
            self.placed = Placed { selector, prefer };
            let zone = time_zone.and_then(|name| zone(name, &mut wrongs));
            if let Some(notify) = notify {
                self.notify(notify, &mut wrongs);
            }
            for (key, value) in root {
                match &**key.get_ref() {
                    "set" => self.set(&value, &mut wrongs),
                    "exclusive" => self.exclusive(&value, &mut wrongs),
                    "cluster" => self.cluster(value, &mut wrongs),
                    "actions" => each(value, "actions", &mut wrongs, |name, value, wrongs| {
                        self.action(name, value, zone.as_deref(), wrongs);
                    }),
                    "action_configs" => {
                        each(value, "action_configs", &mut wrongs, |name, value, wrongs| {
                            self.action_config(name, value, wrongs);
                        });
                    }
                    "calendars" => each(value, "calendars", &mut wrongs, |name, value, wrongs| {
                        self.calendar(source, name, value, wrongs);
                    }),
                    "notifiers" => each(value, "notifiers", &mut wrongs, |name, value, wrongs| {
                        self.notifier(name, value, wrongs);
                    }),
                    "limits" => each(value, "limits", &mut wrongs, |name, value, wrongs| {
                        self.limit(name, value, wrongs);
                    }),
                    "checks" => each(value, "checks", &mut wrongs, |name, value, wrongs| {
                        self.check(name, value, wrongs);
                    }),
                    other => wrongs.push(Wrong::new(&key.span(), &unknown(other))),
                }
            }
        } else {
            wrongs.extend(errors.into_iter().map(Wrong::from));
        }
        self.wrongs.extend(wrongs.into_iter().map(|wrong| (self.number, wrong)));
    }

    fn set(&mut self, value: &Spanned<DeValue<'_>>, wrongs: &mut Vec<Wrong>) {
        let place = value.span();
        let name = value.get_ref().as_str().unwrap_or_default();
        if let Err(why) = is_label(name) {
            return wrongs.push(Wrong::new(&place, &format!("set: {why}")));
        }
        match &self.set {
            Some(other) if other != name => {
                let what = format!(
                    "set: another file names the set \"{other}\": apply the two sets separately"
                );
                wrongs.push(Wrong::new(&place, &what));
            }
            Some(_) | None => self.set = Some(name.to_owned()),
        }
    }

    fn exclusive(&mut self, value: &Spanned<DeValue<'_>>, wrongs: &mut Vec<Wrong>) {
        let what = match (value.get_ref().as_bool(), self.exclusive) {
            (None, _) => "exclusive: expected true or false, without quotes",
            (Some(new), Some(old)) if new != old => {
                "exclusive: another file of this set has the opposite value"
            }
            (Some(new), _) => return self.exclusive = Some(new),
        };
        wrongs.push(Wrong::new(&value.span(), what));
    }

    /// Reads an action with its rules and schedules. A built-in action, or one that is declared elsewhere,
    /// has only rules and schedules here.
    fn action(
        &mut self,
        name: &Spanned<String>,
        mut value: Spanned<DeValue<'_>>,
        zone: Option<&str>,
        wrongs: &mut Vec<Wrong>,
    ) {
        let path = format!("actions.{}", name.get_ref());
        if let Err(wrong) = is_name("action", name.get_ref(), &name.span()) {
            return wrongs.push(wrong);
        }
        let schedules = if let DeValue::Table(table) = value.get_mut() {
            table.remove("schedules")
        } else {
            None
        };
        let rules = split_off(&mut value, KEYS_OF_AN_ACTION);
        let has_keys = value.get_ref().as_table().is_none_or(|table| !table.is_empty());
        if has_keys || schedules.is_none() && rules.is_none() {
            let before = wrongs.len();
            let action =
                action(name, &path, value, &self.placed, wrongs).filter(|_| wrongs.len() == before);
            let place = (self.number, name.span());
            if let Some(action) = action {
                match self.actions.entry(name.get_ref().clone()) {
                    Entry::Vacant(entry) => {
                        entry.insert((action, place));
                    }
                    Entry::Occupied(_) => {
                        let what = format!("{path}: this action is also declared in another file");
                        wrongs.push(Wrong::new(&name.span(), &what));
                    }
                }
            }
        }
        if let Some(rules) = rules {
            self.rules_of_action(name, rules, wrongs);
        }
        let Some(schedules) = schedules else { return };
        let place = schedules.span();
        let DeValue::Array(schedules) = schedules.into_inner() else {
            let what = format!(
                "{path}.schedules: expected an array of tables: write one [[{path}.schedules]] per schedule"
            );
            return wrongs.push(Wrong::new(&place, &what));
        };
        for value in schedules {
            self.schedule(name.get_ref(), value, zone, wrongs);
        }
    }

    fn schedule(
        &mut self,
        action: &str,
        value: Spanned<DeValue<'_>>,
        zone: Option<&str>,
        wrongs: &mut Vec<Wrong>,
    ) {
        let place = value.span();
        let path = format!("actions.{action}.schedules");
        let Some(Read { value, .. }) = table(&path, value, wrongs) else { return };
        let schedule = schedule::schedule(action, zone, value, &mut self.known, wrongs);
        let Some((schedule, alerts)) = schedule else { return };
        if alerts != Alerts::default() {
            let rule = Rule::Alerts(Subject::Schedule(schedule.key()), alerts);
            self.rules.insert(rule.key(), rule);
        }
        match self.schedules.entry((action.to_owned(), schedule.name.clone())) {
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
                wrongs.push(Wrong::new(&place, &what));
            }
        }
    }

    fn action_config(
        &mut self,
        action: &Spanned<String>,
        value: Spanned<DeValue<'_>>,
        wrongs: &mut Vec<Wrong>,
    ) {
        let path = format!("action_configs.{}", action.get_ref());
        if let Err(wrong) = is_name("action", action.get_ref(), &action.span()) {
            return wrongs.push(wrong);
        }
        let Some(read) = table::<ActionConfig>(&path, value, wrongs) else { return };
        let parameters = read.value.parameters.into_iter();
        let parameters = parameters.map(|(name, value)| (name, value.0)).collect();
        let entry = (parameters, (self.number, action.span()));
        if self.action_configs.insert(action.get_ref().clone(), entry).is_some() {
            let what = format!("{path}: also declared in another file");
            wrongs.push(Wrong::new(&action.span(), &what));
        }
    }

    fn calendar(
        &mut self,
        source: &Source,
        name: &Spanned<String>,
        value: Spanned<DeValue<'_>>,
        wrongs: &mut Vec<Wrong>,
    ) {
        let path = format!("calendars.{}", name.get_ref());
        if let Err(wrong) = is_name("calendar", name.get_ref(), &name.span()) {
            return wrongs.push(wrong);
        }
        let Some(read) = table(&path, value, wrongs) else { return };
        let calendar = calendar::calendar(&path, source, &read.value, wrongs);
        let days = calendar.dates.len();
        if days > CALENDAR_DAYS_MAX {
            let what = format!("{path}: too many days ({days}); the limit is {CALENDAR_DAYS_MAX}");
            wrongs.push(Wrong::new(&name.span(), &what));
        }
        let entry = (calendar, (self.number, name.span()));
        if self.calendars.insert(name.get_ref().clone(), entry).is_some() {
            let what = format!("{path}: also declared in another file");
            wrongs.push(Wrong::new(&name.span(), &what));
        }
    }

    /// Validates the schedules' parameters against their actions and action configs, across all sources.
    fn between(&mut self) {
        let mut wrongs = Vec::new();
        let mut rules: Option<(&String, Rules)> = None;
        for ((action, _), (schedule, (source, place))) in &self.schedules {
            let path = format!("actions.{action}.schedules");
            let mut wrong = |what: &str| {
                wrongs.push((*source, Wrong::new(place, &format!("{path}.{what}"))));
            };
            if let Err(Mismatch { parameter, problem }) = can_be_told(&schedule.parameters) {
                wrong(&format!("parameters: the parameter {parameter:?} {problem}"));
            }
            // The schedules are sorted by action, so its rules are compiled only once.
            if rules.as_ref().is_none_or(|(of, _)| *of != action) {
                let known = self.actions.get(action);
                rules = known.map(|(known, _)| (action, known.whole_declarations().into()));
            }
            let Some((_, rules)) = &mut rules else { continue };
            let mut told = schedule.parameters.clone();
            let config = self.action_configs.get(action).map(|(parameters, _)| parameters);
            for (name, value) in config.into_iter().flatten() {
                if !told.contains_key(name) {
                    told.insert(name.to_owned(), value.to_owned());
                }
            }
            if let Err(why) = rules.check(&told) {
                wrong(&format!("parameters: {why}"));
            }
        }
        self.wrongs.extend(wrongs);
    }

    fn finish(mut self, sources: &[Source]) -> Result<File, Vec<Problem>> {
        // A failed export leaves an empty file, and pruning with it would delete everything.
        let is_empty = self.set.is_none() && self.wrongs.is_empty() && self.problems.is_empty();
        if is_empty && !self.has_something {
            let name = sources.first().map_or("", |source| source.name.as_str());
            let what =
                "nothing is declared here; to declare an empty set, write just `set = \"NAME\"`";
            self.problems.push(Problem::of_file(name, what));
        }
        // Schedules cannot be validated against an action that failed to parse.
        if self.wrongs.is_empty() && self.problems.is_empty() {
            self.between();
        }
        // Truncate first, because computing each line number scans the source.
        self.wrongs.sort_by_key(|(source, wrong)| (*source, wrong.place.start));
        self.wrongs.truncate(PROBLEMS_MAX);
        let told = self
            .wrongs
            .into_iter()
            .filter_map(|(source, wrong)| sources.get(source).map(|source| source.problem(wrong)));
        self.problems.extend(told);
        if !self.problems.is_empty() {
            self.problems.dedup();
            return Err(self.problems);
        }
        let set = self.set.unwrap_or_else(|| SET_DEFAULT.to_owned());
        let default = self.notify.map(|notify| Rule::Default(set.clone(), notify));
        self.rules.extend(default.map(|rule| (rule.key(), rule)));
        Ok(File {
            set,
            exclusive: self.exclusive,
            actions: without_places(self.actions),
            schedules: self.schedules.into_values().map(|(schedule, _)| schedule).collect(),
            action_configs: without_places(self.action_configs),
            calendars: without_places(self.calendars),
            rules: self.rules,
            senders: self.senders,
        })
    }
}

/// Parses TOML, and returns its syntax errors: all of a short text, the first of a long one.
fn parse(text: &str) -> (DeTable<'_>, Vec<toml::de::Error>) {
    if text.len() <= ALL_ERRORS_BYTES_MAX {
        let (root, errors) = DeTable::parse_recoverable(text);
        return (root.into_inner(), errors);
    }
    match DeTable::parse(text) {
        Ok(root) => (root.into_inner(), Vec::new()),
        Err(error) => (DeTable::new(), vec![error]),
    }
}

fn without_places<T>(all: BTreeMap<String, (T, Location)>) -> BTreeMap<String, T> {
    all.into_iter().map(|(name, (value, _))| (name, value)).collect()
}

/// Returns the error message for an unknown top-level key.
fn unknown(key: &str) -> String {
    if KEYS_OF_A_REPLICA.contains(&key) {
        return format!(
            "{key}: this key belongs in a replica's own configuration, not in a jobs file"
        );
    }
    let known = KEYS.join(", ");
    let version = env!("CARGO_PKG_VERSION");
    format!("unknown key \"{key}\"; expected one of {known} (in version {version})")
}

/// Validates the default time zone.
fn zone(zone: Spanned<String>, wrongs: &mut Vec<Wrong>) -> Option<String> {
    if stint_schedule::Zone::named(zone.get_ref()).is_some() {
        return Some(zone.into_inner());
    }
    let what = format!(
        "defaults.time_zone: unknown time zone {:?}: write it like \"Europe/Berlin\"",
        zone.get_ref()
    );
    wrongs.push(Wrong::new(&zone.span(), &what));
    None
}

/// Calls `read` for each entry of a table.
fn each<'a>(
    value: Spanned<DeValue<'a>>,
    path: &str,
    wrongs: &mut Vec<Wrong>,
    mut read: impl FnMut(&Spanned<String>, Spanned<DeValue<'a>>, &mut Vec<Wrong>),
) {
    let place = value.span();
    let DeValue::Table(tables) = value.into_inner() else {
        let what = format!("{path}: expected tables: write one [{path}.NAME] per entry");
        return wrongs.push(Wrong::new(&place, &what));
    };
    for (name, value) in tables {
        let name = Spanned::new(name.span(), name.into_inner().into_owned());
        read(&name, value, wrongs);
    }
}

/// Validates an action's definition, independently of any worker.
fn action(
    name: &Spanned<String>,
    path: &str,
    value: Spanned<DeValue<'_>>,
    placed: &Placed,
    wrongs: &mut Vec<Wrong>,
) -> Option<Action> {
    let place = name.span();
    if BUILT_IN_ACTIONS.contains(&name.get_ref().as_str()) {
        let what = format!(
            "{path}: this action is built in: only schedules, limits, alarms and `notify` can be set for it"
        );
        wrongs.push(Wrong::new(&place, &what));
        return None;
    }
    let before = wrongs.len();
    let read = table::<Spanned<Written>>(path, value, wrongs);
    wrongs.iter_mut().skip(before).for_each(expect_rules_too);
    let Read { mut value, is_partial } = read?;
    placed.fill(value.get_mut());
    if let Some(dir) =
        value.get_ref().working_dir.as_ref().filter(|dir| !dir.get_ref().is_absolute())
        && value.get_ref().container.is_none()
    {
        let what = format!(
            "{path}.working_dir: must be an absolute path, because workers do not know where this file is"
        );
        wrongs.push(Wrong::new(&dir.span(), &what));
    }
    let action = match crate::action::action(name.get_ref(), value) {
        Ok(action) => action,
        Err(more) => {
            wrongs.extend(more.into_iter().filter(|wrong| !(is_partial && wrong.is_of_absence)));
            return None;
        }
    };
    let offer = BTreeMap::from([(name.get_ref().clone(), action.offer())]);
    let limits = offers_within_limits(&offer, &CapacityMap::default());
    let checked = action.check(name.get_ref());
    if let Err(why) = checked.and_then(|()| limits.map_err(|refusal| refusal.to_string())) {
        wrongs.push(Wrong::new(&place, &format!("{path}: {why}")));
    }
    Some(action)
}

/// Adds the schedule and rule keys to an unknown-key error. They were split off before parsing, so serde does
/// not list them.
fn expect_rules_too(wrong: &mut Wrong) {
    let known = "\"interpreter\", ";
    let more = KEYS_OF_AN_ACTION.join("\", \"");
    wrong.message =
        wrong.message.replacen(known, &format!("{known}\"schedules\", \"{more}\", "), 1);
}

#[cfg(test)]
mod tests;
