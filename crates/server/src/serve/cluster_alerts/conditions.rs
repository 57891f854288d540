//! Derives alert conditions, such as an unreachable replica, from the leader's list of problems.
//!
//! A title identifies its condition in the state and in incident keys, so it must not contain values that
//! change over time.

use std::collections::{BTreeMap, BTreeSet};

use stint_consensus::{ClusterStatus, WarningKind};
use stint_core::limits::{CONDITION_DETAIL_BYTES_MAX, CONDITIONS_MAX, NAME_BYTES_MAX};
use stint_core::{State, Worker, WorkerStatus};
use stint_gateway::{Problem, ProblemKind};

use crate::limits::{ALERTS_SCHEDULES_MAX, ALERTS_WORKERS_MAX};

/// Returns the description of each current condition by title. `open` holds the titles that were already
/// reported.
pub(super) fn observe(
    status: &ClusterStatus,
    state: &State,
    problems: Vec<Problem>,
    open: &BTreeSet<String>,
) -> BTreeMap<String, String> {
    let [mut all, mut workers, mut least_urgent] = [const { Vec::new() }; 3];
    // The other problems of an unreachable replica are unknown, so its open conditions stay unchanged.
    for member in
        status.members.iter().filter(|it| it.is_reachable != Some(true) || it.condition.is_none())
    {
        let name = format!("replica {} ", member.id);
        let kept = open
            .iter()
            .filter(|title| title.starts_with(&name) && **title != unreachable(member.id));
        all.extend(kept.map(|title| (title.clone(), String::new())));
    }
    for Problem { kind, mut text } in problems {
        let is_running = |id| status.members.iter().any(|it| it.cut_from.contains(id));
        if matches!(&kind, ProblemKind::Unreachable(id) if !is_running(id)) {
            text += ". Start it, or remove it from the cluster";
        }
        let list = if matches!(kind, ProblemKind::DeadWorker(_)) {
            &mut workers
        } else if matches!(kind, ProblemKind::Quota(_) | ProblemKind::CalendarEnds(_)) {
            &mut least_urgent
        } else {
            &mut all
        };
        list.extend(title(state, &kind).map(|title| (title, text)));
    }
    let (mut individual, new): (Vec<_>, Vec<_>) =
        workers.into_iter().partition(|(title, _)| open.contains(title));
    individual.extend(new);
    let rest = individual.split_off(individual.len().min(ALERTS_WORKERS_MAX));
    all.extend(individual);
    if let Some((example, _)) = rest.first() {
        let detail =
            format!("{} more, for example: {example}. See `stint worker list`", rest.len());
        all.push(("many workers need attention".to_owned(), detail));
    }
    all.extend(least_urgent);
    // Half of the limit with the schedules, because conditions that are ending stay in the report for the grace period.
    let all = all.into_iter().take(CONDITIONS_MAX / 2 - ALERTS_SCHEDULES_MAX - 1);
    all.map(|(title, detail)| (title, truncate(detail, CONDITION_DETAIL_BYTES_MAX))).collect()
}

/// Returns the title of the condition that a problem raises, if any.
fn title(state: &State, kind: &ProblemKind) -> Option<String> {
    Some(match kind {
        ProblemKind::Unreachable(id) => unreachable(*id),
        ProblemKind::Clock(id) => format!("replica {id} has a wrong clock"),
        ProblemKind::OfReplica(id, kind) => format!("replica {id} {}", of_warning(*kind)?),
        ProblemKind::DiskForecast(id) => format!("replica {id} will soon have a full disk"),
        ProblemKind::Restored => "the cluster was restored from earlier data".to_owned(),
        ProblemKind::StandbyLag(id) => format!("standby {id} lags"),
        ProblemKind::PeerList => "cluster.peers differs from the members".to_owned(),
        ProblemKind::DeadWorker(id) => of_worker(state.worker(*id)?)?,
        ProblemKind::CalendarEnds(name) => {
            format!("calendar {} runs out", truncate(name.clone(), NAME_BYTES_MAX / 2))
        }
        ProblemKind::Backup(title) => (*title).to_owned(),
        ProblemKind::Quota(team) => {
            format!("team {} is near a quota", truncate(team.to_string(), NAME_BYTES_MAX / 2))
        }
        // `outage.rs` and `schedules.rs` raise those of these that stop work.
        ProblemKind::NoLeader
        | ProblemKind::SingleVoter
        | ProblemKind::Voters
        | ProblemKind::Lag
        | ProblemKind::Versions
        | ProblemKind::Standstill
        | ProblemKind::DrainingWorker(_)
        | ProblemKind::OfWorker(_)
        | ProblemKind::PausedQueue(_)
        | ProblemKind::Stuck(_)
        | ProblemKind::Unoffered(_)
        | ProblemKind::Declaration
        | ProblemKind::Secrets => return None,
    })
}

fn unreachable(id: stint_core::WorkerId) -> String {
    format!("replica {id} is unreachable")
}

const fn of_warning(kind: WarningKind) -> Option<&'static str> {
    Some(match kind {
        WarningKind::Disk => "has a disk problem",
        WarningKind::Memory => "is low on memory",
        WarningKind::Certificate => "has an expiring certificate",
        WarningKind::PeerList | WarningKind::Other => "has a warning",
        // An unauthenticated client can cause this.
        WarningKind::RefusedWorker => return None,
    })
}

/// Returns the title for a dead worker. That of a replica has none, because the replica has one.
fn of_worker(worker: &Worker) -> Option<String> {
    if worker.remote.is_none() || worker.is_revoked() || worker.status != WorkerStatus::Dead {
        return None;
    }
    let name = match worker.host() {
        Some(host) => format!("{} ({})", truncate(host.to_owned(), NAME_BYTES_MAX / 2), worker.id),
        None => worker.id.to_string(),
    };
    Some(format!("worker {name} is dead"))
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
        let id = stint_core::WorkerId::new(1).unwrap();
        for (kind, expected) in [
            (WarningKind::Disk, Some("replica 000000000001 has a disk problem")),
            (WarningKind::Memory, Some("replica 000000000001 is low on memory")),
            (WarningKind::Certificate, Some("replica 000000000001 has an expiring certificate")),
            (WarningKind::Other, Some("replica 000000000001 has a warning")),
            (WarningKind::RefusedWorker, None),
        ] {
            assert_eq!(
                title(&State::default(), &ProblemKind::OfReplica(id, kind)).as_deref(),
                expected
            );
        }
    }
}
