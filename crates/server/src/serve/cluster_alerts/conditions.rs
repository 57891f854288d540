//! Selects the alert conditions that the leader reports, such as an unreachable replica.

use std::collections::{BTreeMap, BTreeSet};

use stint_consensus::ClusterStatus;
use stint_core::limits::{CONDITION_DETAIL_BYTES_MAX, CONDITIONS_MAX};
use stint_gateway::ClusterConditions;

use crate::limits::{ALERTS_SCHEDULES_MAX, ALERTS_WORKERS_MAX};

/// Returns the description of each current condition by title. `open` holds the titles that were already
/// reported.
pub(super) fn observe(
    status: &ClusterStatus,
    found: ClusterConditions,
    open: &BTreeSet<String>,
) -> BTreeMap<String, String> {
    let mut all = Vec::new();
    // The other problems of an unreachable replica are unknown, so its open conditions stay unchanged.
    for member in
        status.members.iter().filter(|it| it.is_reachable != Some(true) || it.condition.is_none())
    {
        let name = format!("replica {} ", member.id);
        let kept = open
            .iter()
            .filter(|title| title.starts_with(&name) && **title != format!("{name}is unreachable"));
        all.extend(kept.map(|title| (title.clone(), String::new())));
    }
    all.extend(found.cluster);
    let (mut individual, new): (Vec<_>, Vec<_>) =
        found.workers.into_iter().partition(|(title, _)| open.contains(title));
    individual.extend(new);
    let rest = individual.split_off(individual.len().min(ALERTS_WORKERS_MAX));
    all.extend(individual);
    if let Some((example, _)) = rest.first() {
        let detail =
            format!("{} more, for example: {example}. See `stint worker list`", rest.len());
        all.push(("many workers need attention".to_owned(), detail));
    }
    all.extend(found.early);
    // Half of the limit with the schedules, because conditions that are ending stay in the report for the grace period.
    let all = all.into_iter().take(CONDITIONS_MAX / 2 - ALERTS_SCHEDULES_MAX - 1);
    all.map(|(title, detail)| (title, truncate(detail, CONDITION_DETAIL_BYTES_MAX))).collect()
}

pub(super) fn truncate(mut text: String, bytes_max: usize) -> String {
    text.truncate(text.floor_char_boundary(bytes_max));
    text
}
