//! The problems of workers, both local and remote.
//!
//! A worker that shut down cleanly is no problem: build runners come and go, and a replica need not run a worker.

use stint_consensus::ClusterStatus;
use stint_core::limits::RESTORE_COUNTER_GAP;
use stint_core::{State, Worker, WorkerStatus};
use stint_text::counted;

use super::{Problem, ProblemKind};

/// Returns the workers that are dead, then those that are draining, and then those that report warnings of their own.
pub(super) fn find(status: &ClusterStatus, state: &State) -> Vec<Problem> {
    let problem = |kind: fn(_) -> ProblemKind, worker: &Worker, description: String| {
        kind(worker.id).with(format!("worker {} {description}", worker.name()))
    };
    let dead = state.workers().filter_map(|worker| {
        let missed = || is_missed(status, worker).then(|| dead_advice(status, worker));
        Some(problem(ProblemKind::DeadWorker, worker, disconnected(state, worker).or_else(missed)?))
    });
    let running = || state.workers().filter(|worker| worker.status == WorkerStatus::Running);
    let draining = running().filter(|worker| worker.draining.is_some()).map(|worker| {
        let (name, remaining) = (worker.argument(), worker.runs.len());
        let description = format!(
            "is draining and takes no jobs; it has {remaining} left. To undo, run `stint worker resume {name}`"
        );
        problem(ProblemKind::DrainingWorker, worker, description)
    });
    let complaining =
        running().filter_map(|it| Some(problem(ProblemKind::OfWorker, it, complaint(it)?)));
    dead.chain(draining).chain(complaining).collect()
}

/// Returns whether a worker is dead and expected to return. The worker of a removed replica is not.
pub(in crate::api) fn is_missed(status: &ClusterStatus, worker: &Worker) -> bool {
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
