//! Worker gauges. Remote workers are not scraped, and there can be thousands, so each replica reports totals
//! for all workers and details only for its own.

use std::collections::BTreeMap;

use stint_core::{CapacityMap, State, Timestamp, Worker, WorkerId, WorkerStatus};

use super::page::Page;
use super::process::number;
use super::scrape::seconds_between;
use crate::limits::METRICS_CAPACITIES_MAX;

/// Adds the totals over all workers.
pub(super) fn all(page: &mut Page, state: &State) {
    let with_status = |status| state.workers().filter(move |worker| worker.status == status);
    let statuses = [WorkerStatus::Running, WorkerStatus::Dead, WorkerStatus::Shutdown];
    let counts =
        statuses.map(|status| (status.name().to_owned(), number(with_status(status).count())));
    let live = || with_status(WorkerStatus::Running);
    let draining = live().filter(|worker| worker.draining.is_some());
    let profiles = live().filter_map(|worker| worker.profile.as_ref());
    let warning = profiles.filter(|profile| !profile.warnings.is_empty());
    page.by("stint_workers", "status", counts);
    page.one("stint_workers_draining", number(draining.count()));
    page.one("stint_workers_warning", number(warning.count()));
    page.one(
        "stint_jobs_running",
        number(state.workers().map(|worker| worker.runs.len()).sum::<usize>()),
    );
    page.by("stint_capacity", "name", sums(live().map(|worker| worker.capacity())));
    page.by("stint_capacity_in_use", "name", sums(live().map(|worker| &worker.capacity_in_use)));
}

/// Adds the gauges of this replica's worker, if it is running.
pub(super) fn local_worker(page: &mut Page, state: &State, own_id: WorkerId, now: Timestamp) {
    let own = state.worker(own_id).filter(|worker| worker.status == WorkerStatus::Running);
    let own: Option<&Worker> = own.map(AsRef::as_ref);
    let lease = own.map(|own| seconds_between(now, own.heartbeat_expiration));
    page.one("stint_worker_runs", own.map(|own| number(own.runs.len())));
    page.one("stint_worker_lease_seconds", lease);
    page.by("stint_worker_capacity", "name", sums(own.map(Worker::capacity)));
    page.by("stint_worker_capacity_in_use", "name", sums(own.map(|own| &own.capacity_in_use)));
}

fn sums<'a>(maps: impl IntoIterator<Item = &'a CapacityMap>) -> Vec<(String, f64)> {
    let mut sums = BTreeMap::<&str, f64>::new();
    for (name, amount) in maps.into_iter().flat_map(CapacityMap::iter) {
        *sums.entry(name).or_default() += number(amount);
    }
    let first = sums.into_iter().take(METRICS_CAPACITIES_MAX);
    first.map(|(name, sum)| (name.to_owned(), sum)).collect()
}
