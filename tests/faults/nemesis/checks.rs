//! Collects the records of one cell of the test matrix once the cluster is idle, and runs the checkers on
//! them.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};
use stint_checkers::{
    CAPACITY, DURABILITY, Entry, FinalJob, History, LEASE, OUTPUT, READS, TRANSITIONS,
    check_history, check_order,
};
use stint_core::{Event, JobId};

use crate::support::records::{entries, final_job, job_id_of};
use crate::support::watcher::WatchRecord;
use crate::support::{Cluster, wait_for};

use super::call_log::CallLog;
use super::deployment::SLOTS;

/// Number of jobs whose output is compared across all replicas.
const OUTPUTS: usize = 8;

/// The observations from one finished cell of the test matrix.
pub(super) struct Observations<'a> {
    pub(super) cluster: &'a Cluster,
    /// All events since the cluster was created.
    pub(super) recorded: &'a [WatchRecord],
    pub(super) call_log: &'a CallLog,
    /// The value of its jobs' `CELL` parameter.
    pub(super) name: &'a str,
    /// Whether jobs may end as `error`.
    pub(super) may_fail: bool,
}

impl Observations<'_> {
    /// Returns all violations in the whole log and in the responses to this cell's clients.
    pub(super) fn violations(&self) -> Vec<String> {
        let events = self.recorded.iter().filter_map(|(_, event)| event.as_ref());
        let mut violations = check_order(events.map(|event| (event.index, event.number)));
        let slots = [("slots".to_owned(), SLOTS)].into_iter().collect();
        let log = History {
            entries: entries(self.recorded, &slots),
            is_from_watch: true,
            ..History::default()
        };
        violations.extend(check_history(&log, &[LEASE, TRANSITIONS, CAPACITY]));
        let cell_history = History {
            entries: cell_entries(&log.entries, self.name),
            calls: self.call_log.calls(),
            final_jobs: self.final_jobs(),
            members: self.hosts().collect(),
            healed_at_index: Some(0),
            may_fail: self.may_fail,
            ..log
        };
        violations.extend(check_history(&cell_history, &[DURABILITY, READS, OUTPUT]));
        violations
    }

    fn hosts(&self) -> impl Iterator<Item = String> {
        (0..self.cluster.replicas.len()).map(|i| format!("replica {i}"))
    }

    /// Fetches the final state of this cell's jobs from every replica, with the output of some.
    fn final_jobs(&self) -> Vec<FinalJob> {
        // Replicas apply entries at different times, but must converge.
        let listed = wait_for("all replicas to converge", || {
            let list_on = |i| self.cluster.list(i, &format!("text={}", self.name));
            let lists: Vec<_> =
                (0..self.cluster.replicas.len()).map(list_on).collect::<Result<_, _>>()?;
            if lists.iter().all(|list| list == &lists[0]) {
                Ok(lists)
            } else {
                Err(differences(&lists))
            }
        });
        let in_list: BTreeSet<_> = listed[0].iter().map(job_id_of).collect();
        let followed = self.call_log.lines();
        let printing_jobs = listed[0].iter().filter(|job| job["action"] == "say").map(job_id_of);
        let with_output: BTreeSet<_> =
            printing_jobs.take(OUTPUTS).chain(followed.keys().copied()).collect();
        let mut final_jobs = Vec::new();
        for (i, host) in self.hosts().enumerate() {
            for job in &listed[i] {
                let lines =
                    with_output.contains(&job_id_of(job)).then(|| self.lines(i, job_id_of(job)));
                final_jobs.push(FinalJob { lines, ..final_job(&host, job) });
            }
            let unlisted =
                self.call_log.accepted_jobs().into_iter().filter(|id| !in_list.contains(id));
            final_jobs.extend(unlisted.map(|id| final_job(&host, &self.fetch_job(i, id))));
        }
        let followed = followed.into_iter().filter(|(id, _)| in_list.contains(id));
        final_jobs.extend(followed.map(|(job, lines)| {
            let empty = final_job("a follower", &json!({"id": job.to_string()}));
            FinalJob { lines: Some(lines), record: None, ..empty }
        }));
        final_jobs
    }

    /// Fetches a job from replica `i`. A missing job is returned as just its ID.
    fn fetch_job(&self, i: usize, id: JobId) -> Value {
        wait_for("a job", || {
            let response = self.cluster.get(i, &format!("/api/v0/jobs/{id}"))?;
            match response.status {
                200 => Ok(response.json()),
                404 => Ok(json!({"id": id.to_string()})),
                _ => Err(format!("{response:?}")),
            }
        })
    }

    /// Fetches a job's output from replica `i`.
    fn lines(&self, i: usize, id: JobId) -> Vec<(u64, String)> {
        let lines = self.cluster.get_with_retry(i, &format!("/api/v0/jobs/{id}/logs"));
        let line = |line: &Value| {
            let data = line["data"].as_str().unwrap_or_default().to_owned();
            (line["lineNum"].as_u64().unwrap_or(u64::MAX), data)
        };
        lines.as_array().into_iter().flatten().map(line).collect()
    }
}

/// Filters the log down to the job events of one cell of the test matrix (one fault on one target).
fn cell_entries(entries: &BTreeMap<u64, Entry>, name: &str) -> BTreeMap<u64, Entry> {
    let (mut cell_jobs, mut filtered) = (BTreeSet::new(), BTreeMap::new());
    for (index, entry) in entries {
        let is_of_cell = |event: &&Event| {
            let job = event.job().filter(|job| {
                let parameters = job.spec.parameters.as_ref();
                parameters.and_then(|parameters| parameters.get("CELL")) == Some(name)
            });
            cell_jobs.extend(job.map(|job| job.id));
            job.is_some() || matches!(event, Event::Deleted(job) if cell_jobs.contains(job))
        };
        let events: Vec<_> = entry.events.iter().filter(is_of_cell).cloned().collect();
        if !events.is_empty() || entry.follows_gap && !filtered.is_empty() {
            filtered.insert(*index, Entry { events: events.into(), ..entry.clone() });
        }
    }
    filtered
}

/// Describes where the replicas' job lists differ.
fn differences(lists: &[Vec<Value>]) -> String {
    let lengths: Vec<_> = lists.iter().map(Vec::len).collect();
    let other = lists.iter().find(|list| *list != &lists[0]);
    let pairs = other.into_iter().flat_map(|other| lists[0].iter().zip(other));
    let first = pairs.into_iter().find(|(a, b)| a != b);
    format!("{lengths:?} jobs, first {first:?}")
}
