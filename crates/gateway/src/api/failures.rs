//! Summarizes the unresolved work by cause. The cost depends on the number of groups, and not of jobs.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use stint_core::{ActionName, CauseId, FailureGroup, State};
use stint_proto::v0;

use super::{Api, ApiError, Caller, tags};
use crate::limits::{FAILURE_ACTIONS_NAMED_MAX, FAILURE_GROUPS_LISTED_MAX};
use crate::parse::{optional_filter, or_empty, timestamp};

impl Api {
    pub(crate) async fn list_failures(
        &self,
        caller: &Caller,
        request: &v0::ListFailuresRequest,
    ) -> Result<v0::ListFailuresResponse, ApiError> {
        let selector = tags::selector(&request.tag, &request.set, &request.uses);
        self.list(caller, |state| {
            summary(state, FAILURE_GROUPS_LISTED_MAX, |action| {
                optional_filter(&request.action).is_none_or(|wanted| wanted == action)
                    && caller.view().has_action(state, action)
                    && tags::selects(state, &selector, action)
            })
        })
        .await
    }
}

/// Returns the largest groups of the wanted actions. Nothing in the result comes from another action, which may be another team's.
pub(super) fn summary(
    state: &State,
    groups_max: usize,
    is_wanted: impl Fn(&str) -> bool,
) -> v0::ListFailuresResponse {
    let mut by_cause: BTreeMap<CauseId, Vec<&FailureGroup>> = BTreeMap::new();
    for action in state.unresolved_counts().keys().filter(|action| is_wanted(action)) {
        for group in state.failure_groups(action) {
            by_cause.entry(group.key.cause).or_default().push(group);
        }
    }
    let mut causes: Vec<_> = by_cause.into_values().collect();
    causes.sort_by_cached_key(|groups| Reverse(job_count(groups)));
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
        job_id: or_empty(latest.jobs.last().map(|failed| failed.job)),
    })
}

fn job_count(groups: &[&FailureGroup]) -> u64 {
    number(groups.iter().map(|group| group.jobs.len()).sum())
}

fn number(count: usize) -> u64 {
    u64::try_from(count).unwrap_or(u64::MAX)
}
