//! The problems of single actions and calendars.

use std::collections::BTreeMap;
use std::sync::Arc;

use stint_core::limits::CALENDAR_DAYS_MAX;
use stint_core::{ActionName, Cron, CronPolicy, Day, QueuePause, Selector, State, Stuck};
use stint_text::counted;

use super::{Problem, ProblemKind};
use crate::limits::CALENDAR_WARNING_DAYS;

/// Returns the problems of paused queues, of jobs that no worker can run, and of schedules whose action none offers.
pub(in crate::api) fn find<'a>(
    state: &State,
    queues: impl Iterator<Item = (&'a str, &'a QueuePause)>,
    stuck: Vec<Stuck>,
    missing: Vec<ActionName>,
) -> Vec<Problem> {
    let queues = queues
        .map(|(action, pause)| ProblemKind::PausedQueue(action.into()).with(paused(action, pause)));
    let stuck = stuck.into_iter().map(|stuck| {
        let Stuck { action, count, reason } = &stuck;
        let jobs = counted(*count, "job");
        let text = format!("{jobs} of the action \"{action}\" cannot run on any worker: {reason}");
        ProblemKind::Stuck(stuck).with(text)
    });
    let missing = missing.into_iter().map(|action| {
        let text = unoffered(state, &action);
        ProblemKind::Unoffered(action).with(text)
    });
    queues.chain(stuck).chain(missing).collect()
}

pub(in crate::api) fn paused(action: &str, pause: &QueuePause) -> String {
    let by = if pause.by.is_empty() { String::new() } else { format!(" by {}", pause.by) };
    let reason =
        if pause.reason.is_empty() { String::new() } else { format!(" ({})", pause.reason) };
    format!("the queue of the action \"{action}\" is paused{by}{reason}: no new jobs start")
}

/// Returns the action's `where` if a live worker offers the action but fails that condition. Call it only for
/// actions that no live worker can run.
pub(in crate::api) fn unmet<'a>(state: &'a State, action: &str) -> Option<&'a Selector> {
    let mut live = state.workers_of_action(action).filter(|worker| worker.is_ready());
    live.find_map(|worker| state.offer_by(worker, action)?.placement.as_ref()?.selector.as_ref())
}

/// Returns the action's team if there are live workers, and it admits none of them.
pub(in crate::api) fn team_without_workers<'a>(state: &'a State, action: &str) -> Option<&'a str> {
    let name = state.team_of_action(action)?;
    let team = state.team(name)?;
    let admits_one = state.workers_of_action(action).any(|one| one.is_ready() && team.admits(one));
    (!admits_one && state.workers().any(|worker| worker.is_ready())).then_some(name.as_str())
}

fn unoffered(state: &State, action: &str) -> String {
    let refusal = state.declared_action(action).and_then(|declared| {
        state
            .refusal_among(declared, state.workers().filter(|one| one.is_ready()).map(|one| &**one))
    });
    let advice = if let Some(refusal) = refusal {
        &format!("The {refusal}. Fix that")
    } else if state.why_dedicated(action).is_some() {
        "Start a worker that is not dedicated to a team, repeat a team's `workers` in the action's `where`"
    } else if let Some(team) = team_without_workers(state, action) {
        &format!("Start a worker that the team \"{team}\" admits")
    } else if let Some(selector) = unmet(state, action) {
        &format!("Start a worker whose labels match `{selector}`")
    } else if !state.workers().any(|worker| worker.is_ready()) {
        "Start a worker"
    } else if state.declared_action(action).is_some() {
        "Enable declared_actions on a worker"
    } else {
        "Add it to the configuration of a worker"
    };
    format!(
        "no live worker offers the action \"{action}\", so the jobs of its schedule cannot start. {advice}, \
         or delete the schedule"
    )
}

/// Returns a warning for each calendar that is full and ends within a year. A full calendar has most likely been
/// cut from an endless rule, and schedules that name it would silently change their days.
pub(super) fn calendars(state: &State) -> impl Iterator<Item = String> {
    let today = i32::try_from(state.now().as_ms() / 86_400_000).unwrap_or(i32::MAX);
    let full = state.calendars().filter(|calendar| calendar.days.len() >= CALENDAR_DAYS_MAX);
    full.filter_map(move |calendar| {
        let last = calendar.days.last().filter(|last| last.0 <= today.saturating_add(365))?;
        Some(format!(
            "calendar {} is full and ends on {}: apply the file of the set \"{}\" again to extend it",
            calendar.name,
            stint_schedule::date_of(*last)?,
            calendar.set
        ))
    })
}

/// Returns a problem for each calendar whose last day is near or past, and that one of `crons` needs for longer.
pub(in crate::api) fn ending_calendars<'a>(
    state: &State,
    crons: impl Iterator<Item = &'a Arc<Cron>>,
) -> Vec<Problem> {
    let soon = Day(Day::utc(state.now()).0.saturating_add(CALENDAR_WARNING_DAYS));
    let last_day = |name: &String| state.calendar(name)?.days.last().copied();
    // A single closure or freeze is meant to end.
    let is_list = |name: &&String| {
        let first = state.calendar(name).and_then(|calendar| calendar.days.first());
        first
            .zip(last_day(name))
            .is_some_and(|(first, last)| last.0 - first.0 > CALENDAR_WARNING_DAYS)
    };
    let mut all = BTreeMap::new();
    for cron in crons.filter(|cron| cron.next_run.is_some() && !cron.is_paused()) {
        let CronPolicy { only, except, ends, .. } = &cron.policy;
        let only = only.iter().max_by_key(|name| last_day(name)).map(|name| (name, "does not run"));
        let except = except.iter().filter(is_list).map(|name| (name, "skips none of its days"));
        for (name, effect) in only.into_iter().chain(except) {
            // Dates sort like their texts.
            let is_needed = |last: &Day| {
                *last <= soon && ends.as_ref().is_none_or(|ends| *ends > last.to_string())
            };
            if let Some(last) = last_day(name).filter(is_needed) {
                all.entry(name).or_insert_with(|| format!(
                    "the last day of the calendar \"{name}\" is {last}, and after it the action \"{}\" {effect}. \
                     Add days, or set `ends` on the schedule",
                    cron.spec.action
                ));
            }
        }
    }
    all.into_iter().map(|(name, text)| ProblemKind::CalendarEnds(name.clone()).with(text)).collect()
}
