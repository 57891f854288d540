//! Finds the renames that a file asks for, and suggests those that it may have forgotten.

use std::collections::BTreeMap;
use std::fmt;

use stint_core::{ActionName, CronKey, Declare, DeclaredChange, Rule, RuleKey, State, Subject};
use stint_declare::{Difference, File};

use super::collisions::keys_of;
use super::current::CurrentDeclarations;
use super::ownership::Request;
use super::problems_error;
use crate::api::ApiError;
use crate::limits::WARNINGS_PER_KIND_MAX;

/// The rename of an action or schedule. Both names of a schedule have the new name of its action.
pub(super) struct Rename {
    from: Subject,
    to: Subject,
}

impl Rename {
    pub(super) fn change(&self) -> DeclaredChange {
        DeclaredChange::Rename { from: self.from.clone(), to: self.to.clone() }
    }

    /// Returns the new name if a token will follow the action there, unless the action has had that name before.
    pub(super) fn new_grant(&self, current: &CurrentDeclarations) -> Option<&ActionName> {
        let (Subject::Action(from), Subject::Action(to)) = (&self.from, &self.to) else {
            return None;
        };
        let has_token = current.tokens.iter().any(|token| token.grants.actions.contains(from));
        (has_token && current.past_renames.get(&self.to) != Some(&self.from)).then_some(to)
    }

    /// Returns a difference that needs no further change.
    pub(super) fn difference(&self) -> Difference {
        Difference {
            subject: table_of(&self.to),
            now: Some(self.from.to_string()),
            wanted: Some(self.to.to_string()),
            is_rules_only: true,
        }
    }
}

impl fmt::Display for Rename {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "~ {} is renamed to {}", table_of(&self.from), table_of(&self.to))
    }
}

/// Returns the renames of a file, actions first. Besides `renamed_from`, a file that prunes a renamed action or schedule
/// and has its former name undoes the rename, as a rollback or a reverted commit does.
pub(super) fn find(
    current: &CurrentDeclarations,
    request: &Request,
) -> Result<Vec<Rename>, ApiError> {
    let file = &request.file;
    let mut finder = Finder { current, file, old_names: BTreeMap::new() };
    let is_complete = request.prune.undoes_renames();
    let keys: BTreeMap<_, _> =
        file.rules.values().filter_map(Rule::rename).map(|(from, to)| (to, from)).collect();
    let undone = current.past_renames.keys().filter(|_| is_complete);
    let targets: std::collections::BTreeSet<_> = undone.chain(keys.keys().copied()).collect();
    let mut renames = Vec::new();
    for to in targets {
        let asked =
            keys.get(to).map(|from| finder.asked(from, to)).transpose().map_err(|problem| {
                let table = table_of(to);
                problems_error(
                    &request
                        .source
                        .problems([(keys_of(&table), format!("{table}: renamed_from: {problem}"))]),
                )
            })?;
        let is_unclaimed = |from: &Subject| is_complete && !keys.values().any(|it| it == from);
        let Some(from) = asked.flatten().or_else(|| finder.undone(to).filter(is_unclaimed)) else {
            continue;
        };
        if let (Subject::Action(old), Subject::Action(new)) = (&from, to) {
            finder.old_names.insert(new.clone(), old.clone());
        }
        renames.push(Rename { from, to: to.clone() });
    }
    Ok(renames)
}

struct Finder<'a> {
    current: &'a CurrentDeclarations,
    file: &'a File,
    /// The name in the cluster of each action that the file renames.
    old_names: BTreeMap<ActionName, ActionName>,
}

impl Finder<'_> {
    /// Returns the name in a `renamed_from` if there is still something to rename.
    fn asked(&self, from: &Subject, to: &Subject) -> Result<Option<Subject>, String> {
        let key = RuleKey::RenamedFrom(to.clone());
        let is_applied = self.current.rule(&key).map(|it| &it.rule) == self.file.rules.get(&key);
        let old = table_of(from);
        if !self.is_in_file(to) {
            Err("this needs the action's command or steps in the same set".to_owned())
        } else if !self.exists(from) || is_applied && self.exists(to) {
            Ok(None)
        } else if self.is_in_file(from) {
            Err(format!("the file still declares the {old}; remove one of them"))
        } else if self.exists(to) {
            Err(format!(
                "both this and the {old} exist. Use `stint revision rollback` to return to the old name and apply \
                 again, or remove the key and prune the old name"
            ))
        } else {
            Ok(Some(from.clone()))
        }
    }

    /// Returns the later name of something that the file has under a former name.
    fn undone(&self, former: &Subject) -> Option<Subject> {
        let action = former.action()?;
        let (later, set) = match self.current.past_renames.get(former)? {
            Subject::Action(name) if self.current.workflow_of_step(name).is_none() => {
                (Subject::Action(name.clone()), &self.current.action(name)?.set)
            }
            Subject::Schedule(key) if key.action == self.old_name(action) => {
                let later = CronKey { action: action.into(), name: key.name.clone() };
                (Subject::Schedule(later), self.current.cron(key)?.set.as_ref()?)
            }
            Subject::Action(_)
            | Subject::Schedule(_)
            | Subject::Check(_)
            | Subject::Condition(_) => return None,
        };
        let is_swapped =
            self.is_in_file(former) && !self.exists(former) && !self.is_in_file(&later);
        (is_swapped && *set == self.file.set).then_some(later)
    }

    fn old_name<'a>(&'a self, action: &'a str) -> &'a str {
        self.old_names.get(action).map_or(action, ActionName::as_str)
    }

    fn exists(&self, subject: &Subject) -> bool {
        if let Subject::Schedule(CronKey { action, name }) = subject {
            let key = CronKey { action: self.old_name(action).into(), name: name.clone() };
            return self.current.cron(&key).is_some();
        }
        subject.action().is_some_and(|name| self.current.action(name).is_some())
    }

    fn is_in_file(&self, subject: &Subject) -> bool {
        if let Subject::Schedule(CronKey { action, name }) = subject {
            return self.file.schedule(action, name.as_deref()).is_some();
        }
        subject.action().is_some_and(|name| self.file.actions.contains_key(name))
    }
}

