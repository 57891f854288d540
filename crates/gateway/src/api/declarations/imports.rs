//! Keeps the import of one crontab from replacing that of another, or from doubling its own earlier import.
//!
//! Nothing shows whether a piped crontab, or a file from another directory, is a new version of the previous one or another
//! file. So they share a set, in which no job can be doubled, and a tag on each action records its input. Only the caller can
//! decide to replace the action of another input. An edit of the imported file keeps the tag, and needs no decision.

use std::collections::BTreeSet;

use stint_core::DeclaredAction;
use stint_declare::{Action, File, INPUT_TAG_PREFIX, ORIGIN_TAG_PREFIX, differences};

use super::current::{CurrentDeclarations, read};
use super::ownership::Request;
use super::{Prune, problems_error};
use crate::api::ApiError;

/// The way to keep the jobs of two inputs apart.
pub(super) const ADVICE: &str =
    "If this is another crontab, import it with --name NAME, which gives it its own set";

/// Refuses an import that replaces the actions of another input, or repeats those of another set.
pub(super) fn check(
    current: &CurrentDeclarations,
    previous: &File,
    wanted: &File,
    request: &Request,
) -> Result<(), ApiError> {
    if request.take_over {
        return Ok(());
    }
    let mut problems = Vec::new();
    for name in replaced(previous, wanted, &request.prune) {
        let what = format!(
            "action {name} would replace one that may come from another file or pipe. {ADVICE}. If it is a new \
             version, apply it with --prune (prune in the API)"
        );
        problems.push((vec!["actions", name], what));
    }
    if request.prune != Prune::Nothing && request.rollback_of.is_none() {
        for (name, twin) in twins(current, wanted) {
            let what = format!(
                "action {name} would run the same command as {} in the set \"{}\". Remove that one first, or apply \
                 with --keep (keep in the API) to run both",
                twin.name, twin.set
            );
            problems.push((vec!["actions", name], what));
        }
    }
    if problems.is_empty() {
        Ok(())
    } else {
        Err(problems_error(&request.source.problems(problems)))
    }
}

/// Returns the actions from another input of which the file changes or removes a part, without a prune.
fn replaced<'a>(previous: &File, wanted: &'a File, prune: &Prune) -> Vec<&'a str> {
    let (mut retagged, mut of_others) = (None::<File>, Vec::new());
    for (name, action) in &wanted.actions {
        if let Some(stored) = previous.actions.get(name)
            && input_of(stored) != input_of(action)
            && !prune.covers(Some(name.as_str()))
        {
            let action = Action { tags: stored.tags.clone(), ..action.clone() };
            retagged.get_or_insert_with(|| wanted.clone()).actions.insert(name.clone(), action);
            of_others.push(name.as_str());
        }
    }
    let found = retagged.map_or_default(|retagged| differences(previous, &retagged, false));
    let changed = found.iter().filter(|it| it.now.is_some()).filter_map(|it| it.subject.action());
    let changed: BTreeSet<_> = changed.collect();
    of_others.retain(|name| changed.contains(name));
    of_others
}

/// Returns each newly imported action whose command a schedule of another set already runs, with that action.
fn twins<'a>(
    current: &'a CurrentDeclarations,
    wanted: &'a File,
) -> Vec<(&'a str, &'a DeclaredAction)> {
    let imported = wanted.actions.iter().filter(|(_, action)| input_of(action).is_some());
    let new: Vec<_> = imported.filter(|(name, _)| current.action(name).is_none()).collect();
    let running = current.crons.iter().filter(|cron| !cron.is_paused());
    let scheduled: BTreeSet<_> = running.map(|cron| &cron.spec.action).collect();
    let others = scheduled.into_iter().filter_map(|name| current.action(name)).filter(|other| {
        other.set != wanted.set
            && new.iter().any(|(_, action)| action.placement == other.offer.placement)
            && current.team_of_set(&other.set) == wanted.team.as_ref()
    });
    let others: Vec<_> = others.filter_map(|other| Some((other, read(other).ok()?))).collect();
    let twins = new.into_iter().filter_map(|(name, action)| {
        let (twin, _) = others.iter().find(|(_, other)| does_the_same(action, other))?;
        Some((name.as_str(), &***twin))
    });
    twins.collect()
}

fn does_the_same(one: &Action, other: &Action) -> bool {
    one.command == other.command
        && one.placement == other.placement
        && one.confinement == other.confinement
        && one.environment == other.environment
        && one.working_dir == other.working_dir
}

/// Returns the tag that records the input from which an action was imported.
pub(super) fn input_of(action: &Action) -> Option<&String> {
    let mut tags = action.tags.iter();
    tags.find(|tag| tag.starts_with(INPUT_TAG_PREFIX) || tag.starts_with(ORIGIN_TAG_PREFIX))
}
