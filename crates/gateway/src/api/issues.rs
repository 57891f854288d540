//! The problems as the warnings and the `current_issues` of the cluster status, which v0 monitors count.

use stint_consensus::WarningKind;
use stint_proto::v0::{Issue, WarningDetail};

use super::health;
use super::problems::{About, Kind, Problem, Search, Warn};
use crate::limits::{WARNINGS_PER_KIND_MAX, WORKERS_WARNED_MAX};

/// The warnings of the cluster status.
pub(crate) struct Warnings {
    /// The warnings of the responding replica about itself.
    pub(crate) own: Vec<WarningDetail>,
    /// The first few warnings of each kind about the cluster, and a count of the rest.
    pub(crate) of_cluster: Vec<WarningDetail>,
    /// The cluster's warnings, followed by each replica's own.
    pub(crate) issues: Vec<Issue>,
}

pub(super) fn warnings(search: &Search<'_>, kinds: &[Kind]) -> Warnings {
    let (mut of_cluster, mut of_replicas) = (Vec::new(), Vec::new());
    for (kind, warn) in kinds.iter().filter_map(|kind| Some((kind, kind.warn?))) {
        let found = search.find(kind);
        match warn {
            Warn::Replica => of_replicas.extend(found),
            Warn::Workers(phrase) if found.len() > WORKERS_WARNED_MAX => {
                let text = format!("{} workers {phrase}: see `stint worker list`", found.len());
                of_cluster.push(detail("cluster", text));
            }
            Warn::Cluster | Warn::Workers(_) => of_cluster.extend(first_few("cluster", &found)),
            Warn::Action => of_cluster.extend(first_few("action", &found)),
        }
    }
    // A missing leader is always the first problem.
    let has_no_leader = health::no_leader(search.status).is_some();
    let texts = of_cluster.iter().map(|warning| warning.text.clone());
    let issue =
        |(position, description)| Issue { critical: has_no_leader && position == 0, description };
    let issues = texts.chain(of_replicas.iter().map(Problem::warning)).enumerate().map(issue);
    let own = of_replicas.iter().filter_map(|problem| {
        let About::Replica(id, kind) = problem.about else { return None };
        (id == search.status.id).then(|| detail(name(kind), problem.detail()))
    });
    Warnings { own: own.collect(), issues: issues.collect(), of_cluster }
}

fn first_few(kind: &str, found: &[Problem<'_>]) -> Vec<WarningDetail> {
    let first = found.iter().take(WARNINGS_PER_KIND_MAX);
    let mut all: Vec<_> = first.map(|problem| detail(kind, problem.warning())).collect();
    if let others @ 1.. = found.len().saturating_sub(WARNINGS_PER_KIND_MAX) {
        let count = if kind == "action" { others.try_into().unwrap_or(u64::MAX) } else { 1 };
        all.push(WarningDetail { count, ..detail(kind, format!("and {others} more like this")) });
    }
    all
}

const fn name(kind: WarningKind) -> &'static str {
    match kind {
        WarningKind::Disk => "disk",
        WarningKind::Memory => "memory",
        WarningKind::Certificate => "certificate",
        WarningKind::RefusedWorker => "refused_worker",
        WarningKind::PeerList | WarningKind::RivalCluster | WarningKind::Other => "replica",
    }
}

fn detail(kind: &str, text: String) -> WarningDetail {
    WarningDetail { kind: kind.to_owned(), text, count: 1 }
}
