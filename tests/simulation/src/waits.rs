//! Jobs that wait for another job, and the rule that no room stays idle without a reason.
//!
//! The rule of progress is that the cluster becomes idle. A simulated run has no token, so each replica reports the waits
//! as its gateway would.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use stint_consensus::Replica;
use stint_core::{Command, Event, JobId, LeaseId, Parent, State, WaitReason, Waits};

use crate::trace::{Trace, now};

/// The parameter with the id of the job that a job waits for.
pub(crate) const AWAITS: &str = "awaits";

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// How long a job may be about to start once the faults are healed. Workers reconnect and leases expire in this time.
const SOON_MAX: Duration = Duration::from_secs(10);

#[derive(Debug, Clone, Default)]
pub(crate) struct ObservedWaits {
    /// The job that each run waits for, or did when it ended.
    awaited: BTreeMap<(JobId, LeaseId), JobId>,
    ended: BTreeSet<JobId>,
    /// The time since which nothing has kept each job from starting.
    soon: BTreeMap<JobId, Duration>,
}

/// Keeps a run going until a job has ended.
pub(crate) async fn wait_for(trace: &Trace, run: (JobId, LeaseId), job: JobId) {
    trace.observations().waits.awaited.insert(run, job);
    while !trace.observations().waits.ended.contains(&job) {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Reports the waits of all runs until the replica stops.
pub(crate) async fn report(replica: Replica, trace: Trace) {
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let (awaited, time) = (trace.observations().waits.awaited.clone(), replica.now());
        let unreported = awaited.into_iter().filter_map(|((job, lease), awaited)| {
            let (run, ids) = (Parent { job, lease }, std::iter::once(awaited));
            replica.with_state(|state| state.wait_to_report(run, ids, time, false))
        });
        let waits: Vec<_> = unreported.collect();
        if !waits.is_empty() {
            // The next round repeats a report that was lost.
            drop(replica.propose(Command::ReportWaits(waits)).await);
        }
    }
}

/// Follows a new entry, and reports each job that has waited too long without a reason.
pub(crate) fn observe(trace: &Trace, state: &State, events: &[Event]) {
    let (mut observations, mut reasons) = (trace.observations(), Waits::new(state));
    let is_healed = observations.healed_at_index.is_some();
    let waits = &mut observations.waits;
    let mut has_borrowed = false;
    for event in events {
        if let Event::Ended(job) = event {
            waits.ended.insert(job.id);
        } else if let Event::Claimed(job) = event {
            has_borrowed |= state.loans().any(|loan| loan.borrowers.contains(&job.id));
        }
    }
    let before = std::mem::take(&mut waits.soon);
    let soon = state.jobs().filter(|job| is_healed && reasons.why(job) == Some(WaitReason::Soon));
    waits.soon =
        soon.map(|job| (job.id, before.get(&job.id).copied().unwrap_or_else(now))).collect();
    drop(observations);
    if has_borrowed {
        trace.count("started in the place of a waiter");
    }
    for (job, since) in before.into_iter().filter(|(_, since)| now() > *since + SOON_MAX) {
        trace.violation(format!("idle room: job {job} has had room since {since:?}"));
    }
}
