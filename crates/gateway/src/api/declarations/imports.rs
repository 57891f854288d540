//! Keeps the import of one unnamed crontab from replacing that of another.
//!
//! Nothing shows whether such an input is a new version of the previous one, or another file. So all of them share a
//! set, in which no job can be doubled, and a tag on each action records its input. Only the caller can decide to
//! replace the action of another input. An edit of the imported file keeps the tag, and needs no decision.

use std::collections::BTreeSet;

use stint_declare::{Action, File, INPUT_TAG_PREFIX, differences};

use super::ownership::Request;
use super::problems_error;
use crate::api::ApiError;

/// The way to keep the jobs of two inputs apart.
pub(super) const ADVICE: &str =
    "If this is another crontab, import it with --name NAME, which gives it its own set";

/// Refuses a file that changes or removes a part of an action from another input, unless it prunes or takes over.
pub(super) fn check(previous: &File, wanted: &File, request: &Request) -> Result<(), ApiError> {
    if request.take_over {
        return Ok(());
    }
    let (mut retagged, mut of_others) = (None::<File>, BTreeSet::new());
    for (name, action) in &wanted.actions {
        if let Some(stored) = previous.actions.get(name)
            && input_of(stored) != input_of(action)
            && !request.prune.covers(Some(name.as_str()))
        {
            let action = Action { tags: stored.tags.clone(), ..action.clone() };
            retagged.get_or_insert_with(|| wanted.clone()).actions.insert(name.clone(), action);
            of_others.insert(name.as_str());
        }
    }
    let Some(retagged) = retagged else { return Ok(()) };
    let found = differences(previous, &retagged, false);
    let replaced = found.iter().filter(|it| it.now.is_some()).filter_map(|it| it.subject.action());
    let replaced: BTreeSet<_> = replaced.filter(|name| of_others.contains(name)).collect();
    if replaced.is_empty() {
        return Ok(());
    }
    let problems = replaced.into_iter().map(|name| {
        let what = format!(
            "action {name} would replace one that was imported from other input, and a piped crontab has no name that \
             identifies it. {ADVICE}. If it is a new version, apply it with --prune (prune in the API)"
        );
        (vec!["actions", name], what)
    });
    Err(problems_error(&request.source.problems(problems)))
}

/// Returns the tag that records the action's input, if that had no name.
pub(super) fn input_of(action: &Action) -> Option<&String> {
    action.tags.iter().find(|tag| tag.starts_with(INPUT_TAG_PREFIX))
}
