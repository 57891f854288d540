//! Describes what a set has and its file lacks: what stays without a prune, and what a prune forgets.

use std::borrow::Cow;
use std::collections::BTreeSet;

use stint_core::{SENDER_PREFIX, SET_DEFAULT};
use stint_declare::{File, Subject};

use super::Prune;
use super::current::CurrentDeclarations;
use super::imports::{ADVICE, input_of};
use super::plan::subject;
use crate::api::ApiError;

/// The most declarations that one message names.
const NAMED_MAX: usize = 20;

/// Returns the declarations of the set that the file neither replaces nor prunes. `previous` has the others.
pub(super) fn kept(
    current: &CurrentDeclarations,
    previous: &File,
    wanted: &File,
    prune: &Prune,
) -> Result<File, ApiError> {
    if *prune == Prune::All {
        return Ok(File::default());
    }
    let mut kept = current.baseline_for(wanted, &Prune::All)?;
    kept.actions.retain(|name, _| !previous.actions.contains_key(name));
    kept.schedules.retain(|it| previous.schedule(&it.action, it.name.as_deref()).is_none());
    kept.action_configs.retain(|name, _| !previous.action_configs.contains_key(name));
    kept.calendars.retain(|name, _| !previous.calendars.contains_key(name));
    kept.rules.retain(|key, _| !previous.rules.contains_key(key));
    kept.senders.retain(|name, _| !previous.senders.contains_key(name));
    Ok(kept)
}

/// Resumes the schedules that an earlier version of their file has paused.
pub(super) fn end_declared_pauses(current: &CurrentDeclarations, wanted: &mut Cow<'_, File>) {
    let is_over = |it: &stint_declare::Schedule| {
        it.paused.is_none() && current.cron(&it.key()).is_some_and(|cron| cron.is_paused_by_file())
    };
    if wanted.schedules.iter().any(is_over) {
        for schedule in wanted.to_mut().schedules.iter_mut().filter(|it| is_over(it)) {
            schedule.paused = Some(false);
        }
    }
}

/// Returns why the caller must choose between pruning and keeping. Unrelated files share the default set, so it is exempt.
pub(super) fn undecided(kept: &File, wanted: &File, prune: &Prune) -> Option<String> {
    if !prune.is_undecided() || wanted.set == SET_DEFAULT {
        return None;
    }
    let actions: BTreeSet<_> = kept.schedules.iter().map(|it| &it.action).collect();
    let is_imported = wanted.actions.values().any(|it| input_of(it).is_some());
    let advice = if is_imported { format!(". {ADVICE}") } else { String::new() };
    Some(format!(
        "the set \"{}\" has scheduled actions that the file lacks: {}; remove them with --prune, or leave them with \
         --keep (prune and keep in the API){advice}",
        wanted.set,
        listed(actions.into_iter())?
    ))
}

/// Refuses a request for the reason that [`undecided`] gives. A dry run only learns that there is one.
pub(super) fn check_decided(undecided: Option<String>, is_dry_run: bool) -> Result<bool, ApiError> {
    match undecided {
        Some(reason) if !is_dry_run => Err(ApiError::InvalidParameters(reason)),
        reason => Ok(reason.is_some()),
    }
}

/// Returns the ways in which the cluster differs from the file even after it is applied.
pub(super) fn remaining(current: &CurrentDeclarations, kept: &File, wanted: &File) -> Vec<String> {
    let mut others: BTreeSet<_> = kept.rules.keys().map(Subject::from).collect();
    others.extend(kept.actions.keys().cloned().map(Subject::Action));
    others.extend(kept.calendars.keys().cloned().map(Subject::Calendar));
    others.extend(kept.schedules.iter().map(subject));
    others.retain(|it| {
        !matches!(it, Subject::Set(_))
            && it.action().is_none_or(|name| kept.workflow_of_step(name).is_none())
    });
    let running = kept.schedules.iter().filter(|it| it.paused != Some(true)).map(subject);
    let running: BTreeSet<_> = running.collect();
    let unset = wanted.schedules.iter().filter(|it| it.paused.is_none());
    let paused = unset.filter(|it| current.cron(&it.key()).is_some_and(|cron| cron.is_paused()));
    let queues = current.paused_queues.iter().filter(|name| {
        wanted.actions.contains_key(*name)
            || name.strip_prefix(SENDER_PREFIX).is_some_and(|it| wanted.senders.contains_key(it))
    });
    let set = &wanted.set;
    let all = [
        listed(running.iter()).map(|all| format!("not in the file, but still starting jobs in the set \"{set}\": {all}; remove with --prune")),
        listed(others.difference(&running)).map(|all| format!("not in the file, but still in the set \"{set}\": {all}; remove with --prune")),
        listed(paused.map(subject)).map(|all| format!("still paused: {all}; resume with `stint cron resume` or `paused = false`")),
        listed(queues).map(|all| format!("still paused: the queue of {all}; resume with `stint queue resume`")),
    ];
    all.into_iter().flatten().collect()
}

/// Returns warnings about the state that is lost with the pruned schedules.
pub(super) fn forgotten(
    current: &CurrentDeclarations,
    previous: &File,
    wanted: &File,
) -> Vec<String> {
    let pruned = previous
        .schedules
        .iter()
        .filter(|it| wanted.schedule(&it.action, it.name.as_deref()).is_none());
    let pruned = pruned.filter_map(|it| Some((subject(it), current.cron(&it.key())?)));
    let paused = pruned.clone().filter(|(_, cron)| cron.is_paused());
    let recorded = pruned.filter(|(_, cron)| cron.history.periods.with_jobs().next().is_some());
    let all = [
        listed(paused.map(|(name, _)| name)).map(|all| format!("the prune forgets the pause of: {all}")),
        listed(recorded.map(|(name, _)| name)).map(|all| {
            format!("the prune forgets which periods have succeeded or failed, so a later backfill repeats them, for: {all}")
        }),
    ];
    all.into_iter().flatten().collect()
}

/// Joins the first names and counts the others. Returns `None` if there are none.
fn listed(mut all: impl Iterator<Item: ToString>) -> Option<String> {
    let mut names: Vec<_> = all.by_ref().take(NAMED_MAX).map(|it| it.to_string()).collect();
    let more = all.count();
    names.extend((more > 0).then(|| format!("and {more} more")));
    (!names.is_empty()).then(|| names.join(", "))
}
