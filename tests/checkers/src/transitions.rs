//! Checks that every status change in the log is an allowed transition. The table is a deliberate copy, so
//! that changing the product's table does not also change what the tests expect.

use std::collections::BTreeMap;

use stint_core::Status::{
    self, Cancel, CancelRequest, Deleted, Done, Error, Running, Waiting, WorkerDead,
    WorkerResurrection, WorkerShutdown,
};
use stint_core::{EndKind, Event, JobId};

use crate::{Entry, History, Reporter, entries, status_of};

/// The allowed transitions as (from, to, cause).
pub const ALLOWED: [(Status, Status, &str); 26] = [
    (Waiting, Running, "a claim"),
    (Waiting, Cancel, "cancel"),
    (Waiting, Deleted, "delete"),
    (Running, Done, "exit 0"),
    (Running, Error, "any failure"),
    (Running, Waiting, "a snooze, or a prefetched job goes back"),
    (Running, CancelRequest, "cancel, delete"),
    (Running, WorkerDead, "its worker's lease expired"),
    (Running, WorkerShutdown, "its worker was drained"),
    (CancelRequest, WorkerDead, "its worker's lease expired"),
    (CancelRequest, WorkerShutdown, "its worker was drained"),
    (CancelRequest, Cancel, "its worker killed the process"),
    (CancelRequest, Done, "the process exited before SIGTERM"),
    (CancelRequest, Error, "the process exited before SIGTERM"),
    (WorkerDead, Running, "another claim"),
    (WorkerDead, WorkerResurrection, "its worker reconnected"),
    (WorkerDead, Cancel, "a new or pending cancellation"),
    (WorkerDead, Deleted, "delete"),
    (WorkerShutdown, Running, "another claim"),
    (WorkerShutdown, Cancel, "a new or pending cancellation"),
    (WorkerShutdown, Deleted, "delete"),
    (WorkerResurrection, Waiting, "its worker confirmed that the old run stopped"),
    (WorkerResurrection, Cancel, "the old run stopped, with a pending cancellation"),
    (Done, Deleted, "delete"),
    (Error, Deleted, "delete"),
    (Cancel, Deleted, "delete"),
];

/// Returns whether the transition is allowed.
pub fn is_allowed(from: Status, to: Status) -> bool {
    ALLOWED.iter().any(|(source, target, _)| (*source, *target) == (from, to))
}

/// Tracks each job's status across log entries.
#[derive(Debug, Default)]
pub struct Statuses {
    known: BTreeMap<JobId, Status>,
    has_gap: bool,
}

pub(crate) fn check(history: &History) -> Vec<String> {
    let mut statuses = Statuses::default();
    entries(history, |entry, report| statuses.check_entry(entry, report))
}

impl Statuses {
    /// Checks the status changes in the next log entry, and reports invalid ones.
    pub fn check_entry(&mut self, entry: &Entry, report: Reporter<'_>) {
        if entry.follows_gap {
            self.known.clear();
            self.has_gap = true;
        }
        for event in entry.events.iter() {
            let Some((job, status)) = status_of(event) else { continue };
            let before = self.known.insert(job, status);
            let is_valid = match before {
                None if matches!(event, Event::Submitted(_)) => status == Waiting,
                None => self.has_gap,
                Some(before) => is_valid_event(before, status, event),
            };
            if !is_valid {
                let before = before.map_or("nothing", Status::name);
                report(format!("job {job} became {status} after {before}"));
            }
        }
        for snapshot in &entry.jobs {
            let logged = self.known.get(&snapshot.job);
            if logged != Some(&snapshot.status) {
                report(format!(
                    "job {} is {}, but its events say {logged:?}",
                    snapshot.job, snapshot.status
                ));
            }
        }
    }

    /// Returns the status in the job's latest event.
    pub fn of(&self, job: JobId) -> Option<Status> {
        self.known.get(&job).copied()
    }
}

fn is_valid_event(before: Status, status: Status, event: &Event) -> bool {
    match event {
        Event::Submitted(_) => false,
        _ if (before, status) == (Running, Waiting) => {
            matches!(event, Event::Snoozed(_) | Event::Requeued(_))
        }
        // A correction changes only the parameters or the time.
        Event::Requeued(job) => before == status && job.can_move(),
        // One event covers two transitions: a job deleted while running ends and is removed immediately.
        Event::Ended(job) if status == Deleted && job.extra().delete_requested => {
            is_allowed(before, status) || matches!(before, CancelRequest | WorkerResurrection)
        }
        // A step can end without a process, and a process can skip its step. Both pass a status within one entry.
        Event::Ended(job) if job.extra().flow.is_some() && !is_allowed(before, status) => {
            let is_skipped = job.end_reason().is_some_and(|reason| reason.kind.is_skip());
            // A step whose definition no longer fits fails at its claim, which need not be its first.
            let is_unfit = job.end_reason().is_some_and(|reason| reason.kind == EndKind::BadInput);
            let is_at_once = before == Waiting && job.extra().attempts.is_empty()
                || is_unfit && status == Error && is_allowed(before, Running);
            is_at_once && is_allowed(Running, status)
                || is_skipped && (before, status) == (Running, Cancel)
        }
        // These events may leave the status unchanged: a repeated request, a waiting job that becomes due,
        // and a job that waits for its children.
        Event::CancelRequested(_)
        | Event::Deleted(_)
        | Event::Due(_)
        | Event::Released(_)
        | Event::Progressed(_)
        | Event::AwaitsChildren(_)
            if before == status =>
        {
            true
        }
        _ => is_allowed(before, status),
    }
}