/// Returns the declarations as they are after the renames, or `None` if there are no renames.
pub(super) fn apply(
    current: &CurrentDeclarations,
    request: &Request,
    renames: &[Rename],
    copy_state: impl FnOnce() -> State,
) -> Result<Option<CurrentDeclarations>, ApiError> {
    if renames.is_empty() {
        return Ok(None);
    }
    let mut state = copy_state();
    let changes = renames.iter().map(Rename::change).collect();
    let new = Declare { set: request.file.set.clone(), revision: state.revision(), changes };
    if let Err(refusal) = state.try_renames(&new) {
        request.check_cause_in_view(&state, &refusal)?;
        return Err(refusal.into());
    }
    let mut after = CurrentDeclarations::from_state(&state);
    // The copy may be newer than the declarations that were checked. The log then refuses the plan.
    after.revision = current.revision;
    after.count_jobs_of_crons_like(current);
    Ok(Some(after))
}

/// Returns a warning for each new action or schedule that resembles one that `existing` has and the file lacks.
pub(super) fn suggestions(
    current: &CurrentDeclarations,
    existing: [&File; 2],
    wanted: &File,
) -> Vec<String> {
    let finder = Finder { current, file: wanted, old_names: BTreeMap::new() };
    let missing = existing.into_iter().flat_map(|file| traits(file, |it| !finder.is_in_file(it)));
    let mut missing: BTreeMap<_, _> = missing.collect();
    if missing.is_empty() {
        return Vec::new();
    }
    let mut likely = BTreeMap::new();
    for (common, new) in traits(wanted, |it| !finder.exists(it)) {
        if let Some(old) = missing.remove(&common) {
            likely.entry(new).or_insert(old);
        }
    }
    let warning = |(new, old): (&Subject, &Subject)| {
        let name =
            if let Subject::Schedule(key) = old { key.name.as_deref() } else { old.action() };
        format!(
            "the {} looks like the {} under a new name, but does not get its pauses, periods and jobs. For a rename, \
             add renamed_from = {:?}; if this is already applied, undo it first with `stint revision rollback`",
            table_of(new),
            table_of(old),
            name.unwrap_or_default()
        )
    };
    likely.iter().take(WARNINGS_PER_KIND_MAX).map(warning).collect()
}

/// A property that usually survives a rename.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Trait<'a> {
    /// The command of an action, or the names of a workflow's steps.
    Work(Vec<String>),
    /// The expression of one of an action's schedules.
    RunsAt(&'a str),
    /// The action and the expression of a schedule.
    Schedule(&'a str, &'a str),
}

/// Returns the traits of the selected actions and schedules of a file, the most telling first.
fn traits(file: &File, is_selected: impl Fn(&Subject) -> bool) -> Vec<(Trait<'_>, Subject)> {
    let mut all = Vec::new();
    for (name, action) in &file.actions {
        let subject = Subject::Action(name.clone());
        if is_selected(&subject) && file.workflow_of_step(name).is_none() {
            let mut work = action.command.elements();
            work.extend(action.steps().iter().map(|step| step.name.clone()));
            all.push((Trait::Work(work), subject));
        }
    }
    for schedule in &file.schedules {
        let action = Subject::Action(schedule.action.clone());
        let own = Subject::Schedule(schedule.key());
        if file.actions.contains_key(&schedule.action) && is_selected(&action) {
            all.push((Trait::RunsAt(&schedule.schedule), action));
        } else if is_selected(&own) {
            all.push((Trait::Schedule(&schedule.action, &schedule.schedule), own));
        }
    }
    all
}

fn table_of(subject: &Subject) -> stint_declare::Subject {
    (&RuleKey::Alerts(subject.clone())).into()
}
