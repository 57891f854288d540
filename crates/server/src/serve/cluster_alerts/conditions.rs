//! Derives alert conditions, such as an unreachable replica, from the leader's cluster status.
//!
//! A title identifies its condition in the state and in incident keys, so it must not contain values that
//! change over time.

use std::collections::{BTreeMap, BTreeSet};

use stint_consensus::{ClusterStatus, MemberStatus, Warning, WarningKind};
use stint_core::limits::{CONDITION_DETAIL_BYTES_MAX, CONDITIONS_MAX, NAME_BYTES_MAX};
use stint_core::{State, TeamName, Worker, WorkerStatus};
use stint_gateway::BackupProblem;

use crate::limits::{ALERTS_SCHEDULES_MAX, ALERTS_WORKERS_MAX};

/// A title and a description.
type Condition = (String, String);

/// Returns the description of each current condition by title. `open` holds the titles that were already
/// reported.
pub(super) fn observe(
    status: &ClusterStatus,
    state: &State,
    quota_warnings: Vec<(TeamName, String)>,
    open: &BTreeSet<String>,
    backups: Vec<BackupProblem>,
) -> BTreeMap<String, String> {
    let mut all: Vec<_> = status.members.iter().flat_map(|one| of_replica(one, open)).collect();
    all.extend(backups.into_iter().map(|problem| (problem.title.to_owned(), problem.detail)));
    let remote = state.workers().filter(|worker| worker.remote.is_some() && !worker.is_revoked());
    let (mut individual, new): (Vec<_>, Vec<_>) =
        remote.filter_map(|worker| of_worker(worker)).partition(|(title, _)| open.contains(title));
    individual.extend(new);
    let rest = individual.split_off(individual.len().min(ALERTS_WORKERS_MAX));
    all.extend(individual);
    if let Some((example, _)) = rest.first() {
        let detail =
            format!("{} more, for example: {example}. See `stint worker list`", rest.len());
        all.push(("many workers need attention".to_owned(), detail));
    }
    for (team, detail) in quota_warnings {
        let team = truncate(team.to_string(), NAME_BYTES_MAX / 2);
        all.push((format!("team {team} is near a quota"), detail));
    }
    // Half of the limit with the schedules, because conditions that are ending stay in the report for the grace period.
    let all = all.into_iter().take(CONDITIONS_MAX / 2 - ALERTS_SCHEDULES_MAX - 1);
    all.map(|(title, detail)| (title, truncate(detail, CONDITION_DETAIL_BYTES_MAX))).collect()
}

fn of_replica(member: &MemberStatus, open: &BTreeSet<String>) -> Vec<Condition> {
    let name = format!("replica {}", member.id);
    let unreachable = format!("{name} is unreachable");
    let mut all = Vec::new();
    let is_down = member.is_reachable == Some(false);
    if let Some(own) = member.condition.as_ref().filter(|_| !is_down) {
        all.extend(own.warnings.iter().filter_map(|warning| of_warning(&name, warning)));
        all.extend(member.clock_ahead_ms.map(|ms| {
            (format!("{name} has a wrong clock"), format!("it is off by {ms} ms; check its NTP"))
        }));
    } else {
        // The replica's disk and certificate status is unknown, so keep its open conditions unchanged.
        let kept = open.iter().filter(|title| title.starts_with(&name) && **title != unreachable);
        all.extend(kept.map(|title| (title.clone(), String::new())));
    }
    if is_down {
        let address = &member.member.peer_address;
        let detail = member.outdated_keys.clone().unwrap_or_else(|| {
            let cause = member
                .connect_error
                .as_ref()
                .map(|it| format!(". Cause: {it}"))
                .unwrap_or_default();
            format!(
                "the leader cannot reach {address}; start it, or remove it from the cluster{cause}"
            )
        });
        all.push((unreachable, detail));
    }
    all
}

/// Returns the alert condition for a warning of the replica `name`.
fn of_warning(name: &str, warning: &Warning) -> Option<Condition> {
    let what = match warning.kind {
        WarningKind::Disk => "has a disk problem",
        WarningKind::Memory => "is low on memory",
        WarningKind::Certificate => "has an expiring certificate",
        WarningKind::Other => "has a warning",
        // An unauthenticated client can cause this.
        WarningKind::RefusedWorker => return None,
    };
    Some((format!("{name} {what}"), warning.text.clone()))
}

/// Returns a remote worker's alert condition, if any. A clean shutdown does not raise one.
fn of_worker(worker: &Worker) -> Option<Condition> {
    if worker.status != WorkerStatus::Dead {
        return None;
    }
    let detail = format!(
        "its lease has expired; start it, or run `stint worker revoke {}`",
        worker.argument()
    );
    let name = match worker.host() {
        Some(host) => format!("{} ({})", truncate(host.to_owned(), NAME_BYTES_MAX / 2), worker.id),
        None => worker.id.to_string(),
    };
    Some((format!("worker {name} is dead"), detail))
}

pub(super) fn truncate(mut text: String, bytes_max: usize) -> String {
    text.truncate(text.floor_char_boundary(bytes_max));
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_kind_of_a_warning_selects_its_alert() {
        let text = "invalid configuration: /mnt/disk/expired-certificates.toml: unknown key memory";
        for (kind, expected) in [
            (WarningKind::Disk, Some("replica 1 has a disk problem")),
            (WarningKind::Memory, Some("replica 1 is low on memory")),
            (WarningKind::Certificate, Some("replica 1 has an expiring certificate")),
            (WarningKind::Other, Some("replica 1 has a warning")),
            (WarningKind::RefusedWorker, None),
        ] {
            let condition = of_warning("replica 1", &kind.with(text.to_owned()));
            assert_eq!(condition, expected.map(|title| (title.to_owned(), text.to_owned())));
        }
    }
}
