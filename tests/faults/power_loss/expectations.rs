//! The invariants after a power cut: accepted jobs exist, and finished jobs are unchanged.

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
        let jobs = load.accepted().clone();
        let old = if is_last { 0 } else { self.checked.min(jobs.len()) };
        let older = if old > 0 { SAMPLE } else { 0 };
        let older: Vec<_> = (0..older).map(|_| &jobs[rng.index(old)]).collect();
        for accepted in jobs[old..].iter().chain(older) {
            let job = cluster.job(rng.index(3), &accepted.id);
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
