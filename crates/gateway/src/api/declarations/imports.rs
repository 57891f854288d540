//! Keeps the import of one crontab from replacing that of another, or from doubling its own earlier import.
//!
//! Nothing shows whether a piped crontab, or a file from another directory, is a new version of the previous one or another
//! file. So they share a set, in which no job can be doubled, and a tag on each action records its input. Only the caller can
//! decide to replace the action of another input. An edit of the imported file keeps the tag, and needs no decision.

use std::collections::BTreeSet;

use stint_declare::{Action, File, INPUT_TAG_PREFIX, ORIGIN_TAG_PREFIX, Schedule, differences};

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
            "action {name} would replace one that was imported from another file or pipe. {ADVICE}. If it is a new \
             version, apply it with --prune (prune in the API)"
        );
        problems.push((vec!["actions", name], what));
    }
    let is_decided = request.prune == Prune::Nothing || request.rollback_of.is_some();
    for new in wanted.schedules.iter().filter(|_| !is_decided) {
        if let Some((twin, set)) = twin_of(current, wanted, new) {
            let what = format!(
                "action {} would run the same command at the same times as {twin} in the set \"{set}\". Remove that \
                 one first, or apply with --keep (keep in the API) to run both",
                new.action
            );
            problems.push((vec!["actions", new.action.as_str()], what));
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
            && are_different_inputs(input_of(stored), input_of(action))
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

/// Compares two tags. An action without one may come from any file, but not from a pipe.
fn are_different_inputs(one: Option<&String>, other: Option<&String>) -> bool {
    match (one, other) {
        (Some(tag), None) | (None, Some(tag)) => tag.starts_with(INPUT_TAG_PREFIX),
        _ => one != other,
    }
}

/// Returns the action, and its set, that already does what a schedule of a newly imported action would do.
fn twin_of<'a>(
    current: &'a CurrentDeclarations,
    wanted: &File,
    new: &Schedule,
) -> Option<(&'a str, &'a str)> {
    let action = wanted.actions.get(&new.action)?;
    if input_of(action).is_none() || current.action(&new.action).is_some() {
        return None;
    }
    let same_times = current.crons.iter().filter(|cron| {
        cron.schedule == new.schedule && cron.time_zone == new.time_zone && !cron.is_paused()
    });
    let mut others = same_times.filter_map(|cron| current.action(&cron.spec.action));
    let twin = others.find(|other| {
        other.set != wanted.set
            && other.offer.placement == action.placement
            && current.team_of_set(&other.set) == wanted.team.as_ref()
            && read(other).is_ok_and(|it| {
                (&it.command, &it.confinement, &it.environment, &it.working_dir)
                    == (
                        &action.command,
                        &action.confinement,
                        &action.environment,
                        &action.working_dir,
                    )
            })
    })?;
    Some((&twin.name, &twin.set))
}

/// Returns the tag that records the input from which an action was imported.
pub(super) fn input_of(action: &Action) -> Option<&String> {
    let mut tags = action.tags.iter();
    tags.find(|tag| tag.starts_with(INPUT_TAG_PREFIX) || tag.starts_with(ORIGIN_TAG_PREFIX))
}
