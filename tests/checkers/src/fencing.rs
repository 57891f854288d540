//! Checks fencing: on a monotonic clock, no run of a job starts before the previous one has ended, and every
//! run has a lease.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use stint_core::{Event, JobId, LeaseId, WorkerId};

use crate::{History, ObservedRun};

pub(crate) fn check(history: &History) -> Vec<String> {
    let mut violations = Vec::new();
    let mut claims: BTreeMap<LeaseId, (JobId, WorkerId, Duration)> = BTreeMap::new();
    for (_, entry, event) in history.events() {
        if let Event::Claimed(job) = event
            && let Some(run) = job.running_attempt()
        {
            claims.insert(run.lease, (job.id, run.worker, entry.at));
        }
    }
    let mut started_leases = BTreeSet::new();
    let mut runs_by_job: BTreeMap<JobId, Vec<&ObservedRun>> = BTreeMap::new();
    for run in &history.runs {
        if !started_leases.insert(run.lease) {
            violations.push(format!("lease {} of job {} was run twice", run.lease, run.job));
        }
        let was_granted = claims.get(&run.lease).is_some_and(|(job, worker, at)| {
            (*job, *worker) == (run.job, run.worker) && *at <= run.started
        });
        if !was_granted {
            violations.push(format!("{run:?} had no lease"));
        }
        runs_by_job.entry(run.job).or_default().push(run);
    }
    for runs in runs_by_job.values_mut() {
        runs.sort_by_key(|run| (run.started, run.lease));
        for (previous, next) in runs.iter().zip(runs.iter().skip(1)) {
            if previous.ended.is_none_or(|end| end > next.started) {
                violations.push(format!("{previous:?} and {next:?} overlap"));
            }
        }
    }
    violations
}

/// Checks fencing from the heartbeats that the runs of one job appended to a shared file. Each heartbeat is
/// the lease ID of its run, so the IDs must never decrease.
pub fn check_heartbeats(heartbeats: &[LeaseId]) -> Vec<String> {
    let pairs = heartbeats.iter().zip(heartbeats.iter().skip(1)).enumerate();
    let violations = pairs.filter(|(_, (previous, next))| previous > next);
    violations
        .map(|(index, (previous, next))| {
            format!("heartbeat {index}: lease {next} wrote after lease {previous}")
        })
        .collect()
}
