//! The problems of runs that block their schedule. They need no declared alarm.

use std::collections::BTreeSet;
use std::sync::Arc;

use stint_consensus::{Error, Replica};
use stint_core::{ActionName, Job, Span, Stats, Status, Subject};
use stint_proto::v0::AttentionItem;
use stint_text::in_two_units;

use super::items::{for_job, for_subject};
use super::{Problem, Search};
use crate::limits::{BLOCKING_AGE_DEFAULT, BLOCKING_AGE_MIN, BLOCKING_FACTOR, BLOCKING_RUNS_MAX};
use crate::parse::timestamp;

/// A run that has blocked its schedule far longer than that schedule's runs take.
pub(in crate::api) struct BlockingRun {
    job: Arc<Job>,
    schedule: Subject,
    /// The facts, as a phrase that follows the name of the schedule.
    description: String,
}

/// Finds the jobs that block a schedule, and only wait for their background processes.
pub(super) fn lingering<'a>(search: &'a Search<'_>) -> Vec<Problem<'a>> {
    let message = "has a job that only waits for background processes, and blocks a schedule: \
                   cancel it, and replace wait_for_background with leave_background";
    let all = lingering_jobs(search).into_iter().map(|job| {
        Problem::of_action(&job.spec.action, move || AttentionItem {
            since: job.extra().progress.as_ref().map(|reported| timestamp(reported.at)),
            ..for_job(search.state, job, message)
        })
    });
    all.collect()
}

fn lingering_jobs<'a>(search: &'a Search<'_>) -> Vec<&'a Arc<Job>> {
    let state = search.state;
    let workers = search.scope.view().workers(state).into_iter();
    let jobs = workers.filter_map(|it| state.worker(it.id)).flat_map(|it| state.lingering_on(it));
    jobs.filter(|job| search.has_action(&job.spec.action)).collect()
}

pub(super) fn hung<'a>(search: &'a Search<'_>) -> Vec<Problem<'a>> {
    let runs = &search.reads.blocking;
    let lingering = if runs.is_empty() { Vec::new() } else { lingering_jobs(search) };
    let all = runs.iter().map(|BlockingRun { job, schedule, description }| {
        let item = move || AttentionItem {
            since: job.running_since().map(timestamp),
            count: 1,
            job_id: job.id.to_string(),
            ..for_subject(search.state, schedule, description)
        };
        let is_lingering = lingering.iter().any(|it| it.id == job.id);
        Problem::of_action(&job.spec.action, item)
            .with_detail(move || {
                format!("{schedule} {description}; see `stint job logs {}`", job.id)
            })
            .merged_if(move || is_lingering)
    });
    all.collect()
}

/// Returns the blocking runs of these actions, or of all.
pub(in crate::api) async fn blocking_runs(
    replica: &Replica,
    actions: Option<&BTreeSet<ActionName>>,
) -> Result<Vec<BlockingRun>, Error> {
    let (jobs, schedules): (Vec<_>, Vec<_>) = replica.scan_state(|state| {
        let mut jobs = state.blocking_runs(actions, BLOCKING_AGE_MIN);
        jobs.sort_by_key(|job| job.running_since());
        let oldest = jobs.into_iter().take(BLOCKING_RUNS_MAX);
        oldest.map(|job| (Arc::clone(job), state.subject_of(job))).unzip()
    });
    if jobs.is_empty() {
        return Ok(Vec::new());
    }
    let history = replica.last_runs(schedules.clone()).await?;
    let all = jobs.into_iter().zip(schedules).zip(history);
    let overdue = all.filter_map(|((job, schedule), stats)| {
        let longest = longest_success(&stats);
        let age = replica.now().since(job.running_since()?);
        let allowed = allowed_age(longest);
        if age < allowed
            || replica.with_state(|it| it.silenced_until(&job.spec.action, allowed)).is_some()
        {
            return None;
        }
        let usual = longest.map_or_else(
            || "it has no recent success".to_owned(),
            |it| {
                format!(
                    "its last successes took at most {}",
                    Span::from_ms(it.as_ms().max(1).next_multiple_of(1_000))
                )
            },
        );
        let description =
            format!("is blocked by a job that has run for {}; {usual}", in_two_units(age.into()));
        Some(BlockingRun { job, schedule, description })
    });
    Ok(overdue.collect())
}

fn longest_success(stats: &Stats) -> Option<Span> {
    stats.runs.iter().filter(|run| run.status == Status::Done).filter_map(|run| run.duration).max()
}

fn allowed_age(longest_success: Option<Span>) -> Span {
    longest_success.map_or(BLOCKING_AGE_DEFAULT, |longest| {
        Span::from_ms(longest.as_ms().saturating_mul(BLOCKING_FACTOR)).max(BLOCKING_AGE_MIN)
    })
}
