//! Converts workers, worker lists and invitations to messages.

use stint_core::Worker;
use stint_proto::v0;

use super::{amounts, timestamp};
use crate::api::offers::DeclaredActions;
use crate::limits::WORKER_ACTIONS_LISTED_MAX;

pub(crate) fn worker(worker: &Worker) -> v0::Worker {
    let profile = worker.profile.as_deref();
    v0::Worker {
        id: worker.id.to_string(),
        status: worker.status.name().to_owned(),
        capacity_map: Some(amounts(worker.capacity())),
        capacity_version: crate::api::versions::of(worker.capacity()),
        heartbeat_expiration: Some(timestamp(worker.heartbeat_expiration)),
        capacity_in_use: Some(amounts(&worker.capacity_in_use)),
        running: u32::try_from(worker.runs.len()).unwrap_or(u32::MAX),
        actions: worker.actions.keys().map(String::from).collect(),
        epoch: worker.epoch.0,
        draining: worker.draining.is_some(),
        drain_stops_at: worker.draining.and_then(|drain| drain.stops_at).map(timestamp),
        labels: worker.labels(),
        kind: if worker.remote.is_some() { "machine" } else { "replica" }.to_owned(),
        version: profile.map_or_default(|profile| profile.version.clone()),
        warnings: profile.map_or_default(|profile| profile.warnings.clone()),
        fencing: profile.map_or_default(|profile| profile.fencing.to_string()),
        revoked: worker.is_revoked(),
        joined_at: worker.remote.as_ref().map(|machine| timestamp(machine.joined_at)),
        declared_actions: Vec::new(),
        has_more_declared_actions: false,
        workspace_runs: Vec::new(),
        blocks_workspace_runs: false,
    }
}

/// Returns a worker as a list shows it, with the declared actions that it runs.
pub(crate) fn listed_worker(listed: &Worker, declared: &DeclaredActions) -> v0::Worker {
    let mut names = declared.run_by(listed);
    let mut declared_actions: Vec<_> =
        names.by_ref().take(WORKER_ACTIONS_LISTED_MAX).map(String::from).collect();
    declared_actions.sort();
    let has_more_declared_actions = names.next().is_some();
    v0::Worker { declared_actions, has_more_declared_actions, ..worker(listed) }
}
