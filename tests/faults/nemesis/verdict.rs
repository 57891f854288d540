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
    pub(super) fn judge(&self) -> Vec<String> {
        let events = self.recorded.iter().filter_map(|(_, event)| event.as_ref());
        let mut errors = check_order(events.map(|event| (event.index, event.number)));
        let slots = [("slots".to_owned(), SLOTS)].into_iter().collect();
        let log = History {
            entries: entries(self.recorded, &slots),
            is_from_watch: true,
            ..History::default()
        };
        errors.extend(check_history(&log, &[LEASE, TRANSITIONS, CAPACITY]));
        let seen = History {
            entries: cell_entries(&log.entries, self.name),
            calls: self.call_log.calls(),
            final_jobs: self.final_jobs(),
            members: self.hosts().collect(),
            healed_at_index: Some(0),
            may_fail: self.may_fail,
            ..log
        };
        errors.extend(check_history(&seen, &[DURABILITY, READS, OUTPUT]));
        errors
    }

    fn hosts(&self) -> impl Iterator<Item = String> {
        (0..self.cluster.replicas.len()).map(|i| format!("replica {i}"))
    }

    /// Fetches the final state of this cell's jobs from every replica, with the output of some.
    fn final_jobs(&self) -> Vec<FinalJob> {
        // Replicas apply entries at different times, but must converge.
        let listed = wait_for("all replicas to converge", || {
            let of = |i| self.cluster.list(i, &format!("text={}", self.name));
            let all: Vec<_> = (0..self.cluster.replicas.len()).map(of).collect::<Result<_, _>>()?;
            if all.iter().all(|one| one == &all[0]) { Ok(all) } else { Err(differences(&all)) }
        });
        let in_list: BTreeSet<_> = listed[0].iter().map(job_id_of).collect();
        let followed = self.call_log.lines();
        let say = listed[0].iter().filter(|job| job["action"] == "say").map(job_id_of);
        let with_output: BTreeSet<_> = say.take(OUTPUTS).chain(followed.keys().copied()).collect();
        let mut final_jobs = Vec::new();
        for (i, host) in self.hosts().enumerate() {
            for job in &listed[i] {
                let lines =
                    with_output.contains(&job_id_of(job)).then(|| self.lines(i, job_id_of(job)));
                final_jobs.push(FinalJob { lines, ..final_job(&host, job) });
            }
            let unlisted = self.call_log.known().into_iter().filter(|id| !in_list.contains(id));
            final_jobs.extend(unlisted.map(|id| final_job(&host, &self.fetch_job(i, id))));
        }
        let followed = followed.into_iter().filter(|(id, _)| in_list.contains(id));
        final_jobs.extend(followed.map(|(job, lines)| {
            let nothing = final_job("a follower", &json!({"id": job.to_string()}));
            FinalJob { lines: Some(lines), record: None, ..nothing }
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

/// Filters the log down to the events of this cell's jobs.
fn cell_entries(entries: &BTreeMap<u64, Entry>, name: &str) -> BTreeMap<u64, Entry> {
    let (mut own, mut found) = (BTreeSet::new(), BTreeMap::new());
    for (index, entry) in entries {
        let is_of_cell = |event: &&Event| {
            let job = event.job().filter(|job| {
                let parameters = job.spec.parameters.as_ref();
                parameters.and_then(|all| all.get("CELL")) == Some(name)
            });
            own.extend(job.map(|job| job.id));
            job.is_some() || matches!(event, Event::Deleted(job) if own.contains(job))
        };
        let events: Vec<_> = entry.events.iter().filter(is_of_cell).cloned().collect();
        if !events.is_empty() || entry.follows_gap && !found.is_empty() {
            found.insert(*index, Entry { events: events.into(), ..entry.clone() });
        }
    }
    found
}

/// Describes where the replicas' job lists differ.
fn differences(all: &[Vec<Value>]) -> String {
    let lengths: Vec<_> = all.iter().map(Vec::len).collect();
    let other = all.iter().find(|one| *one != &all[0]);
    let pairs = other.into_iter().flat_map(|other| all[0].iter().zip(other));
    let first = pairs.into_iter().find(|(one, other)| one != other);
    format!("{lengths:?} jobs, first {first:?}")
}
