//! The warnings and the `current_issues` of the cluster status, which v0 monitors count.

use std::mem::discriminant;

use stint_consensus::WarningKind;
use stint_core::WorkerId;
use stint_proto::v0::{Issue, WarningDetail};

use super::{Problem, ProblemKind};
use crate::limits::{WARNINGS_PER_KIND_MAX, WORKERS_WARNED_MAX};

/// Returns the cluster's warnings, most severe first, followed by each replica's own.
pub(crate) fn collect(problems: &[Problem]) -> Vec<Issue> {
    // A missing leader is always the first problem.
    let has_no_leader = problems.first().is_some_and(|it| matches!(it.kind, ProblemKind::NoLeader));
    let of_replicas = problems.iter().filter(|it| is_of_replica(it)).map(Problem::described);
    let all = of_cluster(problems).into_iter().map(|warning| warning.text).chain(of_replicas);
    let issue =
        |(position, description)| Issue { critical: has_no_leader && position == 0, description };
    all.enumerate().map(issue).collect()
}

/// Returns the warnings of one replica about itself.
pub(crate) fn of_replica(problems: &[Problem], replica: WorkerId) -> Vec<WarningDetail> {
    let own = |problem: &Problem| {
        let ProblemKind::OfReplica(id, kind) = problem.kind else { return None };
        let kind = match kind {
            WarningKind::Disk => "disk",
            WarningKind::Memory => "memory",
            WarningKind::Certificate => "certificate",
            WarningKind::RefusedWorker => "refused_worker",
            WarningKind::PeerList | WarningKind::Other => "replica",
        };
        (id == replica).then(|| detail(kind, problem.text.clone()))
    };
    problems.iter().filter_map(own).collect()
}

/// Returns the first few warnings of each kind about the cluster, and a count of the rest.
pub(crate) fn of_cluster(problems: &[Problem]) -> Vec<WarningDetail> {
    let mut all = Vec::new();
    let groups = problems.chunk_by(|a, b| discriminant(&a.kind) == discriminant(&b.kind));
    for group in groups {
        let (kind, workers) = match group.first().map(|problem| &problem.kind) {
            Some(ProblemKind::OfReplica(..) | ProblemKind::DiskForecast(_)) => continue,
            Some(
                ProblemKind::PausedQueue(_) | ProblemKind::Stuck(_) | ProblemKind::Unoffered(_),
            ) => ("action", None),
            Some(ProblemKind::DeadWorker(_)) => ("cluster", Some("are dead")),
            Some(ProblemKind::DrainingWorker(_)) => ("cluster", Some("are draining")),
            Some(ProblemKind::OfWorker(_)) => ("cluster", Some("have warnings")),
            _ => ("cluster", None),
        };
        if let Some(summary) = workers.filter(|_| group.len() > WORKERS_WARNED_MAX) {
            all.push(detail(
                kind,
                format!("{} workers {summary}: see `stint worker list`", group.len()),
            ));
            continue;
        }
        let first = group.iter().take(WARNINGS_PER_KIND_MAX);
        all.extend(first.map(|problem| detail(kind, problem.described())));
        if let others @ 1.. = group.len().saturating_sub(WARNINGS_PER_KIND_MAX) {
            let count = if kind == "action" { others.try_into().unwrap_or(u64::MAX) } else { 1 };
            all.push(WarningDetail {
                count,
                ..detail(kind, format!("and {others} more like this"))
            });
        }
    }
    all
}

const fn is_of_replica(problem: &Problem) -> bool {
    matches!(problem.kind, ProblemKind::OfReplica(..))
}

fn detail(kind: &str, text: String) -> WarningDetail {
    WarningDetail { kind: kind.to_owned(), text, count: 1 }
}
