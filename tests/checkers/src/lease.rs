//! Checks leases. After every entry, a running job has exactly one lease and other jobs have none. Each lease
//! is granted once, output under a stale lease is rejected, and no lease expires early.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use stint_core::{Epoch, Event, JobId, LeaseId, WorkerId, WorkerStatus};

use crate::{Entry, History, Reporter, WorkerSnapshot, entries};

/// Tracks granted leases across log entries.
#[derive(Debug, Default)]
pub struct Leases {
    last: LeaseId,
    granted: BTreeMap<LeaseId, (JobId, WorkerId)>,
    has_gap: bool,
}

pub(crate) fn check(history: &History) -> Vec<String> {
    let mut leases = Leases::default();
    let mut violations = entries(history, |entry, report| leases.check_entry(entry, report));
    if !history.is_from_watch {
        let mut before = BTreeMap::new();
        violations
            .extend(entries(history, |entry, report| check_lines(&mut before, entry, report)));
        let mut renewals = BTreeMap::new();
        let ttl = history.lease;
        violations.extend(entries(history, |entry, report| {
            check_duration(&mut renewals, ttl, entry, report);
        }));
    }
    violations
}

impl Leases {
    /// Creates a tracker for the leases granted after `last`.
    pub fn after(last: LeaseId) -> Self {
        Self { last, ..Self::default() }
    }

    /// Checks the leases granted or held in the next log entry, and reports any violations.
    pub fn check_entry(&mut self, entry: &Entry, report: Reporter<'_>) {
        self.has_gap |= entry.follows_gap;
        for event in entry.events.iter() {
            let Some(job) = event.job() else { continue };
            let live = job.extra().attempts.iter().filter(|attempt| attempt.end.is_none()).count();
            if live
                != usize::from(
                    job.status.is_running() && job.extra().ending.is_none() && job.has_process(),
                )
            {
                report(format!("job {} is {}, and has {live} leases", job.id, job.status));
            }
            if !matches!(event, Event::Claimed(_)) {
                continue;
            }
            let Some(run) = job.running_attempt() else {
                report(format!("job {} was claimed but has no run", job.id));
                continue;
            };
            if run.lease <= self.last {
                report(format!("lease {} was granted after {}", run.lease, self.last));
            }
            self.last = self.last.max(run.lease);
            self.granted.insert(run.lease, (job.id, run.worker));
        }
        let (mut jobs, mut leases) = (BTreeSet::new(), BTreeSet::new());
        for held_lease in &entry.leases {
            if !jobs.insert(held_lease.job) {
                report(format!("job {} has two leases", held_lease.job));
            }
            if !leases.insert(held_lease.lease) {
                report(format!("lease {} is held twice", held_lease.lease));
            }
            let owner = (held_lease.job, held_lease.worker);
            let granted =
                self.granted.get(&held_lease.lease).copied().or(self.has_gap.then_some(owner));
            if granted != Some(owner) {
                report(format!("{held_lease:?} was never granted"));
            }
        }
        for worker_state in &entry.workers {
            check_runs(entry, worker_state, report);
        }
    }
}

/// Checks that a worker's runs match its jobs' attempts, and that a worker which is not alive keeps only runs
/// with a `disconnect_timeout`.
fn check_runs(entry: &Entry, worker_state: &WorkerSnapshot, report: Reporter<'_>) {
    let Some((_, runs)) = &worker_state.usage else { return };
    let held = entry.leases.iter().filter(|held_lease| held_lease.worker == worker_state.worker);
    let needs_lease = held.clone().any(|held_lease| !held_lease.outlives_lease);
    let held: BTreeMap<_, _> = held.map(|held_lease| (held_lease.job, held_lease.lease)).collect();
    if *runs != held || worker_state.status != WorkerStatus::Running && needs_lease {
        let (worker, status) = (worker_state.worker, worker_state.status);
        report(format!("worker {worker} ({status:?}) runs {runs:?}, but its jobs hold {held:?}"));
    }
}

/// Checks that each output line came from the lease holder. Except for stint's own notes, lines start with their
/// run's lease ID.
fn check_lines(before: &mut BTreeMap<JobId, LeaseId>, entry: &Entry, report: Reporter<'_>) {
    for event in entry.events.iter() {
        let Event::LinesAppended { job, lines, .. } = event else { continue };
        let holder = before.get(&job.id).copied();
        for line in lines.as_plain().unwrap_or_default() {
            let line_lease = line.text.split_once(' ').and_then(|(lease, _)| lease.parse().ok());
            let is_note = line.stream == stint_core::Stream::Note && holder.is_some();
            if !is_note && line_lease.map(LeaseId) != holder {
                let id = job.id;
                report(format!("job {id} accepted {:?}, but its lease is {holder:?}", line.text));
            }
        }
    }
    *before = entry.leases.iter().map(|held_lease| (held_lease.job, held_lease.lease)).collect();
}

/// The last renewal of each worker epoch: its number, when it was logged, and the worker's latest status.
type Renewals = BTreeMap<(WorkerId, Epoch), (u64, Duration, WorkerStatus)>;

/// Checks that a renewed lease lasts for its full TTL plus the margin, measured on a monotonic clock from
/// when the renewal was in the log.
fn check_duration(renewals: &mut Renewals, ttl: Duration, entry: &Entry, report: Reporter<'_>) {
    for worker_state in &entry.workers {
        let new = (worker_state.renewal, entry.at, worker_state.status);
        let (renewal, at, status) =
            renewals.entry((worker_state.worker, worker_state.epoch)).or_insert(new);
        let has_expired =
            (*status, worker_state.status) == (WorkerStatus::Running, WorkerStatus::Dead);
        if has_expired && (*renewal != worker_state.renewal || entry.at < *at + ttl) {
            let (worker, lasted) = (worker_state.worker, entry.at.saturating_sub(*at));
            report(format!("the lease of worker {worker} expired after {lasted:?}"));
        }
        if *renewal == worker_state.renewal {
            *status = worker_state.status;
        } else {
            (*renewal, *at, *status) = new;
        }
    }
}
