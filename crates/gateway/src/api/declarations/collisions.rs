//! Declarations that a file would take from other sets: refused unless both sets say `exclusive = false`.
//!
//! The check runs here and not in the log. That is safe because the changes carry the revision that they were
//! planned from, and the log refuses them if any declaration has changed since.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use stint_core::{Rule, RuleKey};
use stint_declare::{File, SourceFile, Subject};
use stint_schedule::day_of;

use super::current::CurrentDeclarations;
use super::{Prune, problems_error};
use crate::api::ApiError;

/// The number of sets that get their own warning, and of declarations named in each. The differences list
/// all.
const NAMED_MAX: usize = 5;

/// A file that has passed the collision check.
pub(super) struct Checked<'a> {
    /// The file with the rule for its key `exclusive`, and without the declarations that stay with other sets.
    pub(super) wanted: Cow<'a, File>,
    pub(super) warnings: Vec<String>,
}

/// Refuses a file that takes from or for an exclusive set, unless the caller asks to `take_over`.
pub(super) fn check<'a>(
    current: &CurrentDeclarations,
    wanted: &'a File,
    prune: &Prune,
    take_over: bool,
    source: &SourceFile,
) -> Result<Checked<'a>, ApiError> {
    let stays_exclusive = current.is_exclusive(&wanted.set) || *prune == Prune::All;
    let is_exclusive = wanted.exclusive.unwrap_or(stays_exclusive);
    let taken = if take_over { BTreeSet::new() } else { taken(current, wanted, prune) };
    let (mut file, mut refused) = (Cow::Borrowed(wanted), Vec::new());
    let mut moved: BTreeMap<&str, Vec<&Subject>> = BTreeMap::new();
    for (subject, owner) in &taken {
        if !is_exclusive && !current.is_exclusive(owner) {
            moved.entry(owner).or_default().push(subject);
        } else if is_shared(current, wanted, subject) {
            remove_subject(file.to_mut(), subject);
        } else {
            let what = format!(
                "{subject} belongs to the set \"{owner}\": rename it to keep both. If this file is meant to \
                 replace it, move it to \"{}\" with --take-over (takeOver in the API)",
                wanted.set
            );
            refused.push((keys_of(subject), what));
        }
    }
    if !refused.is_empty() {
        return Err(problems_error(&source.problems(refused)));
    }
    let warnings = warnings(&wanted.set, &moved);
    if let Some(is_exclusive) = wanted.exclusive {
        let set = wanted.set.clone();
        let marker = if is_exclusive { Rule::Exclusive(set) } else { Rule::Shared(set) };
        file.to_mut().rules.insert(marker.key(), marker);
    }
    Ok(Checked { wanted: file, warnings })
}

/// Returns each declaration that the file would take or replace, with the set that has it now.
pub(super) fn taken<'a>(
    current: &'a CurrentDeclarations,
    wanted: &'a File,
    prune: &Prune,
) -> BTreeSet<(Subject, &'a str)> {
    let rules = current.rules().filter(|rule| rule.set != wanted.set);
    let rules = rules.filter(|rule| current.is_replaced(rule, wanted, prune));
    let rules = rules.map(|declared| (Subject::from(&declared.rule.key()), declared.set.as_str()));
    // A cron that was created directly through the API belongs to no set.
    let others = super::plan::owned_by_other_sets(current, wanted);
    others.filter_map(|(subject, set)| Some((subject, set?))).chain(rules).collect()
}

/// Returns whether both sets declare the same notifier, limit or calendar. Files of several hosts often do, and
/// nothing is lost if it stays with the set that has it.
fn is_shared(current: &CurrentDeclarations, wanted: &File, subject: &Subject) -> bool {
    let is_same_rule =
        |key: RuleKey| current.rule(&key).map(|now| &now.rule) == wanted.rules.get(&key);
    match subject {
        Subject::Limit(name) => is_same_rule(RuleKey::Pool(name.clone())),
        Subject::Notifier(name) => {
            is_same_rule(RuleKey::Notifier(name.clone()))
                && wanted.senders.get(name).is_none_or(|sender| {
                    current.sender(name).is_some_and(|now| now.definition == sender.definition())
                })
        }
        Subject::Calendar(name) => {
            current.calendar(name).zip(wanted.calendars.get(name)).is_some_and(|(now, new)| {
                new.dates.iter().copied().map(day_of).eq(now.days.iter().copied())
            })
        }
        Subject::Set(_)
        | Subject::Cluster
        | Subject::Team(_)
        | Subject::Defaults(_)
        | Subject::Check(_)
        | Subject::Action(_)
        | Subject::ActionConfig(_)
        | Subject::Schedule { .. } => false,
    }
}

fn remove_subject(file: &mut File, subject: &Subject) {
    if let Subject::Limit(name) = subject {
        file.rules.remove(&RuleKey::Pool(name.clone()));
    } else if let Subject::Notifier(name) = subject {
        file.rules.remove(&RuleKey::Notifier(name.clone()));
        file.senders.remove(name);
    } else if let Subject::Calendar(name) = subject {
        file.calendars.remove(name);
    }
}

/// Returns the TOML keys that lead to a declaration, for the line number in an error.
pub(super) fn keys_of(subject: &Subject) -> Vec<&str> {
    match subject {
        Subject::Set(_) => vec!["set"],
        Subject::Cluster => vec!["cluster"],
        Subject::Team(name) => vec!["teams", name],
        Subject::Defaults(_) => vec!["defaults"],
        Subject::Notifier(name) => vec!["notifiers", name],
        Subject::Limit(name) => {
            let (_, table, name) = super::references::table_of_limit(name);
            vec![table, name]
        }
        Subject::Check(name) => vec!["checks", name],
        Subject::Calendar(name) => vec!["calendars", name],
        Subject::Action(name) => vec!["actions", name],
        Subject::ActionConfig(name) => vec!["action_configs", name],
        Subject::Schedule { action, name } => {
            vec!["actions", action, "schedules", name.as_deref().unwrap_or("")]
        }
    }
}

fn warnings(set: &str, moved: &BTreeMap<&str, Vec<&Subject>>) -> Vec<String> {
    let warning = |(owner, subjects): (&&str, &Vec<&Subject>)| {
        let mut names: Vec<_> = subjects.iter().take(NAMED_MAX).map(ToString::to_string).collect();
        if subjects.len() > NAMED_MAX {
            names.push(format!("and {} more", subjects.len() - NAMED_MAX));
        }
        format!(
            "the set \"{set}\" takes over from the set \"{owner}\", and replaces its version of: {}. If both are \
             meant to exist, rename one and apply both files again. Remove `exclusive = false` to prevent this",
            names.join(", ")
        )
    };
    let mut all: Vec<_> = moved.iter().take(NAMED_MAX).map(warning).collect();
    if moved.len() > NAMED_MAX {
        all.push(format!("it also takes over from {} more sets", moved.len() - NAMED_MAX));
    }
    all
}
