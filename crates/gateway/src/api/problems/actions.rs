//! The problems of actions whose jobs do not start.

use stint_core::{Filter, Order, QueuePause, Selector, State, Status, Stuck, WaitReason};
use stint_proto::v0::AttentionItem;
use stint_text::counted;

use super::items::{for_action, number};
use super::{Problem, Search};
use crate::api::notifiers::{self, unrunnable_reason};
use crate::api::offers;
use crate::limits::{MESSAGE_DELAY_LISTED_AFTER, SHAPES_SCANNED_MAX};
use crate::parse::timestamp;

pub(super) fn paused_queues<'a>(search: &'a Search<'_>) -> Vec<Problem<'a>> {
    let state = search.state;
    let queues: Vec<_> = match &search.actions {
        Some(own) => own.iter().filter_map(|it| Some((it.as_str(), state.pause_of(it)?))).collect(),
        None => state.paused().collect(),
    };
    let all = queues.into_iter().map(|(action, pause)| {
        let item = move || AttentionItem {
            subject: "queue".to_owned(),
            description: paused(action, pause),
            since: Some(timestamp(pause.at)),
            count: number(state.queue_of(action).due),
            action: action.to_owned(),
            queue_paused: true,
            ..AttentionItem::default()
        };
        Problem::of_action(action, item)
            .merged_if(move || search.overdue().late.contains_key(action))
    });
    all.collect()
}

/// Finds the due jobs that no worker can run.
pub(super) fn stuck<'a>(search: &'a Search<'_>) -> Vec<Problem<'a>> {
    let all = search.stuck().values().map(|stuck| {
        let Stuck { action, count, reason } = stuck;
        let problem = Problem::of_action(action, move || stuck_item(search, stuck));
        let warning = move || {
            let jobs = counted(*count, "job");
            format!("{jobs} of the action \"{action}\" cannot run on any worker: {reason}")
        };
        Problem { count: *count, ..problem }
            .with_warning(warning)
            .with_detail(|| reason.to_string())
    });
    all.collect()
}

fn stuck_item(search: &Search<'_>, stuck: &Stuck) -> AttentionItem {
    let (state, Stuck { action, count, reason }) = (search.state, stuck);
    // Only the wait reason knows why a worker refuses an action of its own file.
    let is_own_refusal =
        matches!(reason, WaitReason::Refused { .. }) && state.declared_action(action).is_none();
    let of_action = if is_own_refusal { None } else { unrunnable_reason(state, action) };
    let reason = of_action.unwrap_or_else(|| reason.to_string());
    let late =
        search.overdue().late.get(action).map_or_default(|it| format!(" ({} late)", it.count));
    let description = format!("has {} that cannot run{late}: {reason}", counted(*count, "job"));
    AttentionItem {
        since: state.queue_of(action).oldest_due.map(timestamp),
        count: number(*count),
        ..for_action(state, action, &description)
    }
}

/// Finds the actions of schedules whose next job would be stuck.
pub(super) fn unoffered<'a>(search: &'a Search<'_>) -> Vec<Problem<'a>> {
    search.unoffered().iter().map(|action| without_worker(search, action)).collect()
}

/// Finds the notifiers whose next message would be stuck.
pub(super) fn unoffered_notifiers<'a>(search: &'a Search<'_>) -> Vec<Problem<'a>> {
    let mut senders = Vec::from_iter(notifiers::actions(search.state, search.scope.view()));
    // Several notifiers can share an action, which can also have a schedule.
    senders.sort();
    senders.dedup();
    senders.retain(|it| !offers::is_offered(search.state, it) && !search.unoffered().contains(*it));
    senders.into_iter().map(|action| without_worker(search, action)).collect()
}

fn without_worker<'a>(search: &'a Search<'_>, action: &'a str) -> Problem<'a> {
    let state = search.state;
    let reason = move || unrunnable_reason(state, action).unwrap_or_default();
    let item = move || for_action(state, action, &format!("cannot run: {}", reason()));
    Problem::of_action(action, item)
        .with_warning(move || unoffered_warning(state, action))
        .with_detail(reason)
        .merged_if(move || search.stuck().contains_key(action))
}

/// Finds the notifiers with a long delay, which cannot report it themselves.
pub(super) fn delayed_messages<'a>(search: &'a Search<'_>) -> Vec<Problem<'a>> {
    let (state, since) = (search.state, Some(search.now.plus(MESSAGE_DELAY_LISTED_AFTER)));
    let all = notifiers::actions(state, search.scope.view()).filter_map(|action| {
        let statuses = [Status::Waiting].into();
        let filter = Filter { action: Some(action.clone()), statuses, since, ..Filter::default() };
        let job = state.scan(&filter, Order::OldestFirst, None, 1, SHAPES_SCANNED_MAX).jobs.pop()?;
        let minutes = job.scheduled_at.since(search.now).as_ms() / 60_000;
        let text = format!(
            "could not send a message, and waits {minutes} more minutes, as its server or `backoff` demands"
        );
        Some(Problem::of_action(action, move || AttentionItem {
            job_id: job.id.to_string(),
            ..for_action(state, action, &text)
        }))
    });
    all.collect()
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

fn unoffered_warning(state: &State, action: &str) -> String {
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
