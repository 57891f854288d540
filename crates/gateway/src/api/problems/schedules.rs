//! The problems of schedules and their calendars.

use std::collections::BTreeMap;

use stint_core::limits::CALENDAR_DAYS_MAX;
use stint_core::{CronPolicy, Day, State, Subject};
use stint_proto::v0::AttentionItem;
use stint_text::counted;

use super::items::{for_subject, in_title, number};
use super::{About, Problem, Search};
use crate::api::crons::holes::needing_attention;
use crate::limits::CALENDAR_WARNING_DAYS;
use crate::parse::timestamp;

pub(super) fn paused<'a>(search: &'a Search<'_>) -> Vec<Problem<'a>> {
    let state = search.state;
    let all = search.crons().filter(|cron| cron.is_paused()).map(|cron| {
        let subject = || Subject::Schedule(cron.key());
        let item = move || AttentionItem {
            since: cron.pause.as_ref().map(|pause| timestamp(pause.from)),
            ..for_subject(state, &subject(), "is paused")
        };
        Problem::new(About::Work(subject()), item)
            .merged_if(move || state.health(&subject()).is_some_and(|it| it.is_failing()))
    });
    all.collect()
}

/// Finds the schedules with time that no job has covered.
pub(super) fn holes<'a>(search: &'a Search<'_>) -> Vec<Problem<'a>> {
    let all = needing_attention(search.state, search.crons()).into_iter().map(|cron| {
        Problem::new(About::Work(Subject::Schedule(cron.key())), move || {
            let holes: Vec<_> = cron.history.periods.open_holes().collect();
            let count = holes.chunk_by(|one, next| one.until >= next.after).count();
            let message = format!("has {} that no job has covered", counted(count, "hole"));
            let item = for_subject(search.state, &Subject::Schedule(cron.key()), &message);
            AttentionItem { count: number(count), ..item }
        })
    });
    all.collect()
}

/// Returns a warning for each calendar that is full and ends within a year. A full calendar has most likely been
/// cut from an endless rule, and schedules that name it would silently change their days.
pub(super) fn full_calendars(state: &State) -> impl Iterator<Item = String> {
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

/// Finds each calendar whose last day is near or past, and that a schedule needs for longer.
pub(super) fn ending_calendars<'a>(search: &'a Search<'_>) -> Vec<Problem<'a>> {
    let state = search.state;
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
    for cron in search.crons().filter(|cron| cron.next_run.is_some() && !cron.is_paused()) {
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
    let title = |name: &str| format!("calendar {} runs out", in_title(name));
    all.into_iter().map(|(name, text)| Problem::of_cluster(text).titled(title(name))).collect()
}
