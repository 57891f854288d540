//! The invariants after a power cut: accepted jobs exist, and finished jobs are unchanged.

use std::time::SystemTime;

use chrono::{DateTime, Utc};
use serde_json::Value;
use stint_checkers::{Call, DURABILITY, FinalJob, History, check_history};
use stint_test_rng::Rng;

use crate::faults::crons::counters::{assert_each_tick_once, put_every_second};
use crate::support::load::{Accepted, Load};
use crate::support::records::{accepted_call, final_job};
use crate::support::{Cluster, http, wait_for};

/// Number of jobs from earlier rounds that are checked again after a cut.
const SAMPLE: usize = 25;

/// Number of jobs that are resubmitted with their idempotency keys.
const RESUBMISSIONS: usize = 8;

const CRONS: [(&str, &str); 2] = [("tick", "all"), ("tock", "one")];

/// Earlier observations that must stay valid.
#[derive(Default)]
pub(super) struct Expectations {
    /// Number of accepted jobs that have been checked.
    checked: usize,
    /// The records that replicas returned for them.
    final_jobs: Vec<FinalJob>,
    /// The accepted resubmissions.
    resubmissions: Vec<Call>,
    /// The response to each cron's creation.
    crons: Vec<Value>,
    /// When the new cluster was first seen to store the host of each attempt.
    stores_hosts_since: Option<DateTime<Utc>>,
}

impl Expectations {
    /// Waits until the clients get a job accepted after the last cut.
    pub(super) fn wait_for_writes(cluster: &Cluster, load: &Load) {
        let before = load.accepted().len();
        wait_for("writes to resume", || {
            let logs = || (0..3).map(|i| cluster.log_tail(i)).collect::<Vec<_>>();
            if load.accepted().len() > before { Ok(()) } else { Err(logs()) }
        });
    }

    pub(super) fn put_crons(&mut self, cluster: &Cluster) {
        if !self.crons.is_empty() {
            return;
        }
        self.crons = CRONS.map(|(action, missed)| put_every_second(cluster, action, missed)).into();
    }

    /// Checks all new jobs and a sample of older ones, each on a random replica. The last check covers all
    /// jobs.
    pub(super) fn assert_jobs_survived(
        &mut self,
        cluster: &Cluster,
        load: &Load,
        rng: &mut Rng,
        is_last: bool,
    ) {
        let stores_hosts_since = *self.stores_hosts_since.get_or_insert_with(|| {
            cluster.wait_for_newest_level();
            wait_for_host_labels(cluster);
            SystemTime::now().into()
        });
        let jobs = load.accepted().clone();
        let old = if is_last { 0 } else { self.checked.min(jobs.len()) };
        let older = if old > 0 { SAMPLE } else { 0 };
        let older: Vec<_> = (0..older).map(|_| &jobs[rng.index(old)]).collect();
        for accepted in jobs[old..].iter().chain(older) {
            let mut job = cluster.job(rng.index(3), &accepted.id);
            remove_derived_hosts(&mut job, stores_hosts_since);
            self.final_jobs.push(final_job("some replica", &job));
        }
        for _ in 0..RESUBMISSIONS {
            let job = &jobs[rng.index(jobs.len())];
            self.resubmissions.push(accepted_call(&job.key, &resubmit(cluster, job, rng.index(3))));
        }
        self.checked = jobs.len();
        let calls = jobs.iter().map(|job| accepted_call(&job.key, &job.id));
        let history = History {
            calls: calls.chain(self.resubmissions.iter().cloned()).collect(),
            final_jobs: self.final_jobs.clone(),
            ..History::default()
        };
        let violations = check_history(&history, &[DURABILITY]);
        assert!(violations.is_empty(), "{}", violations.join("\n"));
    }

    pub(super) fn assert_each_tick_once(&self, cluster: &Cluster) {
        for cron in &self.crons {
            assert_each_tick_once(cluster, cron);
        }
    }
}

/// Resubmits a job with its idempotency key, and returns the job ID.
fn resubmit(cluster: &Cluster, accepted: &Accepted, via: usize) -> String {
    let address = &cluster.replicas[via].address;
    let response = wait_for("a definite response", || {
        let response = http::submit_with_key(address, &accepted.key, &accepted.body)?;
        if response.status == 503 { Err(format!("{response:?}")) } else { Ok(response) }
    });
    assert_eq!(response.status, 202, "{response:?}");
    response.json()["id"].as_str().expect("no ID").to_owned()
}

/// A claim that was sent at a low feature level can commit after the level has risen, and before the worker's labels.
fn wait_for_host_labels(cluster: &Cluster) {
    wait_for("the labels of all workers", || {
        let answer = cluster.get_with_retry(0, "/api/v0/workers");
        let workers = answer["workers"].as_array().into_iter().flatten();
        let labeled = workers.filter(|worker| worker["labels"]["host"].is_string()).count();
        if labeled >= cluster.replicas.len() { Ok(()) } else { Err(answer) }
    });
}

/// Below feature level 6, or before its worker has reported its labels, a job does not store its host. It shows that of
/// its worker, which may be replaced.
fn remove_derived_hosts(job: &mut Value, stores_hosts_since: DateTime<Utc>) {
    let Some(started) = job["attempts"][0]["startedAt"].as_str() else { return };
    let started: DateTime<Utc> = started.parse().expect("invalid time");
    if started <= stores_hosts_since {
        job["workerHost"] = Value::Null;
        for attempt in job["attempts"].as_array_mut().into_iter().flatten() {
            attempt["workerHost"] = Value::Null;
        }
    }
}
