//! The problems as the conditions of cluster alerts.

use std::collections::{BTreeMap, BTreeSet};

use stint_consensus::{ClusterStatus, Error, Replica};
use stint_core::{ActionName, BACKUP_ACTION};

use super::backup::scheduled;
use super::offers::Offers;
use super::problems::{About, Alert, KINDS, Kind, Reads, Scope, Search, blocking_runs, in_title};

/// The search for the conditions of cluster alerts.
#[derive(Debug, Default)]
pub struct AlertSearch {
    offers: Offers,
}

/// The title and the detail of each condition that is not about a schedule.
#[derive(Debug, Default)]
pub struct ClusterConditions {
    /// The conditions of replicas and backups.
    pub cluster: Vec<(String, String)>,
    /// The conditions of remote workers.
    pub workers: Vec<(String, String)>,
    /// The notices that are days ahead.
    pub early: Vec<(String, String)>,
}

impl AlertSearch {
    /// Returns the conditions that are not about a schedule.
    pub async fn of_cluster(&self, replica: &Replica, status: &ClusterStatus) -> ClusterConditions {
        let quotas = replica.quota_warnings(|_| true).await;
        let reads = Reads { backups: scheduled::problems(replica), quotas, ..Reads::default() };
        let now = replica.now();
        replica.scan_state(|state| {
            of_cluster(
                &Search::new(state, status, now, &self.offers, &reads, Scope::Cluster),
                KINDS,
            )
        })
    }

    /// Returns the detail of each condition of a schedule, by title. Those in `open` last for as long as a pause or
    /// maintenance holds their action, because that is no recovery.
    pub async fn of_schedules(
        &self,
        replica: &Replica,
        status: &ClusterStatus,
        open: &BTreeSet<String>,
    ) -> Result<BTreeMap<String, String>, Error> {
        let reads = Reads { blocking: blocking_runs(replica, None).await?, ..Reads::default() };
        let now = replica.now();
        Ok(replica.scan_state(|state| {
            let search = Search::new(state, status, now, &self.offers, &reads, Scope::Schedules);
            of_schedules(&search, KINDS, open)
        }))
    }
}

pub(super) fn of_cluster(search: &Search<'_>, kinds: &[Kind]) -> ClusterConditions {
    let mut all = ClusterConditions::default();
    for kind in kinds {
        let list = match kind.alert {
            Some(Alert::Cluster) => &mut all.cluster,
            Some(Alert::Worker) => &mut all.workers,
            Some(Alert::Early) => &mut all.early,
            Some(Alert::Waiting(_) | Alert::Running(_)) | None => continue,
        };
        let found = search.find(kind).into_iter();
        list.extend(found.filter_map(|mut it| Some((it.title.take()?, it.detail()))));
    }
    all
}

pub(super) fn of_schedules(
    search: &Search<'_>,
    kinds: &[Kind],
    open: &BTreeSet<String>,
) -> BTreeMap<String, String> {
    let (state, mut all) = (search.state, BTreeMap::new());
    for kind in kinds {
        let (phrase, is_waiting) = match kind.alert {
            Some(Alert::Waiting(phrase)) => (phrase, true),
            Some(Alert::Running(phrase)) => (phrase, false),
            Some(Alert::Cluster | Alert::Worker | Alert::Early) | None => continue,
        };
        let title = |action: &str| format!("scheduled action {} {phrase}", in_title(action));
        for problem in search.find(kind) {
            let About::Work(subject) = &problem.about else { continue };
            let Some(action) = subject.action() else { continue };
            // Backups that do not start have alerts of their own.
            if !is_waiting || action != BACKUP_ACTION && state.pause_of(action).is_none() {
                all.entry(title(action)).or_insert_with(|| problem.detail());
            }
        }
        if !open.is_empty() {
            let held = state.maintenances().flat_map(|it| &it.actions).map(ActionName::as_str);
            let paused = state.paused().map(|(action, _)| action).filter(|_| is_waiting);
            let kept = held.chain(paused).map(title).filter(|title| open.contains(title));
            all.extend(kept.map(|title| (title, String::new())));
        }
    }
    all
}
