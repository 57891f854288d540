//! The room that stays idle: reserved for a large job, or held by a job that waits for a queued one.

use stint_core::{Job, Span, State, WaitReason};
use stint_proto::v0::AttentionItem;

use super::items::for_job;
use super::{Problem, Search};
use crate::limits::{AWAITED_LATE_AFTER, AWAITED_LISTED_AFTER};
use crate::parse::timestamp;

/// Finds the reservations that keep capacity or the slot of a limit idle.
pub(super) fn reservations<'a>(search: &'a Search<'_>) -> Vec<Problem<'a>> {
    let state = search.state;
    let all = state.reservations().filter_map(|reservation| {
        let job = state.job(reservation.job).filter(|it| search.has_action(&it.spec.action))?;
        let worker = state.worker(reservation.worker)?;
        let capacity = reservation.idle_capacity(worker);
        let amounts = capacity
            .iter()
            .map(|(name, amount)| format!("{amount} {name} on worker {}", worker.name()));
        let slots =
            state.idle_limits(reservation).map(|name| format!("a slot of the limit \"{name}\""));
        let idle = amounts.chain(slots).reduce(|all, one| format!("{all} and {one}"))?;
        let message = format!("has a job that waits for more room, and keeps {idle} idle");
        Some(Problem::of_action(&job.spec.action, move || AttentionItem {
            since: Some(timestamp(reservation.since)),
            ..for_job(state, job, &message)
        }))
    });
    all.collect()
}

pub(super) fn runs<'a>(search: &'a Search<'_>) -> Vec<Problem<'a>> {
    runs_that_wait(search, |age| (AWAITED_LISTED_AFTER..AWAITED_LATE_AFTER).contains(&age))
}

pub(super) fn late_runs<'a>(search: &'a Search<'_>) -> Vec<Problem<'a>> {
    runs_that_wait(search, |age| age >= AWAITED_LATE_AFTER)
}

/// Finds the running jobs that wait for a job which has been due for some time.
fn runs_that_wait<'a>(search: &'a Search<'_>, is_listed: fn(Span) -> bool) -> Vec<Problem<'a>> {
    let state = search.state;
    let all = state.waiting_runs().filter(|(run, awaited)| {
        search.has_action(&run.spec.action) && is_listed(state.now().since(awaited.due_since()))
    });
    all.map(|(run, awaited)| {
        Problem::of_action(&run.spec.action, move || item(state, run, awaited))
    })
    .collect()
}

fn item(state: &State, run: &Job, awaited: &Job) -> AttentionItem {
    let reason = state.why_waiting(awaited).filter(|it| *it != WaitReason::Soon);
    let reason = reason.map_or_else(|| "no worker has claimed it".to_owned(), |it| it.to_string());
    let message = format!(
        "has a running job, {}, that waits for a job of \"{}\", which cannot start: {reason}",
        run.id, awaited.spec.action
    );
    AttentionItem {
        since: Some(timestamp(awaited.due_since())),
        job_id: awaited.id.to_string(),
        ..for_job(state, run, &message)
    }
}
