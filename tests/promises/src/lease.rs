//! At most one lease: after every entry of the log a job has at most one, and one if it runs; each is given
//! once and to one, nothing is taken from who has an older one, and none is over before its time.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use stint_core::{Epoch, Event, JobId, LeaseId, WorkerId, WorkerStatus};

use crate::{Entry, Having, History, Say, entries};

/// The leases that were given, entry by entry.
#[derive(Debug, Default)]
pub struct Leases {
    last: LeaseId,
    given: BTreeMap<LeaseId, (JobId, WorkerId)>,
    has_gap: bool,
}

pub(crate) fn check(history: &History) -> Vec<String> {
    let mut leases = Leases::default();
    let mut wrong = entries(history, |entry, say| leases.see(entry, say));
    if !history.is_told {
        let mut before = BTreeMap::new();
        wrong.extend(entries(history, |entry, say| check_lines(&mut before, entry, say)));
        let mut renewed = BTreeMap::new();
        let least = history.lease;
        wrong.extend(entries(history, |entry, say| check_length(&mut renewed, least, entry, say)));
    }
    wrong
}

impl Leases {
    /// Those that are given after this one.
    pub fn after(last: LeaseId) -> Self {
        Self { last, ..Self::default() }
    }

    pub fn see(&mut self, entry: &Entry, say: Say<'_>) {
        self.has_gap |= entry.follows_gap;
        for event in entry.events.iter() {
            let Some(job) = event.job() else { continue };
            let live = job.attempts.iter().filter(|attempt| attempt.end.is_none()).count();
            if live != usize::from(job.status.is_running() && job.ending.is_none()) {
                say(format!("job {} is {}, and has {live} leases", job.id, job.status));
            }
            if !matches!(event, Event::Claimed(_)) {
                continue;
            }
            let Some(run) = job.run() else {
                say(format!("job {} was claimed for nothing", job.id));
                continue;
            };
            if run.lease <= self.last {
                say(format!("lease {} was given after {}", run.lease, self.last));
            }
            self.last = self.last.max(run.lease);
            self.given.insert(run.lease, (job.id, run.worker));
        }
        let (mut jobs, mut leases) = (BTreeSet::new(), BTreeSet::new());
        for hold in &entry.holds {
            if !jobs.insert(hold.job) {
                say(format!("job {} has two leases", hold.job));
            }
            if !leases.insert(hold.lease) {
                say(format!("lease {} lives twice", hold.lease));
            }
            let to = (hold.job, hold.worker);
            let given = self.given.get(&hold.lease).copied().or(self.has_gap.then_some(to));
            if given != Some(to) {
                say(format!("nobody has given {hold:?}"));
            }
        }
        for having in &entry.workers {
            check_runs(entry, having, say);
        }
    }
}

/// What a worker runs is what its jobs say, and only runs with a `disconnect_timeout` if it is not alive.
fn check_runs(entry: &Entry, having: &Having, say: Say<'_>) {
    let Some((_, runs)) = &having.counted else { return };
    let own = entry.holds.iter().filter(|hold| hold.worker == having.worker);
    let needs_lease = own.clone().any(|hold| !hold.outlives_lease);
    let own: BTreeMap<_, _> = own.map(|hold| (hold.job, hold.lease)).collect();
    if *runs != own || having.status != WorkerStatus::Running && needs_lease {
        let (worker, status) = (having.worker, having.status);
        say(format!(
            "worker {worker}, which is {status:?}, runs {runs:?}, and its jobs say {own:?}"
        ));
    }
}

/// Each line is of the run that has the lease; it begins with its number.
fn check_lines(before: &mut BTreeMap<JobId, LeaseId>, entry: &Entry, say: Say<'_>) {
    for event in entry.events.iter() {
        let Event::LinesAppended { job, lines, .. } = event else { continue };
        let holder = before.get(&job.id).copied();
        for line in lines {
            let of = line.text.split_once(' ').and_then(|(lease, _)| lease.parse().ok());
            if of.map(LeaseId) != holder {
                let id = job.id;
                say(format!("job {id} takes {:?}, and its lease is {holder:?}", line.text));
            }
        }
    }
    *before = entry.holds.iter().map(|hold| (hold.job, hold.lease)).collect();
}

/// The last renewal of each life of a worker: its number, when it was in the log, and the status since.
type Renewed = BTreeMap<(WorkerId, Epoch), (u64, Duration, WorkerStatus)>;

/// A worker that has renewed its lease has it for its whole length and the margin, counted from when the
/// renewal was in the log, on a clock that nobody can set.
fn check_length(renewed: &mut Renewed, least: Duration, entry: &Entry, say: Say<'_>) {
    for having in &entry.workers {
        let new = (having.renewal, entry.at, having.status);
        let (renewal, at, status) = renewed.entry((having.worker, having.epoch)).or_insert(new);
        let has_expired = (*status, having.status) == (WorkerStatus::Running, WorkerStatus::Dead);
        if has_expired && (*renewal != having.renewal || entry.at < *at + least) {
            let (worker, lasted) = (having.worker, entry.at.saturating_sub(*at));
            say(format!("the lease of worker {worker} is over after {lasted:?}"));
        }
        if *renewal == having.renewal {
            *status = having.status;
        } else {
            (*renewal, *at, *status) = new;
        }
    }
}
