//! The invariants after a power cut: accepted jobs exist, and finished jobs are unchanged.

use serde_json::Value;
use stint_checkers::{Call, DURABILITY, FinalJob, History, check_history};
use stint_test_rng::Rng;

use crate::faults::crons::counted::{assert_each_tick_once, put_every_second};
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
pub(super) struct Ledger {
    /// Number of accepted jobs that have been checked.
    seen: usize,
    /// The records that replicas returned for them.
    shown: Vec<FinalJob>,
    /// The accepted resubmissions.
    again: Vec<Call>,
    /// The response to each cron's creation.
    crons: Vec<Value>,
    /// Number of accepted jobs when writes last resumed.
    accepted: usize,
}

impl Ledger {
    /// Waits until the clients get a job accepted after the last cut.
    pub(super) fn wait_for_writes(&mut self, cluster: &Cluster, load: &Load) {
        self.accepted = wait_for("writes to resume", || {
            let now = load.accepted().len();
            let output = || (0..3).map(|i| cluster.log_tail(i)).collect::<Vec<_>>();
            if now > self.accepted { Ok(now) } else { Err(output()) }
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
        let all = load.accepted().clone();
        let old = if is_last { 0 } else { self.seen.min(all.len()) };
        let older = if old > 0 { SAMPLE } else { 0 };
        let older: Vec<_> = (0..older).map(|_| &all[rng.index(old)]).collect();
        for accepted in all[old..].iter().chain(older) {
            let job = cluster.job(rng.index(3), &accepted.id);
            self.shown.push(final_job("some replica", &job));
        }
        for _ in 0..RESUBMISSIONS {
            let one = &all[rng.index(all.len())];
            self.again.push(accepted_call(&one.key, &submit_again(cluster, one, rng.index(3))));
        }
        self.seen = all.len();
        let calls = all.iter().map(|one| accepted_call(&one.key, &one.id));
        let seen = History {
            calls: calls.chain(self.again.iter().cloned()).collect(),
            final_jobs: self.shown.clone(),
            ..History::default()
        };
        let errors = check_history(&seen, &[DURABILITY]);
        assert!(errors.is_empty(), "{}", errors.join("\n"));
    }

    pub(super) fn assert_each_tick_once(&self, cluster: &Cluster) {
        for cron in &self.crons {
            assert_each_tick_once(cluster, cron);
        }
    }
}

/// Resubmits a job with its idempotency key, and returns the job ID.
fn submit_again(cluster: &Cluster, accepted: &Accepted, via: usize) -> String {
    let address = &cluster.replicas[via].address;
    let response = wait_for("a definite response", || {
        let response = http::submit_with_key(address, &accepted.key, &accepted.body)?;
        if response.status == 503 { Err(format!("{response:?}")) } else { Ok(response) }
    });
    assert_eq!(response.status, 202, "{response:?}");
    response.json()["id"].as_str().expect("no ID").to_owned()
}
