//! Summarizes the unresolved work by cause. Without variants, the cost depends on the number of groups, and not of jobs.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use stint_core::{ActionName, CauseId, FailureGroup, JobId, State};
use stint_proto::v0;

use super::{Api, ApiError, Caller, tags};
use crate::limits::{FAILURE_ACTIONS_NAMED_MAX, FAILURE_GROUPS_LISTED_MAX, VARIANT_JOBS_MAX};
use crate::parse::{optional_filter, or_empty, quoted, timestamp};

mod variants;

impl Api {
    pub(crate) async fn list_failures(
        &self,
        caller: &Caller,
        request: &v0::ListFailuresRequest,
    ) -> Result<v0::ListFailuresResponse, ApiError> {
        let selector = tags::selector(&request.tag, &request.set, &request.uses);
        let invalid = || ApiError::field("cause", "the id of a cause", quoted(&request.cause));
        let cause =
            optional_filter(&request.cause).map(|id| CauseId::parse(id).ok_or_else(invalid));
        let cause = cause.transpose()?;
        let read = |state: &State| {
            let is_wanted = |action: &str| {
                optional_filter(&request.action).is_none_or(|wanted| wanted == action)
                    && caller.view().has_action(state, action)
                    && tags::selects(state, &selector, action)
            };
            let mut causes = by_cause(state, &is_wanted);
            causes
                .retain(|groups| cause.is_none_or(|id| groups.iter().all(|it| it.key.cause == id)));
            let jobs = if request.variants { latest_jobs(&causes) } else { Vec::new() };
            (describe(state, &causes, FAILURE_GROUPS_LISTED_MAX, &is_wanted), jobs)
        };
        let (mut found, jobs) = self.list(caller, read).await?;
        for (group, jobs) in found.groups.iter_mut().zip(jobs) {
            let _slot = self.acquire_page_slot(caller).await?;
            let mut lines = Vec::new();
            for id in jobs {
                let job = self.stored(Some(id)).await?;
                lines.extend(
                    job.and_then(|it| Some(it.extra().last_error.as_ref()?.text.to_string())),
                );
            }
            group.variants = variants::count(&lines);
        }
        Ok(found)
    }
}

/// Returns the jobs to read for each listed cause. The small causes leave the rest of their share to the large ones.
fn latest_jobs(causes: &[Vec<&FailureGroup>]) -> Vec<Vec<JobId>> {
    let (mut all, mut left) = (Vec::new(), VARIANT_JOBS_MAX);
    for (larger, groups) in causes.iter().take(FAILURE_GROUPS_LISTED_MAX).enumerate().rev() {
        let share = left / (larger + 1);
        let jobs = groups.iter().flat_map(|group| group.jobs.iter().rev()).take(share);
        let jobs: Vec<_> = jobs.map(|failed| failed.job).collect();
        left -= jobs.len();
        all.push(jobs);
    }
    all.reverse();
    all
}

/// Returns the largest groups of the wanted actions. Nothing in the result comes from another action, which may be another team's.
pub(super) fn summary(
    state: &State,
    groups_max: usize,
    is_wanted: impl Fn(&str) -> bool,
) -> v0::ListFailuresResponse {
    describe(state, &by_cause(state, &is_wanted), groups_max, &is_wanted)
}

/// Returns the groups of each cause, largest cause first.
fn by_cause<'a>(state: &'a State, is_wanted: &impl Fn(&str) -> bool) -> Vec<Vec<&'a FailureGroup>> {
    let mut by_cause: BTreeMap<CauseId, Vec<&FailureGroup>> = BTreeMap::new();
    for action in state.unresolved_counts().keys().filter(|action| is_wanted(action)) {
        for group in state.failure_groups(action) {
            by_cause.entry(group.key.cause).or_default().push(group);
        }
    }
    let mut causes: Vec<_> = by_cause.into_values().collect();
    causes.sort_by_cached_key(|groups| Reverse(job_count(groups)));
    causes
}

fn describe(
    state: &State,
    causes: &[Vec<&FailureGroup>],
    groups_max: usize,
    is_wanted: &impl Fn(&str) -> bool,
) -> v0::ListFailuresResponse {
    v0::ListFailuresResponse {
        groups: causes.iter().take(groups_max).filter_map(|groups| merge(groups)).collect(),
        total: causes.iter().map(|groups| job_count(groups)).sum(),
        causes: number(causes.len()),
        removed: state
            .removed_work()
            .filter(|(action, _)| is_wanted(action))
            .map(|(_, jobs)| jobs)
            .sum(),
    }
}

/// Merges the groups of one cause.
fn merge(groups: &[&FailureGroup]) -> Option<v0::FailureGroup> {
    let latest = groups.iter().max_by_key(|group| group.latest)?;
    let mut by_action: BTreeMap<&ActionName, u64> = BTreeMap::new();
    for group in groups {
        *by_action.entry(&group.key.action).or_default() += number(group.jobs.len());
    }
    let mut actions = Vec::from_iter(by_action);
    actions.sort_by_key(|(_, jobs)| Reverse(*jobs));
    let named = actions.iter().take(FAILURE_ACTIONS_NAMED_MAX);
    let prefix = if latest.key.cause == CauseId::OTHER { "other errors, such as: " } else { "" };
    Some(v0::FailureGroup {
        cause: latest.key.cause.to_string(),
        error_line: format!("{prefix}{}", latest.error.text),
        count: job_count(groups),
        actions: named.map(|(action, jobs)| (action.to_string(), *jobs)).collect(),
        action_count: number(actions.len()),
        since: groups.iter().map(|group| group.since).min().map(timestamp),
        latest: Some(timestamp(latest.latest)),
        variants: Vec::new(),
        job_id: or_empty(latest.jobs.last().map(|failed| failed.job)),
    })
}

fn job_count(groups: &[&FailureGroup]) -> u64 {
    number(groups.iter().map(|group| group.jobs.len()).sum())
}

fn number(count: usize) -> u64 {
    u64::try_from(count).unwrap_or(u64::MAX)
}
