//! The problems of workers, both local and remote.
//!
//! A worker that shut down cleanly is no problem: build runners come and go, and a replica need not run a worker.

use std::sync::Arc;

use stint_consensus::ClusterStatus;
use stint_core::limits::RESTORE_COUNTER_GAP;
use stint_core::{State, Timestamp, Worker, WorkerId, WorkerStatus};
use stint_text::counted;

use super::items::{for_worker, in_title};
use super::{About, Problem, Search};
use crate::limits::SATURATED_LISTED_AFTER;

/// Finds the workers that have lost their lease, or have runs whose end is unknown.
pub(super) fn dead<'a>(search: &'a Search<'_>) -> Vec<Problem<'a>> {
    let (state, status, view) = (search.state, search.status, search.scope.view());
    let since = |it: &Worker| (it.status == WorkerStatus::Dead).then_some(it.heartbeat_expiration);
    if !view.is_all() {
        // The advice is for administrators.
        let missed = view.workers(state).into_iter().filter(|it| is_missed(status, it));
        let item = |it: Arc<Worker>| move || for_worker(&it, "is dead", since(&it));
        return missed.map(|it| Problem::new(About::Cluster, item(it))).collect();
    }
    let all = state.workers().filter_map(|worker| {
        let missed = || is_missed(status, worker).then(|| dead_advice(status, worker));
        let message = disconnected(state, worker).or_else(missed)?;
        Some(problem(worker, message, since(worker)).titled(dead_title(worker)))
    });
    all.collect()
}

/// Returns whether [`dead`] finds this worker.
pub(super) fn is_dead(search: &Search<'_>, id: WorkerId) -> bool {
    search.state.worker(id).is_some_and(|worker| {
        is_missed(search.status, worker) || disconnected(search.state, worker).is_some()
    })
}

pub(super) fn draining<'a>(search: &'a Search<'_>) -> Vec<Problem<'a>> {
    let all = running(search.state).filter_map(|worker| {
        let (since, name, remaining) = (worker.draining?.since, worker.argument(), worker.runs.len());
        let message = format!(
            "is draining and takes no jobs; it has {remaining} left. To undo, run `stint worker resume {name}`"
        );
        Some(problem(worker, message, Some(since)))
    });
    all.collect()
}

pub(super) fn own_warnings<'a>(search: &'a Search<'_>) -> Vec<Problem<'a>> {
    running(search.state).filter_map(|it| Some(problem(it, complaint(it)?, None))).collect()
}

pub(super) fn saturated<'a>(search: &'a Search<'_>) -> Vec<Problem<'a>> {
    let state = search.state;
    let all = state.workers().filter_map(|worker| {
        let saturated = worker.saturated_at(state.now())?;
        let is_listed = saturated.since.plus(SATURATED_LISTED_AFTER) <= state.now()
            && (!saturated.report.oversized.is_empty() || state.has_work_for(worker.id));
        let bottleneck = saturated.report.bottleneck;
        let message = format!("is saturated ({bottleneck}) and holds back new jobs");
        is_listed.then(|| problem(worker, message, Some(saturated.since)))
    });
    all.collect()
}

fn running(state: &State) -> impl Iterator<Item = &Arc<Worker>> {
    state.workers().filter(|worker| worker.status == WorkerStatus::Running)
}

fn problem(worker: &Worker, message: String, since: Option<Timestamp>) -> Problem<'_> {
    Problem::new(About::Cluster, move || for_worker(worker, &message, since))
}

/// Returns the title for a dead worker. That of a replica has none, because the replica has one.
fn dead_title(worker: &Worker) -> Option<String> {
    if worker.remote.is_none() || worker.is_revoked() || worker.status != WorkerStatus::Dead {
        return None;
    }
    Some(match worker.host() {
        Some(host) => format!("worker {} ({}) is dead", in_title(host), worker.id),
        None => format!("worker {} is dead", worker.id),
    })
}

/// Returns whether a worker is dead and expected to return. The worker of a removed replica is not.
fn is_missed(status: &ClusterStatus, worker: &Worker) -> bool {
    worker.status == WorkerStatus::Dead
        && (worker.remote.is_some() || status.members.iter().any(|member| member.id == worker.id))
}

/// Returns the advice for a dead worker. The log index shows that the cluster was restored, but the state does not
/// record whether a worker has connected since.
fn dead_advice(status: &ClusterStatus, worker: &Worker) -> String {
    if worker.remote.is_none() {
        return "is dead: bring its replica back, or remove it from the cluster".to_owned();
    }
    let restore = if status.applied_index >= RESTORE_COUNTER_GAP {
        "after a restore it needs `stint worker readmit` and a current replica address; otherwise "
    } else {
        ""
    };
    format!(
        "is dead: {restore}bring its host back, or run `stint worker revoke {}`",
        worker.argument()
    )
}

/// Describes the worker's disconnected runs, if it has any.
fn disconnected(state: &State, worker: &Worker) -> Option<String> {
    let runs = match state.disconnected_runs(worker).count() {
        0 => return None,
        count => counted(count, "run"),
    };
    let what = match worker.status {
        WorkerStatus::Dead => format!("is disconnected and keeps {runs}"),
        WorkerStatus::Running | WorkerStatus::Shutdown => {
            format!("cannot confirm the end of {runs} from before its restart, kept")
        }
    };
    let name = worker.argument();
    Some(format!(
        "{what} until disconnect_timeout; if the host that ran them is off, run `stint worker confirm-off {name}`"
    ))
}

/// Summarizes a live worker's own warnings.
fn complaint(worker: &Worker) -> Option<String> {
    let profile = worker.profile.as_ref()?;
    let is_built_in =
        |action: &stint_core::ActionName| stint_core::BUILT_IN_ACTIONS.contains(&action.as_str());
    if worker.remote.is_some()
        && worker.declared.is_none()
        && worker.actions.keys().all(is_built_in)
    {
        return Some(
            "runs none of your jobs: set declared_actions = true under [worker] on its host"
                .to_owned(),
        );
    }
    Some(match profile.warnings.split_first()? {
        (only, []) => format!("warns: {only}"),
        (first, others) => format!("warns: {first} (and {} more)", others.len()),
    })
}
