//! Checks that the logged result of each attempt matches the run under its lease, and that the run ended
//! before the result was logged.

use std::collections::{BTreeMap, BTreeSet};

use stint_core::{Attempt, AttemptEnd, LeaseId, WorkerStatus};

use crate::{Entry, History, ObservedRun};

pub(crate) fn check(history: &History) -> Vec<String> {
    let mut violations = Vec::new();
    let runs: BTreeMap<LeaseId, &ObservedRun> =
        history.runs.iter().map(|run| (run.lease, run)).collect();
    let mut checked = BTreeSet::new();
    for (index, entry, event) in history.events() {
        let Some(job) = event.job() else { continue };
        for attempt in &job.extra().attempts {
            let Some((_, end)) = &attempt.end else { continue };
            if !checked.insert(attempt.lease) {
                continue;
            }
            let run = runs.get(&attempt.lease).copied();
            if let Some(violation) = contradiction(entry, attempt, end, run) {
                let id = job.id;
                violations.push(format!(
                    "entry {index}: job {id} under lease {}: {violation}",
                    attempt.lease
                ));
            }
        }
    }
    violations
}

/// Describes how the run contradicts the logged result, if it does.
fn contradiction(
    entry: &Entry,
    attempt: &Attempt,
    end: &AttemptEnd,
    run: Option<&ObservedRun>,
) -> Option<String> {
    let is_finished = run.is_none_or(|run| run.ended.is_some_and(|ended| ended <= entry.at));
    match end {
        AttemptEnd::Exited(code) => {
            let is_match = run.is_some_and(|run| is_finished && run.code == Some(*code));
            (!is_match).then(|| format!("the log has exit code {code}, but the run is {run:?}"))
        }
        AttemptEnd::WorkerDead => {
            let worker_state =
                entry.workers.iter().find(|worker_state| worker_state.worker == attempt.worker)?;
            // A worker that has registered again confirms later that the runs of its previous epoch have
            // ended.
            let has_expired =
                worker_state.epoch == attempt.epoch && worker_state.status == WorkerStatus::Dead;
            (has_expired && !is_finished)
                .then(|| format!("its lease expired, but the run is {run:?}"))
        }
        AttemptEnd::CouldNotStart(_) => run.map(|run| format!("logged as not started: {run:?}")),
        AttemptEnd::Signaled(_)
        | AttemptEnd::DeadlineExceeded
        | AttemptEnd::Canceled
        | AttemptEnd::Snoozed(_)
        | AttemptEnd::BadResult(_)
        | AttemptEnd::Interrupted
        | AttemptEnd::WorkerShutdown => {
            (!is_finished).then(|| format!("{end:?}, but the run is {run:?}"))
        }
    }
}
